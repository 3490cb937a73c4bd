/**
 * The changes that Lua 5.1 needs to run the scripts of several users. They are applied to the WebAssembly
 * binary of wasmoon-lua5.1 when it is loaded. `docs/internals/decisions/scripts.md#the-lua-interpreter` gives
 * the reasons, and tells how to find these positions in another build.
 */
import { createHash } from "node:crypto";
import { GLOBAL_HEAP_BYTES, STATE_GLOBAL } from "./lua-module.ts";
import { insertCode, leb128 } from "./wasm-code.ts";

/** The build that the positions below refer to. */
const SHA256 = "cba969b97e8a319eba8996b5df488aed5cdd22a56f2de53b42598e474014e610";
const IMPORTED_FUNCTIONS = 27;
const FUNCTIONS = {
  lua_tonumber: 47,
  lua_tointeger: 48,
  luaM_realloc_: 330,
  luaH_set: 418,
  luaH_setnum: 419,
} as const;
/** The instruction of `luaD_precall` that loads the frame size for the stack check. */
const FRAME_SIZE_OFFSET = 0xadc9;
/**
 * The instruction of `luaS_newlstr` that computes how many bytes the hash skips after each one that it reads.
 */
const HASH_GAP_OFFSET = 0x1a776;

/**
 * The host functions that the patches call: their slots after the end of the function table, and their type
 * indexes.
 */
export const CALLBACKS = {
  checkTime: { slot: 177, type: 12 },
  refuseWrite: { slot: 178, type: 12 },
  toInteger: { slot: 179, type: 4 },
  checkAllocation: { slot: 180, type: 4 },
  hashString: { slot: 181, type: 4 },
} as const;

/**
 * A table is read-only if it has this bit, which the garbage collector does not use, in its field `marked`.
 */
export const READ_ONLY_FLAG = { offset: 5, bit: 0x80 } as const;

/** Counts loop iterations. The program does not use the first kilobyte of its memory. */
const COUNTER_ADDRESS = 16;
/** Holds the size of the heap beyond which an allocation calls the host. */
export const HEAP_THRESHOLD_ADDRESS = 20;
const ITERATIONS_PER_CHECK = 2 ** 14;

const LOOP = 0x03;
const RETURN = 0x0f;
const CALL = 0x10;
const DROP = 0x1a;
const SET_LOCAL = 0x21;
const IS_ZERO = 0x45;
const ABOVE = 0x4b;
const DOUBLE_LESS = 0x63;
const ADD = 0x6a;
const MULTIPLY = 0x6c;
const AND = 0x71;
const OR = 0x72;
const DOUBLE_ABS = 0x99;
const TO_DOUBLE = 0xb7;

type Code = readonly number[];
const constant = (value: number): Code => [0x41, ...leb128(value)];
const parameter = (index: number): Code => [0x20, index];
const load = (address: number): Code => [...constant(address), 0x28, 2, 0];
const store = (address: number, value: Code): Code => [...constant(address), ...value, 0x36, 2, 0];
const byteField = (pointer: Code, offset: number): Code => [...pointer, 0x2d, 0, offset];
const intField = (pointer: Code, offset: number): Code => [...pointer, 0x28, 2, offset];
const when = (condition: Code, body: Code): Code => [...condition, 0x04, 0x40, ...body, 0x0b];

function call(name: keyof typeof CALLBACKS, ...args: Code[]): Code {
  const { slot, type } = CALLBACKS[name];
  return [...args.flat(), ...constant(slot), 0x11, type, 0];
}

/**
 * Lua's own hook runs only between instructions. This runs in every loop, also in the libraries and the
 * compiler.
 */
const COUNT_ITERATION = [
  ...store(COUNTER_ADDRESS, [...load(COUNTER_ADDRESS), ...constant(1), ADD]),
  ...when([...load(COUNTER_ADDRESS), ...constant(ITERATIONS_PER_CHECK - 1), AND, IS_ZERO], call("checkTime")),
];

