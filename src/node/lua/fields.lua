--[[
  Splits the marker into its fields.

  Kernel: S1 and S2 hang on this file (docs/audit.md).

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
