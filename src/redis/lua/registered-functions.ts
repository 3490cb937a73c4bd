import type { RegisteredFunction } from "../../../protocol/client/function-libraries.ts";
import { LUA_TYPE, REGISTRY } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";
import { SCRIPT_FLAGS } from "./shebang.ts";

export interface CompiledFunction {
  readonly registered: RegisteredFunction;
  /** The callback's index in Lua's registry. */
  readonly reference: number;
  readonly mayWrite: boolean;
  readonly allowsOom: boolean;
}

/**
 * Reads the list on top of the stack, which the prelude's `loadLibrary` has returned. The keys are the names
 * in lower case.
 */
export function readFunctions(stack: LuaStack): Map<string, CompiledFunction> {
  const functions = new Map<string, CompiledFunction>();
  let bytes = 0;
  const field = (name: string): string | undefined => {
    const value = stack.stringField(-1, name);
    bytes += value?.length ?? 0;
    stack.checkSize(bytes);
    return value && Buffer.from(value).toString("latin1");
  };
  const hasFlag = (flag: string): boolean => {
    const isSet = stack.pushField(flag, LUA_TYPE.boolean);
    if (isSet) stack.pop(1);
    return isSet;
  };
  for (let position = 1; stack.pushItem(position); position++) {
    const name = field("function_name")!;
    const description = field("description");
    stack.pushField("callback", LUA_TYPE.function);
    const reference = stack.module.luaL_ref(stack.state, REGISTRY);
    stack.pushField("flags", LUA_TYPE.table);
    const flags = SCRIPT_FLAGS.filter(hasFlag);
    stack.pop(2);
    const registered = { name, flags, ...(description !== undefined && { description }) };
    functions.set(name.toLowerCase(), {
      registered,
      reference,
      mayWrite: !flags.includes("no-writes"),
      allowsOom: flags.includes("allow-oom"),
    });
  }
  return functions;
}
