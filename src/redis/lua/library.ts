/** Makes JavaScript functions callable from Lua. */
import { LuaError } from "./lua-error.ts";
import type { LuaStack } from "./lua-values.ts";

/** Takes its arguments from the stack, and returns how many results it has pushed. */
export type HostFunction = (stack: LuaStack) => number;
export type Library = Readonly<Record<string, HostFunction>>;

/**
 * Replaces a C function of Lua. `original` runs that function on the same stack, so its errors keep their
 * text.
 */
export type Override = (stack: LuaStack, original: () => number) => number;
export type Overrides = Readonly<Record<string, Override>>;

/** Adds functions to the table on top of the stack. */
export function setFunctions(stack: LuaStack, library: Library): void {
  for (const [name, implementation] of Object.entries(library)) {
    const pointer = pointerTo(stack, implementation);
    stack.setField(name, () => stack.module.lua_pushcclosure(stack.state, pointer, 0));
  }
  stack.work.check();
}

/** Replaces functions of the table on top of the stack. */
export function overrideFunctions(stack: LuaStack, overrides: Overrides): void {
  for (const [name, override] of Object.entries(overrides)) {
    stack.pushText(name);
    stack.module.lua_rawget(stack.state, -2);
    const replaced = stack.instance.functionAt(stack.module.lua_tocfunction(stack.state, -1));
    stack.pop(1);
    const original = (): number => replaced(stack.state);
    setFunctions(stack, { [name]: () => override(stack, original) });
  }
}

/**
 * Returns a C function pointer, which lives as long as the interpreter. A `LuaError` becomes an error of Lua.
 */
export function pointerTo(stack: LuaStack, implementation: HostFunction): number {
  const call = (): number => {
    try {
      return implementation(stack);
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      if (error.form === "text") return stack.raise(error.message, 1);
      stack.pushTable();
      stack.setField("err", () => stack.pushText(`ERR ${error.message}`));
      return stack.module.lua_error(stack.state);
    }
  };
  return stack.instance.addFunction(call, 1, 1);
}
