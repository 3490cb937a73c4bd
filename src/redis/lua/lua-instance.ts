/**
 * An instance of the patched Lua binary. It has its own memory, and no access to files, processes or the
 * environment.
 */
import { readFileSync } from "node:fs";
import wasmFile from "wasmoon-lua5.1/dist/liblua5.1.wasm" with { type: "file" };
import type { WorkMeter } from "../../data/work-meter.ts";
import { toInt } from "./c-integers.ts";
import type { LuaModule } from "./lua-module.ts";
import { CALLBACKS, patchLua } from "./lua-patches.ts";

const PAGE_BYTES = 64 * 1024;
/** Thrown for C's `longjmp`, with which Lua raises errors. */
const LONG_JUMP = Symbol("longjmp");

/** The least time that a script runs between two checks of its loops. */
const CHECK_INTERVAL_US = 100;

/** Compiled on first use. Code has no state, so all instances share it. */
let compiled: WebAssembly.Module | undefined;
const adapters = new Map<string, WebAssembly.Module>();

export class LuaInstance {
  readonly module: LuaModule;
  /** The memory. Both views are replaced when it grows. */
  heap: Uint8Array;
  view: DataView;
  /** The Lua thread that is running, which is the main thread or a coroutine. */
  runningThread = 0;
  /** Caches the function table, which is slow to read. Its entries never change. */
  readonly #functions: ((...args: number[]) => number)[] = [];

  /** `refuseWrite` raises the error for a write to a read-only table. */
  constructor(work: WorkMeter, refuseWrite: () => void) {
    const checkTime = (): void => {
      work.chargeTime(CHECK_INTERVAL_US);
      work.check();
    };
    const code = compileLua(checkTime);
    checkTime();
    const imports = {
      ...unavailableImports(code),
      invoke_vii: (pointer: number, thread: number, data: number) =>
        this.#runProtected(pointer, thread, data),
      _emscripten_throw_longjmp: () => {
        throw LONG_JUMP;
      },
      emscripten_memcpy_js: (to: number, from: number, bytes: number) => {
        work.chargeBytes(bytes);
        this.heap.copyWithin(to, from, from + bytes);
      },
      emscripten_resize_heap: (bytes: number) => this.#grow(bytes),
      // The C library reads the environment when it starts. An error number leaves the environment empty.
      environ_sizes_get: () => 1,
    };
    const { exports } = new WebAssembly.Instance(code, { env: imports, wasi_snapshot_preview1: imports });
    const module = exports as unknown as LuaModule;
    this.module = module;
    this.heap = new Uint8Array(module.memory.buffer);
    this.view = new DataView(module.memory.buffer);
    const toInteger = (thread: number, index: number): number => toInt(module.lua_tonumber(thread, index));
    const hashString = (at: number, bytes: number): number => {
      work.chargeBytes(bytes);
      return Number(Bun.hash.xxHash3(this.heap.subarray(at, at + bytes)) & 0x7fff_ffffn);
    };
    module.__indirect_function_table.grow(Object.keys(CALLBACKS).length);
    this.setCallback("checkTime", checkTime, 0, 0);
    this.setCallback("refuseWrite", refuseWrite, 0, 0);
    this.setCallback("toInteger", toInteger, 2, 1);
    this.setCallback("hashString", hashString, 2, 1);
    module.__wasm_call_ctors();
  }

  /** Sets a function that the patches call. */
  setCallback(name: keyof typeof CALLBACKS, ...definition: Parameters<typeof wasmFunction>): void {
    this.module.__indirect_function_table.set(CALLBACKS[name].slot, wasmFunction(...definition));
  }

  /** Returns a C function pointer. All parameters and results are 32-bit integers. */
  addFunction(implementation: (...args: number[]) => unknown, parameters: number, results: 0 | 1): number {
    const table = this.module.__indirect_function_table;
    const pointer = table.grow(1);
    table.set(pointer, wasmFunction(implementation, parameters, results));
    return pointer;
  }

  functionAt(pointer: number): (...args: number[]) => number {
    this.#functions[pointer] ??= this.module.__indirect_function_table.get(pointer);
    return this.#functions[pointer]!;
  }

  /**
   * Emscripten's `setjmp`. Lua uses it for each protected call, and each time that it resumes a coroutine.
   */
  #runProtected(pointer: number, thread: number, data: number): void {
    const { module, runningThread } = this;
    const stackPointer = module.stackSave();
    this.runningThread = thread;
    try {
      this.functionAt(pointer)(thread, data);
    } catch (error) {
      if (error !== LONG_JUMP) throw error;
      module.stackRestore(stackPointer);
      module.setThrew(1, 0);
    }
    this.runningThread = runningThread;
  }

  /** Grows the memory to at least `bytes`, in steps that are large enough to be rare. */
  #grow(bytes: number): number {
    const { memory } = this.module;
    memory.grow(Math.ceil(Math.max(bytes - this.heap.length, this.heap.length / 4) / PAGE_BYTES));
    this.heap = new Uint8Array(memory.buffer);
    this.view = new DataView(memory.buffer);
    return 1;
  }
}

function unavailableImports(code: WebAssembly.Module): Record<string, () => never> {
  const unavailable = (name: string) => (): never => {
    throw new Error(`the Lua interpreter called ${name}, which is not available to scripts`);
  };
  return Object.fromEntries(WebAssembly.Module.imports(code).map(({ name }) => [name, unavailable(name)]));
}

/**
 * A function table accepts only WebAssembly functions. A module that exports its import converts a JavaScript
 * function to one.
 */
function wasmFunction(
  implementation: (...args: number[]) => unknown,
  parameters: number,
  results: 0 | 1,
): unknown {
  const signature = `${parameters}:${results}`;
  let adapter = adapters.get(signature);
  if (adapter === undefined) {
    const integers = (count: number): number[] => [count, ...Array<number>(count).fill(0x7f)];
    const section = (id: number, entry: number[]): number[] => [id, 1 + entry.length, 1, ...entry];
    const name = [1, "f".charCodeAt(0)];
    const header = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
    const types = section(1, [0x60, ...integers(parameters), ...integers(results)]);
    const imports = section(2, [...name, ...name, 0, 0]);
    const exports = section(7, [...name, 0, 0]);
    adapter = new WebAssembly.Module(Uint8Array.from([...header, ...types, ...imports, ...exports]));
    adapters.set(signature, adapter);
  }
  return new WebAssembly.Instance(adapter, { f: { f: implementation } }).exports.f;
}

/** Only the first call of a process compiles, and calls `onProgress` meanwhile. */
export function compileLua(onProgress: () => void): WebAssembly.Module {
  // In a bundle the path is relative to this module.
  compiled ??= new WebAssembly.Module(patchLua(readFileSync(new URL(wasmFile, import.meta.url)), onProgress));
  return compiled;
}
