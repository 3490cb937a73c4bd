/**
 * Protects the commands that set a connection's state from temporary failures. In Redis, commands such as
 * SELECT, AUTH and WATCH never fail temporarily, so clients send further commands without checking the reply.
 * After a failure, those further commands would run in the wrong database, as another user, or without their
 * WATCH.
 */
import { INTERNAL_MESSAGE } from "../../../../protocol/resp/single-command.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { type Command, commandIn } from "../../../redis/command.ts";
import { namesDatabase } from "../../../redis/environment.ts";
import { OUT_OF_MEMORY } from "../../../redis/errors.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { isDefaultDatabase } from "../databases/database-search.ts";
import type { PendingCommand } from "./pending-command.ts";

const SETS_STATE =
  /^(select|auth|hello|multi|watch|read(only|write)|monitor|[ps]?subscribe|client\|(setname|setinfo|reply|tracking|caching))$/;

/** Matches the error replies after which another attempt may succeed. */
const TEMPORARY = /^(LOADING|CLUSTERDOWN|TRYAGAIN|TIMEOUT|MISCONF|OOM|ERR the command ran for more than) /;

/** Matches the refusals of a database that a program has reason to expect. ioredis ignores them. */
const REFUSED = /^(NOPERM|ERR SELECT is not allowed) /;

/**
 * Whether a command such as AUTH or SELECT must wait because this node is still loading its users or
 * databases.
 */
export function awaitsStart(
  { access, isLoading }: ServerContext,
  container: Command,
  args: Arguments,
): boolean {
  if (!isLoading && access.areUsersKnown) return false;
  const { name } = commandIn(container, args);
  // The server runs the step of FLUSHALL, so only its admission checks the permission.
  if (!SETS_STATE.test(name)) return name === "flushall" && !isLoading;
  if (!access.areUsersKnown && (!access.isOpen || logsIn(name, args))) return true;
  if (name === "select") return args.length === 2 && !isDefaultDatabase(args[1]!);
  return name === "watch" || name === "client|tracking";
}

function logsIn(name: string, args: Arguments): boolean {
  return name === "auth" || (name === "hello" && args.some((argument) => optionName(argument) === "AUTH"));
}

/**
 * Called when a command has failed, so that later commands do not run in the wrong database or as the wrong
 * user. After a temporary failure, it closes the connection. After a refused SELECT the connection stays
 * open, because a library would reconnect forever without showing the error.
 */
export function guardState(
  context: CommandContext,
  { command, args }: Pick<PendingCommand, "command" | "args">,
  error: string,
  close = (): void => context.quit(),
): void {
  if (!SETS_STATE.test(command.name)) return;
  if (command.name === "select" && REFUSED.test(error))
    context.lacksDatabase = !namesDatabase(args[1]!, context.database?.name ?? "0");
  if (!TEMPORARY.test(error) && !error.endsWith(INTERNAL_MESSAGE)) return;
  if (command.name !== "watch") {
    close();
    return;
  }
  // WATCH has failed, so the next EXEC must fail too. Watching the keys with the token `undefined` ensures
  // that, because such keys count as changed. Closing the connection would be unsafe: the client could
  // reconnect and send the rest of its transaction without WATCH.
  const { database, watched } = context;
  if (error === OUT_OF_MEMORY) watched.abandon();
  else for (const key of args.slice(1)) watched.add(database, key, undefined);
}
