/** Divides the steps of a batch among the groups of their keys, and joins the groups' replies again. */
import { isMultiBlock, type MultiBlock, type Step } from "../../../../protocol/client/call-codec.ts";
import { concatBytes, fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, commandIn, keysIn } from "../../../redis/command.ts";
import { type GroupMap, SEVERAL_GROUPS } from "../cluster/group-map.ts";
import { findCommand } from "../commands/command-table.ts";
import type { PendingCommand } from "./pending-command.ts";
import { itemsOfReply } from "./reply-items.ts";

type Join = (replies: readonly Uint8Array[]) => Uint8Array;

/** The coordinator's log holds the writes and replies of bundles, so large steps would gain nothing. */
const STEP_BYTES_MAX = 16 * 1024;

const sum: Join = (replies) =>
  utf8(`:${replies.reduce((total, reply) => total + Number(fromUtf8(reply.subarray(1))), 0)}\r\n`);

/** These commands have the same effect as one command for each of their keys. */
const JOINS: ReadonlyMap<string, Join> = new Map([
  ["mset", (replies) => replies[0]!],
  ["mget", (replies) => arrayOf(replies.map((reply) => itemsOfReply(reply)![0]!))],
  ["del", sum],
  ["unlink", sum],
  ["exists", sum],
  ["touch", sum],
]);

export class DividedSteps {
  /** Each of these steps uses only the group at the same index of `groups`. */
  readonly steps: Step[] = [];
  readonly groups: number[] = [];
  /** For each command, the group of its first step. */
  readonly firstGroups: number[] = [];
  bytes = 0;
  /** For each command that has become several steps: the index of its first one, and their number. */
  readonly #joins: { readonly start: number; readonly length: number; readonly join: Join }[] = [];

  /** Returns `undefined` if any command needs data of several groups at once, or may use unnamed keys. */
  static of(commands: readonly PendingCommand[], groups: GroupMap): DividedSteps | undefined {
    const divided = new DividedSteps();
    for (const pending of commands) {
      const first = divided.groups.length;
      if (!divided.#add(pending, groups)) return undefined;
      divided.firstGroups.push(divided.groups[first]!);
    }
    return divided;
  }

  /** Turns one reply for each step into one for each command. */
  join(replies: readonly Uint8Array[]): readonly Uint8Array[] {
    if (this.#joins.length === 0) return replies;
    const joined: Uint8Array[] = [];
    let at = 0;
    for (const { start, length, join } of this.#joins) {
      joined.push(...replies.slice(at, start), join(replies.slice(start, start + length)));
      at = start + length;
    }
    return joined.concat(replies.slice(at));
  }

  #add(pending: PendingCommand, groups: GroupMap): boolean {
    const { command, step, bytes, key, keys } = pending;
    if (!isMultiBlock(step) ? !isSeparable(pending) : bytes > STEP_BYTES_MAX || pending.mayPublish)
      return false;
    this.bytes += bytes;
    if (isMultiBlock(step)) return this.#addBlock(step, groups);
    const group = keys === undefined ? groups.groupOfKey(key!) : groups.groupOfKeys(keys);
    if (group === SEVERAL_GROUPS) return this.#addForEachKey(command, step, groups);
    this.#push(step, group);
    return true;
  }

  #addForEachKey({ name, keyStep }: Command, args: Arguments, groups: GroupMap): boolean {
    const join = JOINS.get(name);
    const length = (args.length - 1) / keyStep;
    if (join === undefined || !Number.isInteger(length)) return false;
    this.#joins.push({ start: this.steps.length, length, join });
    for (let at = 1; at < args.length; at += keyStep)
      this.#push([args[0]!, ...args.slice(at, at + keyStep)], groups.groupOfKey(args[at]!));
    return true;
  }

  /** EXEC undoes nothing after an error, so each group can run its commands as a block of their own. */
  #addBlock({ watched, commands }: MultiBlock, groups: GroupMap): boolean {
    const order = commands.map((args) => {
      const command = commandIn(findCommand(args[0]!)!, args);
      return usesNamedKeys(command) ? groups.groupOfKeys(keysIn(command, args)) : SEVERAL_GROUPS;
    });
    if (watched.length > 0 || order.length === 0 || order.includes(SEVERAL_GROUPS)) return false;
    const used = [...new Set(order)];
    const join: Join = (replies) => {
      const items = replies.map((reply) => itemsOfReply(reply)!.values());
      return arrayOf(order.map((group) => items[used.indexOf(group)]!.next().value!));
    };
    if (used.length > 1) this.#joins.push({ start: this.steps.length, length: used.length, join });
    for (const group of used)
      this.#push({ watched, commands: commands.filter((_, at) => order[at] === group) }, group);
    return true;
  }

  #push(step: Step, group: number): void {
    this.steps.push(step);
    this.groups.push(group);
  }
}

/** Whether a command other than EXEC can join a bundle, as far as its queue can tell. */
export function isSeparable({ command, key, bytes, group, mayBlock, mayPublish }: PendingCommand): boolean {
  if (key === undefined || bytes > STEP_BYTES_MAX || mayBlock || mayPublish) return false;
  return usesNamedKeys(command) && (group !== SEVERAL_GROUPS || JOINS.has(command.name));
}

/** The key of IMPORTMARK only names a shard. */
function usesNamedKeys({ name, isScript, row }: Command): boolean {
  return !isScript && row.hasUnnamedKeys !== true && name !== "importmark";
}

function arrayOf(items: readonly Uint8Array[]): Uint8Array {
  return concatBytes([utf8(`*${items.length}\r\n`), ...items]);
}
