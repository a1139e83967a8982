--[[
  Splits the marker into its fields.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  split_marker
]]

--[[
  Input   the marker's text, or false
  Output  its fields, as strings. `MARKER.name` is the position of one (marker-text.ts).
]]
local function split_marker(text)
  local fields = {}
  for field in string.gmatch((text or '') .. '|', '([^|]*)|') do
    fields[#fields + 1] = field
  end
  return fields
end
