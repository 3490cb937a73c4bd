/**
 * Executes clients' writes: reads the key from other replicas, gives the change its only timestamp, stores it
 * and replicates it.
 */
import { ERRORS, errorResponse } from "../../protocol/errors.ts";
import type { ShardId } from "../../protocol/ids.ts";
import type {
  Batch,
  ClientResponse,
  ErrorResponse,
  QuorumLevel,
  QuorumSettings,
} from "../../protocol/messages.ts";
import { type Change, type ChangeAt, changeOf, type KeyWrite } from "./changes.ts";
import { decodeRecord, encodeRecord, latestTimestampOf } from "./core/record-format.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import { type Actor, NO_TIMESTAMP, nextActor, type Timestamp } from "./core/version.ts";
import {
  failureOf,
  partlyWritten,
  REPLICAS_UNKNOWN,
  TIMESTAMP_ERRORS,
  UNREADABLE,
  unreachable,
} from "./errors.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { ReadCoordinator } from "./read-coordinator.ts";
import { type QueuedWrite, ReadsBeforeWrites } from "./read-rounds.ts";
import type { WriteCoordinator } from "./write-coordinator.ts";

type Reply = (response: ClientResponse) => void;

interface ClientWrite extends QueuedWrite {
  readonly request: KeyWrite;
  readonly level: QuorumLevel;
  /** Whether the write fails if its read does. */
  readonly requiresRead: boolean;
  readonly reply: Reply;
}

/**
 * How long a write that needs no majority waits for its read. It must get its timestamp within a second
 * (`protocol/client/causal-clock.ts`).
 */
const SHORT_READ_WAIT_MS = 400;

export class KeyWriter {
  readonly #context: LeaderlessContext;
  readonly #actor: Actor;
  readonly #writes: WriteCoordinator;
  readonly #rounds: ReadsBeforeWrites<ClientWrite>;

