/**
 * `LuaStack` and `LuaHeap` rely on the layout of Lua's structures. Lua's own functions must agree with them.
 */
import { expect, test } from "bun:test";
import { WorkMeter } from "../../data/work-meter.ts";
import { utf8 } from "../../lib/bytes.ts";
import { LuaHeap } from "./lua-heap.ts";
import { LuaInstance } from "./lua-instance.ts";
import { LuaStack } from "./lua-values.ts";

const BYTES_MAX = 64 * 1024 * 1024;
const GC_COUNT_KIB = 3;
const GC_COUNT_REST = 4;

interface StackFunctions {
  lua_gettop(state: number): number;
  lua_toboolean(state: number, index: number): number;
  lua_type(state: number, index: number): number;
}

function createState() {
  const work = new WorkMeter(
    { nowMs: () => 0 },
    { commandCpuMs: 0, scriptCpuMs: 0, transactionCpuMs: 0, heldBytesMax: 0 },
    () => {},
  );
  const instance = new LuaInstance(work, () => {});
  const memory = () => ({ luaBytesMax: BYTES_MAX, remedy: "" });
  const heap = new LuaHeap(instance, memory, () => {});
  const lua = instance.module as typeof instance.module & StackFunctions;
  return { heap, lua, instance, stack: new LuaStack(instance, work, memory) };
}

test("values are read as Lua reads them, also after the stack has moved and the memory has grown", () => {
  const { lua, instance, stack } = createState();
  const { state } = stack;
  const check = (count: number): void => {
    expect([stack.top, lua.lua_gettop(state)]).toEqual([count, count]);
    for (let index = -count; index <= count + 2; index++) {
      if (index === 0) continue;
      expect([stack.type(index), stack.boolean(index), stack.number(index)]).toEqual([
        lua.lua_type(state, index),
        lua.lua_toboolean(state, index) === 1,
        lua.lua_tonumber(state, index),
      ]);
    }
    expect([stack.number(4), stack.latin1(6), stack.latin1(7)]).toEqual([-1.5, "12", "\xc3\xa9\0"]);
    expect([stack.textAddress(7), stack.textLength(7)]).toEqual([
      lua.lua_tolstring(state, 7, 0),
      lua.lua_objlen(state, 7),
    ]);
  };
  stack.pushNil();
  stack.pushBoolean(false);
  stack.pushBoolean(true);
  stack.pushNumber(-1.5);
  stack.pushNumber(Number.NaN);
  stack.pushBytes(utf8("x12y"), 1, 3);
  stack.pushText("é\0");
  stack.pushNull();
  stack.pushTable();
  check(9);

  const memoryBytes = instance.heap.length;
  stack.reserve(5000);
  stack.pushBytes(new Uint8Array(memoryBytes));
  expect(instance.heap.length).toBeGreaterThan(memoryBytes);
  stack.pop(2);
  check(8);
});

test("the size of the heap is the one that Lua reports", () => {
  const { heap, lua, stack } = createState();
  stack.pushBytes(new Uint8Array(5000));
  expect(heap.exceeds(5000)).toBe(true);
  const bytes = 1024 * lua.lua_gc(stack.state, GC_COUNT_KIB, 0) + lua.lua_gc(stack.state, GC_COUNT_REST, 0);
  expect([heap.exceeds(bytes), heap.exceeds(bytes - 1)]).toEqual([false, true]);
});
