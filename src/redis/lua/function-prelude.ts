import { FUNCTION_NAME_BYTES_MAX, FUNCTIONS_MAX } from "../../../protocol/client/function-libraries.ts";
import { BAD_NAME, SCRIPT_FLAGS } from "./shebang.ts";

/**
 * The part of the prelude that defines `loadLibrary(code)`. It returns the list of registered functions, or
 * nil and the error reply. While a library loads, its only global is a reduced `redis`, which Valkey also
 * names `server`. Afterwards it sees the globals of scripts.
 */
export const FUNCTION_PRELUDE = `
local FLAGS = {${SCRIPT_FLAGS.map((flag) => `['${flag}'] = true`).join(", ")}}
local registered, registeredNames

local function refuse(message) error({err = 'ERR ' .. message}) end

local function asText(value)
  if type(value) == 'string' or type(value) == 'number' then return tostring(value) end
end

local function readFlags(list)
  if type(list) ~= 'table' then
    refuse('flags argument to redis.register_function must be a table representing function flags')
  end
  local flags = {}
  for _, item in ipairs(list) do
    local flag = (asText(item) or ''):lower()
    if not FLAGS[flag] then refuse('unknown flag given') end
    flags[flag] = true
  end
  return flags
end

local function namedArguments(arguments)
  if type(arguments) ~= 'table' then
    refuse('calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).')
  end
  local entry = {}
  for key, value in pairs(arguments) do
    key = (asText(key) or refuse('named argument key given to redis.register_function is not a string')):lower()
    if key == 'function_name' or key == 'description' then
      entry[key] = asText(value) or refuse(key .. ' argument given to redis.register_function must be a string')
    elseif key == 'callback' then
      if type(value) ~= 'function' then refuse('callback argument given to redis.register_function must be a function') end
      entry.callback = value
    elseif key == 'flags' then
      entry.flags = readFlags(value)
    else
      refuse('unknown argument given to redis.register_function')
    end
  end
  if not entry.function_name then refuse('redis.register_function must get a function name argument') end
  if not entry.callback then refuse('redis.register_function must get a callback argument') end
  return entry
end

local function positionalArguments(name, callback)
  name = asText(name) or refuse('first argument to redis.register_function must be a string')
  if type(callback) ~= 'function' then refuse('second argument to redis.register_function must be a function') end
  return {function_name = name, callback = callback}
end

local function register(...)
  if not registered then refuse('redis.register_function can only be called on FUNCTION LOAD command') end
  local read = ({namedArguments, positionalArguments})[select('#', ...)]
  local entry = (read or refuse('wrong number of arguments to redis.register_function'))(...)
  local name = entry.function_name:lower()
  if #name > ${FUNCTION_NAME_BYTES_MAX} then refuse('a name may have at most ${FUNCTION_NAME_BYTES_MAX} bytes') end
  if not name:find('^[%w_]+$') then refuse('${BAD_NAME}') end
  if registeredNames[name] then refuse('Function already exists in the library') end
  if #registered == ${FUNCTIONS_MAX} then refuse('at most ${FUNCTIONS_MAX} functions are allowed') end
  entry.flags = entry.flags or {}
  registeredNames[name] = true
  registered[#registered + 1] = entry
end

local loadingRedis = {register_function = register}
for name in ('log LOG_DEBUG LOG_VERBOSE LOG_NOTICE LOG_WARNING REDIS_VERSION REDIS_VERSION_NUM'):gmatch('%S+') do
  loadingRedis[name] = redis[name]
end
setmetatable(loadingRedis, getmetatable(_G))
local loadingGlobals = setmetatable({redis = loadingRedis, server = loadingRedis}, getmetatable(_G))
freeze(loadingGlobals)

local lookup = {__index = _G}
local libraryGlobals = setmetatable({}, lookup)
host.setReadOnly(libraryGlobals)

local function loadLibrary(code)
  local chunk, problem = loadstring(code, '@user_function')
  if not chunk then return nil, 'ERR Error compiling function: ' .. problem end
  local functions = {}
  registered, registeredNames, lookup.__index = functions, {}, loadingGlobals
  local ok, failure = xpcall(setfenv(chunk, libraryGlobals), located)
  registered, registeredNames, lookup.__index = nil, nil, _G
  if not ok then return nil, 'ERR Error registering functions: ' .. (failure.err or 'ERR ' .. failure) end
  if #functions == 0 then return nil, 'ERR No functions registered' end
  return functions
end
`;
