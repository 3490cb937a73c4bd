/**
 * MGET, EXISTS and TOUCH across groups, without locks and without the coordinator.
 *
 * The client's node reads the keys of each group, and after all responses asks the leaders whether they have
 * changed. If none has, all keys had their values at the moment between the two rounds. The second round
 * waits for locks, so it cannot miss a transaction that was committed before that moment, and that some group
 * has yet to apply. The first round need not be current, so it uses this node's replicas.
 */
import { decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import {
  decodeVersionedRead,
  type VersionedRead,
  versionedRead,
} from "../../../redis/commands/versioned-reads.ts";
import { errorText } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";
import { type GroupKeys, keysByGroup, queryGroups } from "./group-queries.ts";
import type { PendingCommand } from "./pending-command.ts";

/** A string is the error to reply with. `undefined`: the coordinator may do better. */
type Result = VersionedRead | string | undefined;

/** A round that finds changes returns the new values, and the next round checks those. */
const ROUNDS_MAX = 4;

export class DoubleRead {
  readonly #context: CommandContext;
  readonly #pending: PendingCommand;
  readonly #fallBack: () => void;
  readonly #parts: readonly GroupKeys[];
  /** Of the previous round, for each part. */
  #reads: readonly VersionedRead[] = [];
  #reservedBytes = 0;

  /**
   * Replies to the command, or calls `fallBack` if the keys keep changing, a group has split or the values
   * are too large.
   */
  constructor(context: CommandContext, pending: PendingCommand, fallBack: () => void) {
    this.#context = context;
    this.#pending = pending;
    this.#fallBack = fallBack;
    this.#parts = keysByGroup(context.server.cluster.groupsOf(context.database), pending.keys!);
    this.#read(1);
  }

  #read(round: number): void {
    const known = this.#reads;
    const query = {
      consistency: round === 1 ? "stale" : "linearizable",
      stepOf: (keys: readonly Uint8Array[], part: number) =>
        versionedRead(this.#pending.command.name, keys, known[part]),
      parse: (response: ClientResponse, part: number) =>
        this.#collect(parse(response, known[part]), known[part]),
    } as const;
    queryGroups(this.#context, this.#parts, query, (results) => {
      if (results.every((result, part) => result !== undefined && result === known[part])) this.#reply();
      else if (round < ROUNDS_MAX && results.every((result) => typeof result === "object")) {
        this.#reads = results;
        this.#read(round + 1);
      } else this.#giveUp(results.find((result) => typeof result === "string"));
    });
  }

  /** Counts the values toward the connection's limit. */
  #collect(result: Result, known: VersionedRead | undefined): Result {
    if (typeof result !== "object" || result === known) return result;
    const bytes = bytesOf(result) - bytesOf(known);
    this.#reservedBytes += bytes;
    return this.#context.reserve(bytes) || bytes <= 0 ? result : this.#context.tooManyBytes;
  }

  #reply(): void {
    const { command, keys, position } = this.#pending;
    const context = this.#context;
    if (command.name !== "mget") {
      context.begin(position).integer(this.#reads.reduce((sum, { existing }) => sum + existing, 0));
      context.end(position);
      return;
    }
    const values = new Array<Uint8Array | undefined>(keys!.length);
    for (const [part, { indexes }] of this.#parts.entries())
      for (const [at, value] of this.#reads[part]!.values.entries()) values[indexes[at]!] = value;
    for (const value of values) context.server.times.lookedUp(value !== undefined);
    context.list(position, values, this.#reservedBytes);
  }

  #giveUp(error: string | undefined): void {
    this.#context.reserve(-this.#reservedBytes);
    if (error === undefined) this.#fallBack();
    else this.#context.error(this.#pending.position, error);
  }
}

function parse(response: ClientResponse, known: VersionedRead | undefined): Result {
  if (response.kind === "value" && response.value !== undefined)
    return decodeVersionedRead(decodeResult(response.value).replies[0]!, known);
  const mayFallBack =
    response.kind === "error" && (response.error === "CROSS_SHARD" || response.error === "TOO_LARGE");
  return mayFallBack ? undefined : errorText(response);
}

function bytesOf(read: VersionedRead | undefined): number {
  return read?.values.reduce((sum, value) => sum + (value?.length ?? 0), 0) ?? 0;
}
