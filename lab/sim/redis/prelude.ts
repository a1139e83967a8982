/**
 * What Redis adds to Lua, beside `redis.call` and `redis.pcall`. A library that is missing here ends the simulation with its name. The
 * calls of `HOST` go to lua.ts, and not to the server.
 */
export const HOST = "\u0001host";

export const PRELUDE: string = `
local call, format, floor, ceil = redis.call, string.format, math.floor, math.ceil
local function missing(name) return function() call('${HOST}', 'missing', name) end end

redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING = 0, 1, 2, 3
redis.REDIS_VERSION, redis.REDIS_VERSION_NUM = '7.0.15', 0x07000f
function redis.log() end
function redis.replicate_commands() return true end
function redis.status_reply(text) return { ok = text } end
function redis.sha1hex(text) return call('${HOST}', 'sha1', tostring(text)) end
function redis.error_reply(text)
  text = string.gsub(text, '^%-', '')
  return { err = string.find(text, ' ') and text or 'ERR ' .. text }
end
for _, name in ipairs({ 'setresp', 'set_repl', 'acl_check_cmd' }) do redis[name] = missing('redis.' .. name) end
for _, name in ipairs({ 'bit', 'cjson', 'cmsgpack', 'struct' }) do
  _G[name] = setmetatable({}, { __index = function(_, field) return missing(name .. '.' .. field) end })
end

-- An integer has 32 bits in WebAssembly, and 64 on a server.
function string.format(pattern, ...)
  if not string.find(pattern, '%%[-+ %d]*[di]') then return format(pattern, ...) end
  local values, at = { ... }, 0
  pattern = string.gsub(pattern, '%%([-+ #%d.]*)(.)', function(flags, kind)
    if kind == '%' then return end
    at = at + 1
    if kind ~= 'd' and kind ~= 'i' then return end
    local number = values[at] + 0
    values[at] = (number < 0 and ceil(number) or floor(number)) + 0
    return '%' .. flags .. '.0f'
  end)
  return format(pattern, unpack(values))
end

io, os, debug, package, require, module, dofile, loadfile, print = nil
KEYS, ARGV = {}, {}
setmetatable(_G, {
  __index = function(_, name) error("Script attempted to access nonexistent global variable '" .. name .. "'", 2) end,
  __newindex = function() error('Attempt to modify a readonly table', 2) end,
})
`;
