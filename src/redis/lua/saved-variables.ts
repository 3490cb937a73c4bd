import { REGISTRY } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

/** How likely a call is to be discarded. */
export type DiscardRisk = "low" | "high";

/** Copying a value takes about 1 µs. A call in a pipeline takes 30 µs, and a call at the coordinator 1 ms. */
const VALUES_MAX: Readonly<Record<DiscardRisk, number>> = { low: 40, high: 500 };
/** After a discarded call, so many calls of its library get the higher limit. */
const WARY_CALLS = 100;

/**
 * The variables of libraries as they were before calls that may be discarded. `variables-prelude.ts` makes
 * the copies.
 */
export class SavedVariables {
  readonly #stack: LuaStack;
  readonly #save: number;
  readonly #end: number;
  /** By the hash of each library that was called: whether its copy is complete. */
  readonly #called = new Map<string, boolean>();
  /**
   * The functions whose last copy has failed. A call with a low risk makes a new attempt only after a
   * discarded call.
   */
  readonly #uncopied = new Set<number>();
  readonly #waryCallsLeft = new Map<string, number>();

  /** Pops the prelude's `endSaving` and `saveVariables`. */
  constructor(stack: LuaStack) {
    this.#stack = stack;
    this.#end = stack.module.luaL_ref(stack.state, REGISTRY);
    this.#save = stack.module.luaL_ref(stack.state, REGISTRY);
  }

  get isEmpty(): boolean {
    return this.#called.size === 0;
  }

  /**
   * Precedes a call of the function with this index in the registry. Returns whether the copy is complete.
   */
  save(library: string, reference: number, risk: DiscardRisk): boolean {
    if (this.#called.get(library) === false) return false;
    const callsLeft = this.#waryCallsLeft.get(library) ?? 0;
    if (callsLeft > 0) this.#waryCallsLeft.set(library, callsLeft - 1);
    const valuesMax = VALUES_MAX[callsLeft > 0 ? "high" : risk];
    const stack = this.#stack;
    stack.module.lua_rawgeti(stack.state, REGISTRY, this.#save);
    stack.pushLatin1(library);
    stack.module.lua_rawgeti(stack.state, REGISTRY, reference);
    stack.pushNumber(risk === "low" && this.#uncopied.has(reference) ? 0 : valuesMax);
    const isComplete = this.#call(3);
    this.#called.set(library, isComplete);
    if (isComplete) this.#uncopied.delete(reference);
    else this.#uncopied.add(reference);
    return isComplete;
  }

  /**
   * Drops the copies. With `restores`, it first undoes the calls, and returns whether that changed anything.
   * It calls `reset` for a library without a copy.
   */
  end(restores: boolean, reset: (library: string) => void): boolean {
    const stack = this.#stack;
    stack.module.lua_rawgeti(stack.state, REGISTRY, this.#end);
    stack.pushBoolean(restores);
    let hasChanged = this.#call(1);
    for (const [library, isComplete] of restores ? this.#called : []) {
      this.#waryCallsLeft.set(library, WARY_CALLS);
      if (isComplete) continue;
      this.#uncopied.clear();
      reset(library);
      hasChanged = true;
    }
    this.#called.clear();
    return hasChanged;
  }

  #call(args: number): boolean {
    const stack = this.#stack;
    if (stack.module.lua_pcall(stack.state, args, 1, 0) !== 0) throw new Error(stack.latin1(-1));
    const result = stack.boolean(-1);
    stack.pop(1);
    return result;
  }
}
