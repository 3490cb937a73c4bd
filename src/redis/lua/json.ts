import { pushEncodedJson } from "./json-encoder.ts";
import { pushDecodedJson } from "./json-parser.ts";
import { configure, DEFAULT_JSON_SETTINGS, type JsonSettings, SETTING_FUNCTIONS } from "./json-settings.ts";
import { type HostFunction, pointerTo } from "./library.ts";
import { badArgument } from "./lua-error.ts";
import { FIRST_UPVALUE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

/** The library `cjson`. Each instance has its own settings, which last until the script ends. */
export class JsonLibrary {
  readonly #stack: LuaStack;
  readonly #pointers = new Map<string, number>();
  /** By the number of the instance, which its functions have as their upvalue. */
  readonly #settings = new Map<number, JsonSettings>();
  #instances = 0;

  constructor(stack: LuaStack) {
    this.#stack = stack;
    const define = (name: string, implementation: HostFunction): void => {
      this.#pointers.set(name, pointerTo(stack, implementation));
    };
    for (const [name, push] of Object.entries({ encode: pushEncodedJson, decode: pushDecodedJson })) {
      define(name, () => {
        if (stack.top !== 1) throw badArgument(1, name, "expected 1 argument");
        push(stack, this.#ownSettings());
        return 1;
      });
    }
    for (const name of Object.keys(SETTING_FUNCTIONS))
      define(name, () => configure(stack, name, this.#ownSettings()));
    define("new", () => {
      this.pushInstance();
      return 1;
    });
  }

  pushInstance(): void {
    const stack = this.#stack;
    const instance = this.#instances++;
    stack.pushTable();
    for (const [name, pointer] of this.#pointers) {
      stack.setField(name, () => {
        stack.pushNumber(instance);
        stack.module.lua_pushcclosure(stack.state, pointer, 1);
      });
    }
    stack.setField("null", () => stack.pushNull());
    stack.setField("_NAME", () => stack.pushText("cjson"));
    stack.setField("_VERSION", () => stack.pushText("2.1.0"));
  }

  reset(): void {
    if (this.#settings.size > 0) this.#settings.clear();
  }

  /** The settings of the instance whose function is running. */
  #ownSettings(): JsonSettings {
    const instance = this.#stack.module.lua_tonumber(this.#stack.state, FIRST_UPVALUE);
    const settings = this.#settings.get(instance) ?? { ...DEFAULT_JSON_SETTINGS };
    this.#settings.set(instance, settings);
    return settings;
  }
}
