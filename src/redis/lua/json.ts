import { pushEncodedJson } from "./json-encoder.ts";
import { pushDecodedJson } from "./json-parser.ts";
import { configure, DEFAULT_JSON_SETTINGS, type JsonSettings, SETTING_FUNCTIONS } from "./json-settings.ts";
import { type HostFunction, pointerTo } from "./library.ts";
import { badArgument } from "./lua-error.ts";
import { FIRST_UPVALUE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

/**
 * The library `cjson`. The settings of the global instance last until the script ends. An instance from
 * `cjson.new` keeps its settings in Lua's heap, because a function library may use it in later calls.
 */
export class JsonLibrary {
  readonly #stack: LuaStack;
  readonly #pointers = new Map<string, number>();
  #sharedSettings = DEFAULT_JSON_SETTINGS;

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
    for (const name of Object.keys(SETTING_FUNCTIONS)) {
      define(name, () => {
        const settings = { ...this.#ownSettings() };
        const results = configure(stack, name, settings);
        this.#keep(settings);
        return results;
      });
    }
    define("new", () => {
      stack.pushTable();
      const holder = stack.top;
      this.#pushInstance(() => stack.pushCopy(holder));
      return 1;
    });
  }

  /** Pushes the global `cjson`, which all scripts share. */
  pushShared(): void {
    this.#pushInstance(() => this.#stack.pushNil());
  }

  reset(): void {
    this.#sharedSettings = DEFAULT_JSON_SETTINGS;
  }

  /** `pushUpvalue` pushes nil, or the table whose first item holds the instance's settings as JSON. */
  #pushInstance(pushUpvalue: () => void): void {
    const stack = this.#stack;
    stack.pushTable();
    for (const [name, pointer] of this.#pointers) {
      stack.setField(name, () => {
        pushUpvalue();
        stack.module.lua_pushcclosure(stack.state, pointer, 1);
      });
    }
    stack.setField("null", () => stack.pushNull());
    stack.setField("_NAME", () => stack.pushText("cjson"));
    stack.setField("_VERSION", () => stack.pushText("2.1.0"));
  }

  /** The settings of the instance whose function is running. */
  #ownSettings(): Readonly<JsonSettings> {
    const stack = this.#stack;
    stack.pushCopy(FIRST_UPVALUE);
    let settings = stack.isAbsent(-1) ? this.#sharedSettings : DEFAULT_JSON_SETTINGS;
    if (!stack.isAbsent(-1) && stack.pushItem(1)) {
      settings = JSON.parse(stack.latin1(-1));
      stack.pop(1);
    }
    stack.pop(1);
    return settings;
  }

  #keep(settings: JsonSettings): void {
    const stack = this.#stack;
    stack.pushCopy(FIRST_UPVALUE);
    if (stack.isAbsent(-1)) this.#sharedSettings = settings;
    else {
      stack.pushText(JSON.stringify(settings));
      stack.setItem(1);
    }
    stack.pop(1);
  }
}
