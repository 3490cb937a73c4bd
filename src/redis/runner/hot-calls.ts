import { DataError } from "../../data/errors.ts";
import type { HotKey } from "../../data/hot/hot-key.ts";
import type { HotKeys } from "../../data/hot/hot-keys.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import type { Permissions } from "../../security/permissions.ts";
import { hasArity } from "../arguments.ts";
import type { Command } from "../command.ts";
import { HOT_COMMANDS, type HotCommand, type HotContext, isBlind } from "../lua/compiled/hot-commands.ts";
import type { Value } from "../lua/compiled/values.ts";
import type { CommandFinder, RunnerDependencies } from "./dependencies.ts";

export interface HotRow {
  readonly command: Command;
  readonly run: HotCommand;
}

/** The hot commands, by their names in lower and in upper case. */
export function hotRowsOf(commands: CommandFinder): ReadonlyMap<string, HotRow> {
  const rows = new Map<string, HotRow>();
  for (const [name, run] of Object.entries(HOT_COMMANDS)) {
    const command = commands.findCommand(bytesOfName(name));
    if (command !== undefined) rows.set(name, { command, run }).set(name.toUpperCase(), { command, run });
  }
  return rows;
}

/**
 * Runs the commands of one user's compiled scripts on hot keys. It refuses nothing: whatever needs a closer
 * check or fails is left to the ordinary command.
 */
export class HotCalls implements HotContext {
  readonly keys: HotKeys;
  readonly #permissions: Permissions | undefined;
  readonly #statistics: RunnerDependencies["statistics"];

  constructor(
    keys: HotKeys,
    permissions: Permissions | undefined,
    statistics: RunnerDependencies["statistics"],
  ) {
    this.keys = keys;
    this.#permissions = permissions?.isUnlimited ? undefined : permissions;
    this.#statistics = statistics;
  }

  /** Returns the reply, or `undefined` if the ordinary command must run. */
  run({ command, run }: HotRow, args: readonly string[]): Value {
    if (!hasArity(args, command.arity) || this.#permissions?.mayRun(command.name) === false) return undefined;
    this.keys.trim();
    const hot = this.open(args[1]!, isBlind(command.name, args));
    const reply = hot && run(hot, args, this);
    // These commands take less than a microsecond, so the clock is not read.
    if (reply !== undefined) this.#statistics.count(command.name, 0, false);
    return reply;
  }

  open(name: string, isBlind = false): HotKey | undefined {
    const permissions = this.#permissions;
    if (permissions !== undefined && !this.#isAllowed(permissions, name)) return undefined;
    try {
      const hot = this.keys.open(name, isBlind);
      if (hot !== undefined) hot.allowedBy = permissions;
      return hot;
    } catch (error) {
      // The ordinary command meets the same obstacle, and handles it.
      if (error instanceof DataError) return undefined;
      throw error;
    }
  }

  lookedUp(exists: boolean): void {
    this.#statistics.lookedUp(exists);
  }

  /**
   * A key is checked before it is opened, so that a user without access cannot wait for its lock or its data.
   */
  #isAllowed(permissions: Permissions, name: string): boolean {
    return (
      this.keys.find(name)?.allowedBy === permissions || permissions.mayUseKey(bytesOfName(name), "both")
    );
  }
}
