import { REGISTRY } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

/** Most calls are never discarded, so only a small state is worth copying before each of them. */
const VALUES_MAX = 500;
/** After a discarded call, so many calls of its library copy a larger state. */
const WARY_CALLS = 1000;
const WARY_VALUES_MAX = 40_000;

/** The variables of libraries as they were before calls that may be discarded. `variables-prelude.ts` makes the copies. */
export class SavedVariables {
  readonly #stack: LuaStack;
  readonly #save: number;
  readonly #end: number;
  /** By the hash of each library that was called: whether its copy is complete. */
  readonly #called = new Map<string, boolean>();
  /** The functions whose variables could not be copied. A new attempt is made only after a discarded call. */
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

  /** Precedes a call of the function with this index in the registry. */
  save(library: string, reference: number): void {
    if (this.#uncopied.has(reference)) this.#called.set(library, false);
    if (this.#called.get(library) === false) return;
    const stack = this.#stack;
    const callsLeft = this.#waryCallsLeft.get(library) ?? 0;
    if (callsLeft > 0) this.#waryCallsLeft.set(library, callsLeft - 1);
    stack.module.lua_rawgeti(stack.state, REGISTRY, this.#save);
    stack.module.lua_rawgeti(stack.state, REGISTRY, reference);
    stack.pushNumber(callsLeft > 0 ? WARY_VALUES_MAX : VALUES_MAX);
    const isComplete = this.#call(2);
    this.#called.set(library, isComplete);
    if (!isComplete) this.#uncopied.add(reference);
  }

  /** Drops the copies. With `restores`, it first undoes the calls, and unloads the libraries for which it cannot. Returns whether that changed anything. */
  end(restores: boolean, unload: (library: string) => void): boolean {
    const stack = this.#stack;
    stack.module.lua_rawgeti(stack.state, REGISTRY, this.#end);
    stack.pushBoolean(restores);
    let hasChanged = this.#call(1);
    for (const [library, isComplete] of restores ? this.#called : []) {
      this.#waryCallsLeft.set(library, WARY_CALLS);
      if (!isComplete) unload(library);
      hasChanged ||= !isComplete;
    }
    if (hasChanged) this.#uncopied.clear();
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
