/**
 * MGET, EXISTS and TOUCH across groups, without locks and without the coordinator.
 *
 * The client's node reads the keys of each group, and after all responses asks the leaders whether they have
 * changed. If none has, all keys had their values at the moment between the two rounds. The second round
 * waits for locks, so it cannot miss a transaction that was committed before that moment, and that some group
 * has yet to apply. The first round need not be current, so it uses this node's replicas.
 *
 * Neighboring GETs and MGETs of a pipeline share one double read, and so take effect at the same moment.
 * The double reads of different connections share their queries (`shared-reads.ts`).
 */
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { outcomeOf } from "../../../net/outcome.ts";
import { needsCoordinator } from "../../../net/retry-policy.ts";
import type { VersionedRead } from "../../../redis/commands/versioned-reads.ts";
import { errorText } from "../../../redis/errors.ts";
import type { Client } from "./client.ts";
import { type GroupKeys, keysByGroup } from "./group-queries.ts";
import type { PendingCommand } from "./pending-command.ts";
import { scopeOf } from "./requests.ts";

/** A string is the error to reply with. `undefined`: the coordinator may do better. */
type Result = VersionedRead | string | undefined;

/** A round that finds changes returns the new values, and the next round checks those. */
const ROUNDS_MAX = 4;

export class DoubleRead {
  readonly #context: Client;
  readonly #commands: readonly PendingCommand[];
  /** The command whose step reads the keys. */
  readonly #name: string;
  readonly #fallBack: () => void;
  readonly #parts: readonly GroupKeys[];
  readonly #scope: string;
  /** Of the previous round, for each part. */
  #reads: readonly VersionedRead[] = [];
  #reservedBytes = 0;

  /**
   * Replies to the commands, or calls `fallBack` if the keys keep changing, a group has split, the values are
   * too large, or a GET may have met a collection.
   */
  constructor(context: Client, commands: readonly PendingCommand[], fallBack: () => void) {
    this.#context = context;
    this.#commands = commands;
    this.#name = commands.length > 1 ? "mget" : commands[0]!.command.name;
    this.#fallBack = fallBack;
    const keys = commands.flatMap(({ key, keys }) => keys ?? [key!]);
    const groups = context.server.cluster.groupsOf(context.database);
    this.#parts = keysByGroup(groups, keys);
    this.#scope = `${this.#name} ${groups.count} ${scopeOf(context)}`;
    this.#read(1);
  }

  #read(round: number): void {
    const client = this.#context;
    const consistency = round === 1 ? "stale" : "linearizable";
    const kind = { command: this.#name, consistency, name: `${consistency} ${this.#scope}` } as const;
    const results = new Array<Result>(this.#parts.length);
    let left = results.length;
    for (const [part, { group, keys }] of this.#parts.entries()) {
      const known = this.#reads[part];
      const done = (result: VersionedRead | ClientResponse): void => {
        results[part] = "kind" in result ? failureOf(result) : this.#collect(result, known);
        if (--left === 0) client.server.later(() => this.#endRound(round, results));
      };
      client.server.sharedReads.add(kind, group, { client, keys, known, done });
    }
  }

  #endRound(round: number, results: readonly Result[]): void {
    if (results.every((result, part) => result !== undefined && result === this.#reads[part])) this.#reply();
    else if (round < ROUNDS_MAX && results.every((result) => typeof result === "object")) {
      this.#reads = results;
      this.#read(round + 1);
    } else this.#giveUp(results.find((result) => typeof result === "string"));
  }

  /** Counts the values toward the connection's limit. */
  #collect(result: VersionedRead, known: VersionedRead | undefined): Result {
    if (result === known) return result;
    const bytes = bytesOf(result.values) - bytesOf(known?.values ?? []);
    // The coordinator's response can wait for memory.
    if (bytes > 0 && !this.#context.memory.fits(bytes)) return undefined;
    this.#reservedBytes += bytes;
    if (this.#context.reserve(bytes) || bytes <= 0) return result;
    return this.#commands.length > 1 ? undefined : this.#context.tooManyBytes;
  }

  #reply(): void {
    const context = this.#context;
    const existing = this.#reads.reduce((sum, read) => sum + read.existing, 0);
    if (this.#name !== "mget") {
      const { position } = this.#commands[0]!;
      context.begin(position).integer(existing);
      context.end(position);
      return;
    }
    const values: (Uint8Array | undefined)[] = [];
    let strings = 0;
    for (const [part, { indexes }] of this.#parts.entries()) {
      for (const [at, value] of this.#reads[part]!.values.entries()) {
        values[indexes[at]!] = value;
        if (value !== undefined) strings++;
      }
    }
    if (strings < existing && this.#commands.some(({ keys }) => keys === undefined)) {
      this.#giveUp(undefined);
      return;
    }
    for (const value of values) context.server.times.lookedUp(value !== undefined);
    for (const { keys, position } of this.#commands) {
      const own = values.splice(0, keys?.length ?? 1);
      if (keys !== undefined) {
        context.list(position, own, bytesOf(own));
        continue;
      }
      context.reserve(-bytesOf(own));
      if (own[0] === undefined) context.begin(position).nullBulk();
      else context.begin(position).bulk(own[0]);
      context.end(position);
    }
  }

  #giveUp(error: string | undefined): void {
    this.#context.reserve(-this.#reservedBytes);
    if (error === undefined) this.#fallBack();
    else for (const { position } of this.#commands) this.#context.error(position, error);
  }
}

function failureOf(response: ClientResponse): Result {
  return response.kind === "value" || needsCoordinator(outcomeOf(response)) ? undefined : errorText(response);
}

function bytesOf(values: VersionedRead["values"]): number {
  return values.reduce((sum, value) => sum + (value?.length ?? 0), 0);
}
