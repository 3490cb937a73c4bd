import type { PublishedMessage } from "../../../protocol/client/call-codec.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import type { ErrorResponse } from "../../../protocol/messages.ts";
import type { StepLimits } from "../../../protocol/step-limits.ts";
import type { KeyObserver } from "../../data/key-events.ts";
import type { VectorCodes } from "../../data/vector-sets/nearest.ts";
import type { Clock, Log, Random } from "../../env/env.ts";
import type { MemoryAccount } from "../../memory/memory-account.ts";
import type { Permissions } from "../../security/permissions.ts";
import type { TimeBudget } from "../../time/time-budget.ts";
import type { MissingPermission } from "../admission.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, commandIn } from "../command.ts";
import type { ScriptLimits } from "../lua/script-limits.ts";
import type { ScanCursors } from "../scan/scan-cursors.ts";
import type { WaitersDependencies } from "./waiters.ts";

/** Where a nested command runs: in a MULTI block or in a Lua script. */
export type Nesting = "multi" | "lua";

export interface RunnerDependencies extends WaitersDependencies {
  readonly clock: Pick<Clock, "nowMs" | "wallMs" | "timer">;
  readonly random: Random;
  /** Stands still during pauses, in which a client cannot ask for the next part of a read. */
  readonly idleClock: Pick<Clock, "nowMs" | "timer">;
  readonly log: Pick<Log, "warn">;
  readonly time: Pick<TimeBudget, "pauses" | "shareMs">;
  readonly stepLimits: () => StepLimits;
  readonly cursors: ScanCursors;
  readonly scriptLimits: ScriptLimits;
  readonly replyBytesMax: () => number;
  /** Paused reads draw on this account. */
  readonly memory: MemoryAccount;
  readonly vectorCodes?: VectorCodes;
  /** A long read pauses when its reply has reached this number of bytes. */
  readonly partBytes: number;
  readonly access: {
    readonly isOpen: boolean;
    permissionsOf(user: string): Permissions;
    note(denial: MissingPermission & { user: string; client: string; context?: Nesting }): void;
  };
  readonly statistics: {
    count(name: string, microseconds: number, hasFailed: boolean): void;
    countError(text: string): void;
    lookedUp(exists: boolean): void;
  };
  readonly keyEvents: Pick<KeyObserver, "happened"> & { readonly wantsMisses: boolean };
  findCommand(name: Uint8Array): Command | undefined;
  /** Reports one of a script's commands to the clients that run MONITOR. */
  monitor(command: Command, args: Arguments, database: string): void;
  isMonitored(): boolean;
  /** Whether the keyspace has a search index. */
  isIndexed(keyspace: KeyspaceId | undefined): boolean;
  receiversOf(message: PublishedMessage): number;
  info(sections: Arguments, database: string | undefined): string;
  /**
   * Converts an exception to an error response, and logs the exception if it is unexpected. An exception that
   * must stop the node is thrown again.
   */
  failureResponse(error: unknown): ErrorResponse;
}

export type CommandFinder = Pick<RunnerDependencies, "findCommand">;

/** Returns the command or subcommand that the arguments name, or `undefined` if the command is unknown. */
export function commandOf(node: CommandFinder, args: Arguments): Command | undefined {
  const command = node.findCommand(args[0]!);
  return command && commandIn(command, args);
}