  constructor(context: LeaderlessContext, actor: Actor, reads: ReadCoordinator, writes: WriteCoordinator) {
    this.#context = context;
    this.#actor = actor;
    this.#writes = writes;
    this.#rounds = new ReadsBeforeWrites(context, reads, (write, hasReadFailed) =>
      this.#proceed(write, hasReadFailed),
    );
  }

  write(shard: ShardId, request: KeyWrite, sets: QuorumSets, settings: QuorumSettings, reply: Reply): void {
    const requestedLevel = request.quorum?.level;
    const level = requestedLevel ?? settings.write;
    const ownBit = sets.bitOf(this.#context.self);
    const needsMajority = sets.overlaps(level) && settings.sloppy !== true;
    const readLevel = needsMajority ? level : readLevelWithoutMajority(request, sets, level, settings);
    this.#rounds.add({
      // The key is a part of the request's frame, and replication outlasts the response.
      place: { shard, keyspace: request.keyspace!, key: request.key.slice() },
      requestedLevel,
      readLevel: sets.isEnough(readLevel, ownBit) ? undefined : readLevel,
      readWaitMs: needsMajority ? Number.POSITIVE_INFINITY : SHORT_READ_WAIT_MS,
      requiresRead: needsMajority || (request.kind === "expire" && !sets.isEnough(settings.read, ownBit)),
      request,
      level,
      reply,
    });
  }

  /** Each key by itself: a leaderless keyspace can't write several keys together or not at all. */
  writeBatch(shard: ShardId, batch: Batch, sets: QuorumSets, settings: QuorumSettings, reply: Reply): void {
    const { entries, keyspace, quorum, stamp } = batch;
    const { store } = this.#context;
    // Another replica can take the batch only while no part of it is written.
    if (
      store.isDamaged &&
      entries.some(({ key }) => store.newest({ shard, keyspace: keyspace!, key }) === null)
    ) {
      reply(UNREADABLE);
      return;
    }
    let left = entries.length;
    let mayHaveWritten = false;
    let failure: ErrorResponse | undefined;
    const collect = (response: ClientResponse) => {
      if (response.kind === "error") failure ??= response;
      mayHaveWritten ||= response.kind !== "error" || ERRORS[response.error].outcome === "unknown";
      left--;
      if (left > 0) return;
      if (failure === undefined) reply({ kind: "boolean", value: true });
      else reply(mayHaveWritten ? partlyWritten(failure) : failure);
    };
    const limit = batch.timestampLimit;
    for (const { key, value } of entries) {
      const put: KeyWrite = { kind: "put", stamp, key, value, condition: "always", keyspace, quorum };
      if (limit !== undefined) put.timestampLimit = limit;
      this.write(shard, put, sets, settings, collect);
    }
  }

  /** Call it at the end of each turn of the event loop, before messages are sent. */
  endTurn(): void {
    this.#rounds.endTurn();
  }

  #proceed(write: ClientWrite, hasReadFailed: boolean): void {
    const { self, setsOf, settingsOf, store } = this.#context;
    const { level, place, readLevel, reply, requiresRead } = write;
    // During the read, the shard may have moved or the keyspace may have been dropped.
    const sets = setsOf(place.shard);
    const settings = settingsOf(place.keyspace);
    if (sets === undefined || sets.bitOf(self) === 0 || settings === undefined) {
      reply(REPLICAS_UNKNOWN);
      return;
    }
    const error = this.#validate(sets, level, settings.sloppy === true);
    const before = store.newest(place);
    if (before === null) reply(UNREADABLE);
    else if (error !== undefined) reply(error);
    else if (hasReadFailed && requiresRead)
      reply(unreachable(sets, readLevel ?? level, "nothing was changed"));
    else this.#apply(write, before, sets, settings);
  }

  #apply(
    { level, place, reply, request }: ClientWrite,
    before: Uint8Array | undefined,
    sets: QuorumSets,
    { conflicts, sloppy }: QuorumSettings,
  ): void {
    const { store } = this.#context;
    const change = this.#changeOf(request, place.shard, conflicts, before);
    if (change.kind !== "change") {
      reply(change);
      return;
    }
    const record = encodeRecord(change.record);
    store.put(place, before, record);
    const { response } = change;
    this.#writes.replicate(
      place,
      record,
      sets,
      { level, syncsFirst: conflicts !== "lww", countsHints: sloppy === true },
      { written: (failure) => reply(failure === undefined ? response : failureOf(failure, sets, level)) },
    );
  }

  #changeOf(
    request: KeyWrite,
    shard: ShardId,
    conflicts: QuorumSettings["conflicts"],
    before: Uint8Array | undefined,
  ): Change | ClientResponse {
    const { clock, failureResponse, nextTimestamp, store } = this.#context;
    try {
      const latest = before === undefined ? NO_TIMESTAMP : latestTimestampOf(before);
      const timestamp = nextTimestamp(latest, request.timestampLimit as Timestamp | undefined);
      if (typeof timestamp === "string") return TIMESTAMP_ERRORS[timestamp];
      // An actor's sum in a counter includes all its increments, so a node that has deleted its data
      // continues as another actor.
      const actor = nextActor(this.#actor, store.deletionsOf(shard));
      const at: ChangeAt = { actor, timestamp, nowMs: clock.wallMs() };
      const isBlind = conflicts === "lww" && request.kind === "put";
      const known = before === undefined || isBlind ? undefined : decodeRecord(before);
      return changeOf(request, conflicts, known, at);
    } catch (error) {
      return failureResponse(error);
    }
  }

  /** Why a write can't succeed now. Found before anything is written, so a retry is safe. */
  #validate(sets: QuorumSets, level: QuorumLevel, countsHints: boolean): ErrorResponse | undefined {
    const { isReachable, self, store } = this.#context;
    const { readOnlyReason } = store;
    if (readOnlyReason !== undefined) return errorResponse("READ_ONLY", readOnlyReason);
    if (!sets.canBeEnough(level, 0)) {
      return errorResponse(
        "BAD_REQUEST",
        `${level} replicas are asked for, and the shard has ${sets.nodes.length}`,
      );
    }
    if (countsHints) return undefined;
    let failed = 0;
    for (const node of sets.nodes) if (node !== self && !isReachable(node)) failed |= sets.bitOf(node);
    return sets.canBeEnough(level, failed) ? undefined : unreachable(sets, level, "nothing was changed");
  }
}

/** How many replicas a sloppy write, or a write to a minority, tries to read first. */
function readLevelWithoutMajority(
  { kind }: KeyWrite,
  sets: QuorumSets,
  level: QuorumLevel,
  settings: QuorumSettings,
): QuorumLevel {
  if (sets.overlaps(level)) return "quorum";
  // These writes affect only what the coordinator has, so it first fetches what the client could read.
  const needsValue = kind === "expire" || (kind === "delete" && settings.conflicts !== "lww");
  return needsValue || sets.overlaps(level, settings.read) ? settings.read : "one";
}
