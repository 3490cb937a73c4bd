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
  /** The subcommand, if the arguments name one. */
  readonly command: Command;
  readonly args: Arguments;
  /** The first key among the arguments. */
  readonly key: Uint8Array | undefined;
  /** All keys among the arguments, if the command can have several. */
  readonly keys: readonly Uint8Array[] | undefined;
  /** The position in the connection's `ReplyQueue`. It is also the id of the command's request. */
  position = 0;
  startedMs = 0;
  /** For a write that the `WriteGate` counts: when it was admitted, and its size. */
  admittedMs: number | undefined = undefined;
  admittedBytes = 0;
  isDone = false;
  plan: Plan = "local";

  /** These two follow from `command`, except for scripts and EXEC. */
  isReadOnly: boolean;
  access: Access;
  /** Set for scripts and EXEC, which may use any key in the group of this one. */
  homeKey: Uint8Array | undefined = undefined;
  /** Whether such a step may also use keys of other groups, which only its execution reveals. */
  mayLeaveGroup = false;
  /** The Raft group of the keys, once it was needed. */
  group: number | undefined = undefined;
  /**
   * `queued`: through the `GroupQueue` of its group. `coordinated`: through that of the coordinator.
   * `undefined`: the command takes no part in conflicts.
   */
  route: "direct" | "queued" | "coordinated" | undefined = undefined;
  /**
   * Set while the command goes to the coordinator only to keep its order. If it exceeds a limit there, its
   * own group executes it.
   */
  isGuest = false;
  /** The hashes of all keys, once a `ConflictTracker` needed them. */
  hashes: readonly number[] | undefined = undefined;
  /** Set for the EXEC of a block with local commands: all commands of the block. */
  mixedBlock: readonly QueuedCommand[] | undefined = undefined;

  /** What a leader executes for this command, its encoded size, and the scripts that it names by hash. */
  step: Step;
  bytes = 0;
  scripts = NO_SCRIPTS;

  /** How the response to a native request becomes the reply. */
  shape: Shape | undefined = undefined;
  /** The steps of the call or query in flight, if this command is the first. */
  pipeline: readonly PendingCommand[] | undefined = undefined;
  /** A request that is repeated later if its value does not fit into the output. */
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
   * Whether this is a read of several keys, such as MGET, which can be sent again in parts if it fails as a
   * step.
   */
  get isDivisibleRead(): boolean {
    return this.isReadOnly && this.keys !== undefined && this.command.translate !== undefined;
  }

  get writes(): boolean {
    return this.access === "writeKeys" || this.access === "updateKeys";
  }
}
