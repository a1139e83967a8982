--[[
  Writes a lock name as the list of records has it (record-list.lua).

  Kernel: mutual exclusion (S1) depends on this file only in that it must change no key (spec/audit.md).

  Takes  nothing
  Gives  escaped
]]

-- Returns a lock name in a form that contains no NAME_SEPARATOR. It is also the entry of that one name.
local function escaped(name)
  return string.find(name, '|') and string.gsub(name, '|', ESCAPED_BAR) or name
end
