/**
 * The part of the prelude that undoes what function calls have done to the variables of their libraries.
 *
 * `saveVariables(callback, valuesMax)` copies the upvalues and tables that a function can reach, unless they are saved already. It returns
 * false if they hold more than `valuesMax` values, or a value with hidden state, such as a coroutine. `endSaving(restores)` drops the copies.
 * With `restores`, it first writes them back, and returns whether anything had changed.
 */
export const VARIABLES_PRELUDE = `
local saved, isSaved = {}, {}
local CAN_CHANGE = {table = true, ['function'] = true, thread = true}

local function saveVariables(callback, valuesMax)
  local position, values = #saved, 0
  local function reach(value)
    values = values + 1
    if not CAN_CHANGE[type(value)] or frozen[value] or isSaved[value] then return end
    isSaved[value] = true
    saved[#saved + 1] = {object = value}
  end
  reach(callback)
  while position < #saved do
    position = position + 1
    local entry, copy = saved[position], {}
    local object = entry.object
    if type(object) == 'table' then
      for key, value in next, object do
        copy[key] = value
        reach(key)
        reach(value)
        if values > valuesMax then return false end
      end
      entry.metatable = rawMetatable(object)
      reach(entry.metatable)
    else
      local info = type(object) == 'function' and getinfo(object, 'Su')
      if not info or (info.what == 'C' and info.nups > 0) then return false end
      for i = 1, info.nups do
        copy[i] = select(2, getupvalue(object, i))
        reach(copy[i])
      end
      entry.upvalues = info.nups
    end
    entry.copy = copy
    if values > valuesMax then return false end
  end
  return true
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
  -- Functions may share an upvalue, so the oldest copy must be written last.
  for position = restores and #saved or 0, 1, -1 do
    if saved[position].copy and restore(saved[position]) then hasChanged = true end
  end
  saved, isSaved = {}, {}
  return hasChanged
end
`;
