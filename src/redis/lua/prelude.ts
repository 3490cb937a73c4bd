import { FUNCTION_PRELUDE } from "./function-prelude.ts";
import { REDIS_CONSTANTS } from "./redis-library.ts";
import { VARIABLES_PRELUDE } from "./variables-prelude.ts";

/**
 * The part of the sandbox that is written in Lua. It runs once, after the libraries are installed, and makes
 * every table that scripts can reach read-only. It returns the functions that run a script, compile one, load
 * a library, and save and restore its variables.
 */

const CONSTANTS = Object.entries(REDIS_CONSTANTS).map(
  ([name, value]) => `${name} = ${JSON.stringify(value)}`,
);

export const PRELUDE = `
local host = ...
local getinfo, getupvalue, setupvalue = debug.getinfo, debug.getupvalue, debug.setupvalue
local rawMetatable, setRawMetatable = debug.getmetatable, debug.setmetatable
local rawget, setfenv, type, xpcall = rawget, setfenv, type, xpcall

for name in ('debug dofile loadfile print getfenv setfenv newproxy'):gmatch('%a+') do _G[name] = nil end

-- The reader must not run during compilation, when the compiler has values that the collector does not see.
function load(reader, name)
  if type(reader) ~= 'function' then error("bad argument #1 to 'load' (function expected, got " .. type(reader) .. ')', 2) end
  local parts = {}
  while true do
    local ok, part = pcall(reader)
    if not ok then return nil, part end
    if part == nil or part == '' then break end
    if type(part) ~= 'string' and type(part) ~= 'number' then return nil, 'reader function must return a string' end
    parts[#parts + 1] = part
  end
  return loadstring(table.concat(parts), name or '=(load)')
end

for name, value in pairs({
  replicate_commands = function() return true end,
  breakpoint = function() return false end,
  debug = function() end,
  ${CONSTANTS.join(", ")},
}) do redis[name] = value end
server = redis
cmsgpack._NAME, cmsgpack._VERSION = 'cmsgpack', 'lua-cmsgpack 0.4.0'

setmetatable(_G, {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})

local frozen = {}
local function freeze(value)
  if type(value) == 'function' then frozen[value] = true end
  if type(value) ~= 'table' or frozen[value] then return end
  frozen[value] = true
  host.setReadOnly(value)
  freeze(getmetatable(value))
  for _, field in pairs(value) do freeze(field) end
end
freeze(_G)
freeze(getmetatable(''))

-- Adds the line of the script that an error comes from.
local function located(err)
  local failure = {}
  if type(err) == 'table' then failure.err = rawget(err, 'err') else failure.err = 'ERR ' .. tostring(err) end
  for level = 2, 12 do
    local info = getinfo(level, 'Sl')
    if info == nil then break end
    if info.currentline > 0 and info.source ~= '=redis' then
      failure.position = info.source .. ':' .. info.currentline
      break
    end
  end
  return failure
end

local function run(script, keys, args)
  local ok, result = xpcall(keys and function() return script(keys, args) end or script, located)
  -- Most tables are lists. Lua finds that out faster than the host.
  local isList = type(result) == 'table'
    and rawget(result, 'err') == nil and rawget(result, 'ok') == nil and rawget(result, 'double') == nil
    and rawget(result, 'map') == nil and rawget(result, 'set') == nil
    and rawget(result, 'big_number') == nil and rawget(result, 'verbatim_string') == nil
  return ok, isList, result
end

local function compile(text)
  return loadstring(text, '@user_script')
end
${FUNCTION_PRELUDE}
${VARIABLES_PRELUDE}
return run, compile, loadLibrary, saveVariables, endSaving
`;
