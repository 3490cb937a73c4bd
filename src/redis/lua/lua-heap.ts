import { FIXED_LIMITS } from "../../../protocol/step-limits.ts";
import type { LuaInstance } from "./lua-instance.ts";
import { GLOBAL_HEAP_BYTES, STATE_GLOBAL } from "./lua-module.ts";
import { HEAP_THRESHOLD_ADDRESS } from "./lua-patches.ts";
import { type LuaMemory, outOfMemory } from "./script-limits.ts";

const GC_COLLECT = 2;
const GC_SET_STEP_MULTIPLIER = 7;
const COUNT_HOOK = 8;
/** Within one instruction, garbage and temporary copies may take the heap to this multiple of the limit. */
const PEAK_FACTOR = 5;
const ORDINARY_BYTES_MAX = FIXED_LIMITS.luaBytesMax;

/**
 * Creates the Lua state of an instance, and limits the size of its reachable values. Lua 5.1 cannot collect
 * garbage during an allocation. So an allocation beyond the limit succeeds and sets a hook, which collects
 * and measures before the next instruction. Allocations below the limit do not leave WebAssembly.
 */
export class LuaHeap {
  readonly #instance: LuaInstance;
  readonly #memory: () => LuaMemory;
  readonly #expect: (bytes: number) => void;
  readonly #hook: number;
  /** Whether the current script has had a heap above `ORDINARY_BYTES_MAX`. */
  #isLarge = false;

  /** `expect` announces a pause, because one collection or copy within a large heap can take seconds. */
  constructor(instance: LuaInstance, memory: () => LuaMemory, expect: (bytes: number) => void) {
    this.#instance = instance;
    this.#memory = memory;
    this.#expect = expect;
    this.#measureAtBytes = this.#ordinaryBytesMax;
    this.#hook = instance.addFunction(() => this.#measure(), 2, 0);
    instance.setCallback("checkAllocation", (before, after) => this.#check(before, after >>> 0), 2, 1);
    instance.runningThread = instance.module.luaL_newstate();
    // With 0, each step of the collector is a full cycle. Incremental steps fall behind large strings.
    instance.module.lua_gc(instance.runningThread, GC_SET_STEP_MULTIPLIER, 0);
  }

  /** Returns whether the heap holds too much to be kept for later scripts. */
  endScript(): boolean {
    this.#isLarge = false;
    return this.exceeds(this.#ordinaryBytesMax / 4);
  }

  get #bytesMax(): number {
    return this.#memory().luaBytesMax;
  }

  get #ordinaryBytesMax(): number {
    return Math.min(this.#bytesMax, ORDINARY_BYTES_MAX);
  }

  /** Whether more than `bytes` are reachable. Collects garbage if the answer depends on it. */
  exceeds(bytes: number): boolean {
    // Each cycle frees only half of the buffer in which Lua concatenates strings.
    for (let before = Number.POSITIVE_INFINITY; this.#bytes > bytes && this.#bytes < 0.99 * before; ) {
      before = this.#bytes;
      this.#instance.module.lua_gc(this.#instance.runningThread, GC_COLLECT, 0);
    }
    // The margin keeps a script near the limit from collecting after every allocation.
    const bytesMax = this.#isLarge ? this.#bytesMax : this.#ordinaryBytesMax;
    this.#measureAtBytes = Math.max(bytesMax, this.#bytes + bytesMax / 16);
    return this.#bytes > bytes;
  }

  #measure(): void {
    this.#instance.module.lua_sethook(this.#instance.runningThread, 0, 0, 0);
    if (this.exceeds(this.#bytesMax)) throw outOfMemory(this.#memory());
  }

  /** Lua's own count of the allocated bytes. */
  get #bytes(): number {
    const { view, runningThread } = this.#instance;
    return view.getUint32(view.getUint32(runningThread + STATE_GLOBAL, true) + GLOBAL_HEAP_BYTES, true);
  }

  get #measureAtBytes(): number {
    return this.#instance.view.getUint32(HEAP_THRESHOLD_ADDRESS, true);
  }

  set #measureAtBytes(bytes: number) {
    this.#instance.view.setUint32(HEAP_THRESHOLD_ADDRESS, bytes, true);
  }

  /** Called before a block changes its size, if the heap may then exceed `#measureAtBytes`. */
  #check(before: number, after: number): void {
    const bytes = this.#bytes + after - before;
    if (after <= before || bytes <= this.#measureAtBytes) return;
    if (after > this.#bytesMax || bytes > PEAK_FACTOR * this.#bytesMax) throw outOfMemory(this.#memory());
    if (!this.#isLarge && this.#bytesMax > ORDINARY_BYTES_MAX) {
      this.#isLarge = true;
      this.#expect(bytes);
    }
    this.#instance.module.lua_sethook(this.#instance.runningThread, this.#hook, COUNT_HOOK, 1);
  }
}
