/**
 * The part of the prelude that undoes what function calls have done to the variables of their libraries.
 *
 * `saveVariables(library, callback, valuesMax)` copies the upvalues and tables that a function can reach,
 * unless they are saved already. It returns false if they hold more than `valuesMax` values, or a value with
 * hidden state, such as a coroutine. It then drops all copies of the library, because restoring a part could
 * leave variables that contradict each other.
 *
 * `endSaving(restores)` drops the copies. With `restores`, it first writes them back, and returns whether
 * anything had changed.
 */
export const VARIABLES_PRELUDE = `
local savedByLibrary, isSaved, saved = {}, {}, nil
local CAN_CHANGE = {table = true, ['function'] = true, thread = true}

-- A copy keeps a replaced string in memory, so a long one counts as several values.
local function weigh(value)
  return type(value) == 'string' and 1 + (#value - #value % 2048) / 2048 or 1
end

local function reach(object)
  if frozen[object] or isSaved[object] then return end
  isSaved[object] = true
  saved[#saved + 1] = {object = object, copy = false, metatable = false, upvalues = false}
end

local function copyReachable(callback, valuesMax)
  local position, values = #saved, 0
  reach(callback)
  while position < #saved do
    position = position + 1
    local entry, copy = saved[position], {}
    local object = entry.object
    local kind = type(object)
    if kind == 'table' then
      for key, value in next, object do
        copy[key], values = value, values + weigh(key) + weigh(value)
        if values > valuesMax then return false end
        if CAN_CHANGE[type(key)] then reach(key) end
        if CAN_CHANGE[type(value)] then reach(value) end
      end
      entry.metatable = rawMetatable(object)
      if entry.metatable then reach(entry.metatable) end
    elseif kind == 'function' then
      local count, name, value = 0, getupvalue(object, 1)
      -- Lua does not show the upvalues of a C function.
      if not name and getinfo(object, 'u').nups > 0 then return false end
      while name do
        count, values = count + 1, values + weigh(value)
        copy[count] = value
        if CAN_CHANGE[type(value)] then reach(value) end
        name, value = getupvalue(object, count + 1)
      end
      entry.upvalues = count
      if values > valuesMax then return false end
    else
      return false
    end
    entry.copy = copy
  end
  return true
end

local function saveVariables(library, callback, valuesMax)
  saved = savedByLibrary[library] or {}
  local isComplete = copyReachable(callback, valuesMax)
  savedByLibrary[library], saved = isComplete and saved or nil, nil
  return isComplete
end

local function restore(entry)
  local object, copy, hasChanged = entry.object, entry.copy, false
  if entry.upvalues then
    for i = 1, entry.upvalues do
      hasChanged = hasChanged or not rawequal(select(2, getupvalue(object, i)), copy[i])
      setupvalue(object, i, copy[i])
    end
    return hasChanged
  end
  for key in next, object do
    if copy[key] == nil then hasChanged = rawset(object, key, nil) end
  end
  for key, value in next, copy do
    if not rawequal(rawget(object, key), value) then hasChanged = rawset(object, key, value) end
  end
  if not rawequal(rawMetatable(object), entry.metatable) then hasChanged = setRawMetatable(object, entry.metatable) end
  return hasChanged
end

local function endSaving(restores)
  local hasChanged = false
  for _, entries in next, savedByLibrary do
    -- Functions may share an upvalue, so the oldest copy must be written last.
    for position = restores and #entries or 0, 1, -1 do
      if restore(entries[position]) then hasChanged = true end
    end
  end
  savedByLibrary, isSaved = {}, {}
  return hasChanged
end
`;
