/** An error that Lua gets. */
export class LuaError extends Error {
  override readonly name = "LuaError";
  /**
   * `text`: behind the line of the script that called, as from a function of Lua. `reply`: a table, as from a
   * command.
   */
  readonly form: "text" | "reply";

  constructor(message: string, form: "text" | "reply" = "text") {
    super(message);
    this.form = form;
  }
}

/** The error for an argument, counted from 1, of a function. */
export function badArgument(index: number, functionName: string, problem: string): LuaError {
  return new LuaError(`bad argument #${index} to '${functionName}' (${problem})`);
}
