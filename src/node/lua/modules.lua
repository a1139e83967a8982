--[[
  Stands in for `require`, which Redis lacks. Each file included below is a Lua module: it loads what it
  needs with load_module, and ends by returning a function or a table of functions.

  Redis creates a script's functions anew in every call, so a module is loaded on first use. That saves
  30% of the server's instructions for a refused acquire (`npm run bench:profile -- --instructions`).
  A module's own variables last for one call.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, which connects the rules
  (spec/audit.md).

  Takes  nothing
  Gives  load_module
]]

local modules

local function load_module(name)
  if modules and modules[name] then
    return modules[name]
  end

  -- Runs the file of that name, and returns what it returns.
  local function run_module()
    if name == 'store' then
    -- include store.lua
    elseif name == 'requests' then
    -- include requests.lua
    elseif name == 'acquire' then
    -- include acquire.lua
    elseif name == 'release' then
    -- include release.lua
    elseif name == 'extend' then
    -- include extend.lua
    elseif name == 'queue' then
    -- include queue.lua
    elseif name == 'readers' then
    -- include readers.lua
    elseif name == 'ledger' then
    -- include ledger.lua
    elseif name == 'marker' then
      -- include marker.lua
    end
  end

  modules = modules or {}
  modules[name] = run_module()
  return modules[name]
end