/** Every write to a table, raw or not, begins with `luaH_set(state, table, key)` or `luaH_setnum`. */
const CHECK_WRITABLE = when(
  [...byteField(parameter(1), READ_ONLY_FLAG.offset), ...constant(READ_ONLY_FLAG.bit), AND],
  call("refuseWrite"),
);

const NUMBER_ARGUMENT = [...parameter(0), ...parameter(1), CALL, ...leb128(FUNCTIONS.lua_tonumber)];
/** The host converts the integer arguments of library functions that do not fit into 32 bits. */
const CONVERT_LARGE_INTEGER = when(
  [...NUMBER_ARGUMENT, DOUBLE_ABS, ...constant(2 ** 31 - 1), TO_DOUBLE, DOUBLE_LESS, IS_ZERO],
  [...call("toInteger", parameter(0), parameter(1)), RETURN],
);

const isAboveThreshold = (bytes: Code): Code => [...bytes, ...load(HEAP_THRESHOLD_ADDRESS), ABOVE];
const HEAP_BYTES = intField(intField(parameter(0), STATE_GLOBAL), GLOBAL_HEAP_BYTES);
/**
 * Every allocation is a call of `luaM_realloc_(state, block, bytesBefore, bytesAfter)`. The first test holds
 * if the sum overflows.
 */
const CHECK_ALLOCATION = when(
  [...isAboveThreshold(parameter(3)), ...isAboveThreshold([...HEAP_BYTES, ...parameter(3), ADD]), OR],
  [...call("checkAllocation", parameter(2), parameter(3)), DROP],
);

/**
 * A variadic function copies its parameters on the stack, and Lua 5.1 reserves no room for the copy
 * (CVE-2014-5461).
 */
const RESERVE_TWO_FRAMES = [...constant(2), MULTIPLY];

/** The local variable of `luaS_newlstr(state, bytes, length)` that holds the hash. */
const HASH_VARIABLE = 4;
/** Lua's loop takes a step for each byte. For a longer string, a call of the host is faster. */
const SHORT_STRING_BYTES_MAX = 256;
const IS_LONG = [...parameter(2), ...constant(SHORT_STRING_BYTES_MAX), ABOVE];
/**
 * Lua 5.1 interns every string, and hashes at most 32 of its bytes. Long strings that differ elsewhere would
 * share one chain of the table, so that creating them takes quadratic time. This replaces the gap between the
 * hashed bytes: with 0 for a short string, and with the length for a long one, so that Lua skips its loop.
 */
const HASH_ALL_BYTES = [
  DROP,
  ...when(IS_LONG, [...call("hashString", parameter(1), parameter(2)), SET_LOCAL, HASH_VARIABLE]),
  ...[...parameter(2), ...IS_LONG, MULTIPLY],
];

const CODE_AFTER: ReadonlyMap<number, Code> = new Map([
  [FRAME_SIZE_OFFSET, RESERVE_TWO_FRAMES],
  [HASH_GAP_OFFSET, HASH_ALL_BYTES],
]);

const ENTRY_CODE: ReadonlyMap<number, Code> = new Map([
  [FUNCTIONS.luaH_set, CHECK_WRITABLE],
  [FUNCTIONS.luaH_setnum, CHECK_WRITABLE],
  [FUNCTIONS.luaM_realloc_, CHECK_ALLOCATION],
  [FUNCTIONS.lua_tointeger, CONVERT_LARGE_INTEGER],
]);

/**
 * Returns the patched binary, and calls `onProgress` for each function. Throws if `binary` is not the
 * expected build.
 */
export function patchLua(binary: Uint8Array, onProgress: () => void): Uint8Array {
  const found = createHash("sha256").update(binary).digest("hex");
  if (found !== SHA256) {
    throw new Error(`cannot load the Lua interpreter: its SHA-256 hash is ${found}, expected ${SHA256}`);
  }
  return insertCode(binary, {
    atEntry: (index) => {
      onProgress();
      return ENTRY_CODE.get(IMPORTED_FUNCTIONS + index) ?? [];
    },
    after: ({ opcode, offset }) => (opcode === LOOP ? COUNT_ITERATION : CODE_AFTER.get(offset)),
  });
}
