/**
 * The functions of Lua 5.1 that scripts need, as WebAssembly exports them. Strings are bytes in its memory.
 */

/** A pointer into the memory of the module, or a number of C. */
type Pointer = number;

export interface LuaModule {
  readonly memory: WebAssembly.Memory;
  readonly __indirect_function_table: WebAssembly.Table;
  __wasm_call_ctors(): void;
  stackSave(): Pointer;
  stackRestore(stackPointer: Pointer): void;
  setThrew(threw: number, value: number): void;
  malloc(bytes: number): Pointer;
  free(at: Pointer): void;
  luaL_newstate(): Pointer;
  luaL_loadbuffer(state: Pointer, text: Pointer, length: number, name: Pointer): number;
  luaL_ref(state: Pointer, table: number): number;
  luaL_unref(state: Pointer, table: number, reference: number): void;
  luaopen_base(state: Pointer): number;
  luaopen_table(state: Pointer): number;
  luaopen_string(state: Pointer): number;
  luaopen_math(state: Pointer): number;
  luaopen_debug(state: Pointer): number;
  /** Pushes the place of the function at a level, for an error. */
  luaL_where(state: Pointer, level: number): void;
  /** Makes room for more values on the stack. 0: there is none. */
  lua_checkstack(state: Pointer, count: number): number;
  lua_concat(state: Pointer, count: number): void;
  lua_createtable(state: Pointer, items: number, fields: number): void;
  /**
   * Raises the value on top as an error. It does not return: an exception leaves the calling function of
   * JavaScript.
   */
  lua_error(state: Pointer): never;
  lua_gc(state: Pointer, operation: number, argument: number): number;
  lua_isnumber(state: Pointer, index: number): number;
  lua_next(state: Pointer, index: number): number;
  lua_objlen(state: Pointer, index: number): number;
  lua_pcall(state: Pointer, args: number, results: number, handler: number): number;
  lua_pushcclosure(state: Pointer, implementation: Pointer, values: number): void;
  lua_pushlightuserdata(state: Pointer, value: Pointer): void;
  lua_pushlstring(state: Pointer, text: Pointer, length: number): void;
  lua_pushvalue(state: Pointer, index: number): void;
  lua_rawget(state: Pointer, index: number): void;
  lua_rawgeti(state: Pointer, index: number, item: number): void;
  lua_rawset(state: Pointer, index: number): void;
  lua_rawseti(state: Pointer, index: number, item: number): void;
  lua_replace(state: Pointer, index: number): void;
  lua_sethook(state: Pointer, hook: Pointer, mask: number, count: number): void;
  lua_settop(state: Pointer, index: number): void;
  lua_tocfunction(state: Pointer, index: number): Pointer;
  lua_tolstring(state: Pointer, index: number, length: Pointer): Pointer;
  lua_tonumber(state: Pointer, index: number): number;
}

export const LUA_TYPE = {
  nil: 0,
  boolean: 1,
  pointer: 2,
  number: 3,
  string: 4,
  table: 5,
  function: 6,
} as const;
/** Pseudo-indexes of the stack. */
export const REGISTRY = -10_000;
export const GLOBALS = -10_002;
export const FIRST_UPVALUE = -10_003;

/**
 * Offsets and sizes in Lua's structures, in bytes: `lua_State`, `global_State`, `TValue` and `TString`. They
 * hold for the one build that `patchLua` accepts. `lua-values.test.ts` compares them with Lua's own
 * functions.
 */
export const STATE_TOP = 8;
export const STATE_BASE = 12;
export const STATE_GLOBAL = 16;
export const GLOBAL_HEAP_BYTES = 68;
export const VALUE_TYPE = 8;
export const VALUE_BYTES = 16;
export const STRING_LENGTH = 12;
export const STRING_TEXT = 16;
