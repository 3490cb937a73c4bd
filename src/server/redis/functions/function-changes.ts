/**
 * FUNCTION LOAD, RESTORE, DELETE and FLUSH. This node compiles the libraries, and the system group checks
 * them against the others.
 */
import {
  FUNCTION_NAME_BYTES_MAX,
  type FunctionChange,
  type FunctionLibrary,
  validateLibrarySizes,
} from "../../../../protocol/client/function-libraries.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName, shownText } from "../../../redis/arguments.ts";
import { errorText, wrongSubcommand } from "../../../redis/errors.ts";
import { codesOfDump } from "../../../redis/rdb/function-dump.ts";
import type { RunCommand } from "../commands/server-command.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { askSystemGroup } from "./system-client.ts";

/** A change, and the name to reply with instead of OK. A string is the error reply. */
type Parsed = (Omit<FunctionChange, "token"> & { readonly loadedName?: string }) | string;
type Action = FunctionChange["action"];

const RESTORE_ACTIONS: Readonly<Record<string, Action>> = {
  APPEND: "append",
  REPLACE: "replace",
  FLUSH: "flush",
};
/** Clients that follow redirects send a change to every master, and all but the first find it done. */
const REPEATABLE: Partial<Record<Action, Action>> = { load: "ensure", append: "ensure", delete: "discard" };

export function changeCommand(
  parse: (args: Arguments, server: ServerContext) => Parsed | Promise<Parsed>,
): RunCommand {
  return async (context, args, position) => {
    const parsed = await parse(args, context.server);
    if (typeof parsed === "string") context.error(position, parsed);
    else submit(context, position, parsed);
  };
}

export function parseLoad(args: Arguments, server: ServerContext): Parsed {
  const options = args.slice(2, -1);
  const unknown = options.find((option) => optionName(option) !== "REPLACE");
  if (unknown !== undefined) return `ERR Unknown option given: ${shownText(unknown)}`;
  const library = server.checkLibrary(args.at(-1)!);
  if (typeof library === "string") return library;
  return { action: options.length > 0 ? "replace" : "load", libraries: [library], loadedName: library.name };
}

export async function parseRestore(args: Arguments, server: ServerContext): Promise<Parsed> {
  if (args.length > 4) return wrongSubcommand("FUNCTION", shownText(args[1]!));
  const action = args[3] === undefined ? "append" : RESTORE_ACTIONS[optionName(args[3])];
  if (action === undefined)
    return "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.";
  const codes = codesOfDump(args[2]!);
  if (typeof codes === "string") return codes;
  const libraries: FunctionLibrary[] = [];
  for (const code of codes) {
    // Each library may take as long as a script, so other clients get a turn in between.
    await new Promise<void>((resolve) => server.clock.timer(0, resolve));
    const library = server.checkLibrary(code);
    if (typeof library === "string") return library;
    libraries.push(library);
    const excess = validateLibrarySizes(libraries);
    if (excess !== undefined) return `ERR ${excess}`;
  }
  return { action, libraries };
}

export function parseDelete(args: Arguments): Parsed {
  return {
    action: "delete",
    name: fromUtf8(args[2]!.subarray(0, FUNCTION_NAME_BYTES_MAX + 1)),
    libraries: [],
  };
}

export function parseFlush(args: Arguments): Parsed {
  if (args.length > 3) return wrongSubcommand("FUNCTION", shownText(args[1]!));
  const mode = args[2] === undefined ? "SYNC" : optionName(args[2]);
  if (mode !== "SYNC" && mode !== "ASYNC") return "ERR FUNCTION FLUSH only supports SYNC|ASYNC option";
  return { action: "flush", libraries: [] };
}

function submit(
  context: CommandContext,
  position: number,
  { loadedName, ...fields }: Exclude<Parsed, string>,
): void {
  const { info, runId } = context.server;
  const change = {
    ...fields,
    action: (context.redirects ? REPEATABLE[fields.action] : undefined) ?? fields.action,
    token: `${info.node}/${runId.slice(0, 16)}/${context.id}/${position}`,
  };
  askSystemGroup(
    context.server,
    (sink) => context.execute({ kind: "changeFunctions", change, forwarded: false }, sink, 0),
    (response) => {
      const writer = context.begin(position);
      if (response.kind === "error") writer.error(errorText(response));
      else if (loadedName === undefined) writer.simple("OK");
      else writer.text(loadedName);
      context.end(position);
    },
  );
}
