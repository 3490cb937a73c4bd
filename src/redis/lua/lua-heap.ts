import type { LuaInstance } from "./lua-instance.ts";
import { outOfMemory } from "./script-limits.ts";

const GC_COLLECT = 2;
const GC_SET_STEP_MULTIPLIER = 7;
const COUNT_HOOK = 8;
/** Within one instruction, garbage and temporary copies may take the heap to this multiple of the limit. */
const PEAK_FACTOR = 5;

/**
 * Creates the Lua state of an instance, and limits the size of its reachable values. Lua 5.1 cannot collect garbage during an allocation. So an
 * allocation beyond the limit succeeds and sets a hook, which collects and measures before the next instruction.
 */
export class LuaHeap {
  readonly #instance: LuaInstance;
  readonly #bytesMax: number;
  readonly #hook: number;
  #bytes = 0;
  #measureAtBytes: number;

  constructor(instance: LuaInstance, bytesMax: number) {
    this.#instance = instance;
    this.#bytesMax = bytesMax;
    this.#measureAtBytes = bytesMax;
    this.#hook = instance.addFunction(() => this.#measure(), 2, 0);
    const allocator = instance.addFunction(
      (_data, at, before, after) => this.#allocate(at, before, after >>> 0),
      4,
      1,
    );
    instance.runningThread = instance.module.lua_newstate(allocator, 0);
    // With 0, each step of the collector is a full cycle. Incremental steps fall behind large strings.
    instance.module.lua_gc(instance.runningThread, GC_SET_STEP_MULTIPLIER, 0);
  }

  /** Whether more than `bytes` are reachable. Collects garbage if the answer depends on it. */
  exceeds(bytes: number): boolean {
    // Each cycle frees only half of the buffer in which Lua concatenates strings.
    for (let before = Number.POSITIVE_INFINITY; this.#bytes > bytes && this.#bytes < 0.99 * before; ) {
      before = this.#bytes;
      this.#instance.module.lua_gc(this.#instance.runningThread, GC_COLLECT, 0);
    }
    // The margin keeps a script near the limit from collecting after every allocation.
    this.#measureAtBytes = Math.max(this.#bytesMax, this.#bytes + this.#bytesMax / 16);
    return this.#bytes > bytes;
  }

  #measure(): void {
    this.#instance.module.lua_sethook(this.#instance.runningThread, 0, 0, 0);
    if (this.exceeds(this.#bytesMax)) throw outOfMemory();
  }

  #allocate(at: number, before: number, after: number): number {
    const { module, runningThread } = this.#instance;
    this.#bytes += after - before;
    if (after === 0) {
      if (at !== 0) module.free(at);
      return 0;
    }
    if (after > before && this.#bytes > this.#measureAtBytes) {
      if (after > this.#bytesMax || this.#bytes > PEAK_FACTOR * this.#bytesMax) throw outOfMemory();
      module.lua_sethook(runningThread, this.#hook, COUNT_HOOK, 1);
    }
    return module.realloc(at, after);
  }
}
