import type { Step } from "../../../../protocol/client/call-codec.ts";
import type { ReadRequest } from "../../../../protocol/messages.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Access, keysIn } from "../../../redis/command.ts";
import type { Script } from "../../../redis/lua/script.ts";
import type { Shape } from "../../../redis/reply-shapes.ts";
import type { BlockedCommand } from "../blocking/blocked-command.ts";
import { type GroupMap, SEVERAL_GROUPS } from "../cluster/group-map.ts";
import type { Command } from "../commands/server-command.ts";
import type { TrackedCommand } from "../tracking/tracker.ts";
import type { Plan } from "./plan.ts";
import type { QueuedCommand } from "./queued-commands.ts";
import type { OrderedRead } from "./read-order.ts";

const NO_SCRIPTS: readonly Script[] = [];

/** A command from its admission to its reply. */
export class PendingCommand {
  /** The command, or its subcommand if the arguments name one. */
  readonly command: Command;
  readonly args: Arguments;
  readonly key: Uint8Array | undefined;
  /** All keys among the arguments, if the command can have several. */
  readonly keys: readonly Uint8Array[] | undefined;
  /** The position in the connection's `ReplyQueue`. It is also the id of the command's request. */
  position = 0;
  startedMs = 0;
  /** For a write: when the node's `WriteGate` let it through, and its size. */
  admittedMs: number | undefined = undefined;
  admittedBytes = 0;
  /** For a read: the number of keys with which it counts in its connection's `ReadWindow`. */
  windowKeys = 0;
  isDone = false;
  plan: Plan = "local";

  isReadOnly: boolean;
  access: Access;
  /** For a script or EXEC, the key by which it is routed. The step may use any key in that key's group. */
  homeKey: Uint8Array | undefined = undefined;
  /** Whether a script or EXEC might use keys outside the group of `homeKey`. */
  mayLeaveGroup = false;
  /** The Raft group of the keys, computed on first use by `Scheduler.groupOf`. */
  group: number | undefined = undefined;
  /** How the command is sent. `undefined` until the scheduler tracks the command's keys. */
  route: "direct" | "queued" | "coordinated" | undefined = undefined;
  /**
   * Whether this single-group command goes to the coordinator only to stay behind an earlier command that
   * went there. If the coordinator finds the command too large, the command is sent to its own group instead.
   */
  isGuest = false;
  /** The hashes of all keys, computed when a `ConflictTracker` first needs them. */
  hashes: readonly number[] | undefined = undefined;
  /**
   * Set for an EXEC whose block has commands that run on the client's node. Holds all commands of the block.
   */
  mixedBlock: readonly QueuedCommand[] | undefined = undefined;

  /** What a leader executes for this command, its encoded size, and the scripts that it names by hash. */
  step: Step;
  bytes = 0;
  scripts = NO_SCRIPTS;
  /** The seed of the step's random choices, from the time that it is first sent. */
  seed: number | undefined = undefined;

  /** How to convert the response into a Redis reply, if the command was not sent as a step. */
  shape: Shape | undefined = undefined;
  /** All commands of the call or query in flight. Set only on the first of them. */
  pipeline: readonly PendingCommand[] | undefined = undefined;
  /** The read request, kept so that it can be sent again if the output has no room for its value. */
  read: ReadRequest | undefined = undefined;
  orderedRead: OrderedRead | undefined = undefined;
  /** Set for a command that may block, once it is sent. */
  blocking: BlockedCommand | undefined = undefined;
  /** Set if the command matters to CLIENT TRACKING. */
  tracking: TrackedCommand | undefined = undefined;

  constructor(command: Command, args: Arguments) {
    this.command = command;
    this.args = args;
    this.keys = command.hasSeveralKeys ? keysIn(command, args) : undefined;
    this.key = this.keys === undefined && command.firstKey > 0 ? args[command.firstKey] : this.keys?.[0];
    this.step = args;
    this.access = this.mayBlock ? "barrier" : command.access;
    this.isReadOnly = command.isRead;
  }

  groupIn(groups: GroupMap): number {
    const { key, keys, homeKey } = this;
    if (this.plan === "coordinated" && this.route !== "queued") return SEVERAL_GROUPS;
    if (homeKey !== undefined) return groups.groupOfKey(homeKey);
    if (key === undefined) return SEVERAL_GROUPS;
    return keys === undefined ? groups.groupOfKey(key) : groups.groupOfKeys(keys);
  }

  get mayBlock(): boolean {
    return this.command.isBlocking && (this.command.row.mayBlock?.(this.args) ?? true);
  }

  /**
   * Whether this is a read of several keys, such as MGET, that can be divided into smaller requests if it is
   * too large for one step.
   */
  get isDivisibleRead(): boolean {
    return this.isReadOnly && this.keys !== undefined && this.command.translate !== undefined;
  }

  get writes(): boolean {
    return this.access === "writeKeys" || this.access === "updateKeys";
  }
}
