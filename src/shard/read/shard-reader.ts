import type { CallRunner } from "../../../protocol/call-runner.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import type { Change } from "../../../protocol/log-command.ts";
import type {
  ClientRequest,
  ClientResponse,
  Explain,
  KeyValue,
  Query,
  ReadRequest,
  Scan,
  Ttl,
} from "../../../protocol/messages.ts";
import { isRead } from "../../../protocol/request-kinds.ts";
import { unreachable } from "../../lib/assert.ts";
import { compareBytes, concatBytes, nameOfBytes } from "../../lib/bytes.ts";
import type { Engine } from "../../storage/engine.ts";
import { refusalOf, type ShardPlaces } from "../shard-places.ts";
import type { EngineKeys } from "../state/engine-keys.ts";
import { deadlineIn } from "../state/expiry.ts";
import type { KeyMarks } from "../state/watched-keys.ts";
import { deadlineOnWall } from "../write/entry-clock.ts";
import { readScanPage } from "./scan-page.ts";
import type { ScanSnapshots } from "./scan-snapshots.ts";

/** What `ttl` replies for a key without a deadline, and for a missing key, as in Redis. */
const NO_DEADLINE = -1n;
const NO_KEY = -2n;
const NOTHING = new Uint8Array(0);

/** The times by which a read judges deadlines. */
export interface ReadTime {
  /** Keys with a deadline at or before this log time have expired. */
  logMs: number;
  /** The time that a new entry would get, which is the log time or later. */
  clockMs: number;
  /** What the wall clock says at `clockMs`. It is earlier while the log is ahead of it. */
  wallMs: number;
  /** Whether `ShardReader.read` must refuse to answer with a key that has expired by the clock but not by the log. */
  heedsClock: boolean;
}

/** What queries need: it is the same as for calls. */
export interface QueryParts {
  readonly runner: CallRunner;
  readonly places: ShardPlaces;
  readonly marks: KeyMarks;
}

/** Answers reads from one shard's data in the engine. */
export class ShardReader {
  readonly #engine: Engine;
  readonly #shard: ShardId;
  readonly #keys: EngineKeys;
  readonly #snapshots: Pick<ScanSnapshots, "open">;
  readonly #queries: QueryParts | undefined;

  constructor(
    shard: ShardId,
    engine: Engine,
    keys: EngineKeys,
    snapshots: Pick<ScanSnapshots, "open">,
    queries?: QueryParts,
  ) {
    this.#queries = queries;
    this.#engine = engine;
    this.#shard = shard;
    this.#keys = keys;
    this.#snapshots = snapshots;
  }

  /**
   * Answers a request. The bytes of the answer may be borrowed from the engine. Returns `undefined` only if
   * `time.heedsClock` is set and the answer would include a key that has expired by the clock but not by the log: an
   * entry must move the log time first. `deletedKeysMax`: see `readScanPage`.
   */
  read(
    request: ReadRequest,
    ageMs: number,
    time: Readonly<ReadTime>,
    deletedKeysMax = Number.POSITIVE_INFINITY,
  ): ClientResponse | undefined {
    switch (request.kind) {
      case "get": {
        const key = this.#keys.of(this.#shard, request.keyspace, request.key);
        const value = this.#get(key, time);
        return value === undefined && this.#isOverdue(key, time)
          ? undefined
          : { kind: "value", value, ageMs };
      }
      case "exists": {
        const key = this.#keys.of(this.#shard, request.keyspace, request.key);
        const value = this.#get(key, time) !== undefined;
        return !value && this.#isOverdue(key, time) ? undefined : { kind: "boolean", value };
      }
      case "ttl":
        return this.#ttl(request, time);
      case "scan":
        return this.#scan(request, time, deletedKeysMax);
      case "explain":
        return this.#explain(request, time);
      case "openSnapshot":
        // The log time must be the clock's, so that the snapshot holds no expired keys.
        if (time.heedsClock) return undefined;
        return this.#snapshots.open(this.#shard, request.keyspace, request.leaseMs, time.logMs);
      case "query":
        return this.#query(request, ageMs, time);
      default:
        return unreachable(request, "a read");
    }
  }

  #query(query: Query, ageMs: number, time: Readonly<ReadTime>): ClientResponse | undefined {
    const { runner, places, marks } = this.#queries!;
    let isLate = false;
    const reply = runner.run(query, {
      execute: (request) => {
        const refusal = refusalOf(request, query.keyspace, places);
        if (refusal !== undefined) return refusal;
        const read = { ...request, keyspace: query.keyspace } as ClientRequest;
        if (!isRead(read)) return errorResponse("BAD_REQUEST", "a query can't write");
        const response = this.read(read, ageMs, time);
        if (response === undefined) isLate = true;
        return response ?? errorResponse("UNAVAILABLE", "the log time must move first");
      },
      markOf: (key) => {
        const exists = this.#get(this.#keys.of(this.#shard, query.keyspace, key), time) !== undefined;
        return marks.markOf(this.#keys.of(this.#shard, query.keyspace, key), exists);
      },
      isUnchanged: (key, mark) => {
        const exists = this.#get(this.#keys.of(this.#shard, query.keyspace, key), time) !== undefined;
        return marks.isUnchanged(this.#keys.of(this.#shard, query.keyspace, key), exists, mark);
      },
    });
    if (isLate) return undefined;
    return reply instanceof Uint8Array ? { kind: "value", value: reply, ageMs } : reply;
  }

  /**
   * Scans the keys as they will be after `changes`, which are sorted and in the range of the scan. `isCleared`: before them all keys of
   * the keyspace are deleted.
   */
  scanDraft(request: Scan, nowMs: number, isCleared: boolean, changes: readonly Change[]): ClientResponse {
    const [gte, lt] = this.#keys.keyspaceSpan(this.#shard, request.keyspace);
    let { start } = request;
    for (;;) {
      const page = isCleared
        ? ({ kind: "entries", entries: [], more: false } as const)
        : readScanPage(this.#engine, gte, lt, { ...request, start }, { now: nowMs }, () => false)!;
      if (page.kind !== "entries") return page;
      const last = page.more ? page.entries.at(-1)!.key : undefined;
      const merged = withChanges(page.entries, changes, start, last, request.keysOnly);
      const isWhole = merged.length <= request.limit;
      if (merged.length > 0 || last === undefined) {
        return { kind: "entries", entries: merged.slice(0, request.limit), more: page.more || !isWhole };
      }
      // All keys of this page will be deleted.
      start = concatBytes([last, ZERO]);
    }
  }

  /** The value by the log time, or by the clock if that counts. */
  #get(key: Uint8Array, time: Readonly<ReadTime>): Uint8Array | undefined {
    return this.#engine.getSync(key, undefined, time.heedsClock ? time.clockMs : time.logMs);
  }

  /** Whether a key that was not found has expired by the clock only. */
  #isOverdue(key: Uint8Array, time: Readonly<ReadTime>): boolean {
    return time.heedsClock && this.#engine.getSync(key, undefined, time.logMs) !== undefined;
  }

  #ttl(request: Ttl, time: Readonly<ReadTime>): ClientResponse | undefined {
    const deadline = deadlineIn(
      this.#engine,
      this.#keys.of(this.#shard, request.keyspace, request.key),
      time.logMs,
    );
    if (deadline === undefined) return { kind: "integer", value: NO_KEY };
    if (deadline === 0) return { kind: "integer", value: NO_DEADLINE };
    if (isPast(deadline, time)) return undefined;
    const atMs = deadlineOnWall(deadline, time.clockMs, time.wallMs);
    return { kind: "integer", value: BigInt(request.form === "at" ? atMs : Math.max(0, atMs - time.wallMs)) };
  }

  #explain({ key, keyspace }: Explain, time: Readonly<ReadTime>): ClientResponse {
    const at = this.#keys.of(this.#shard, keyspace, key);
    const { steps, valueBytes, expiresAt } = this.#engine.trace(at, time.logMs);
    return {
      kind: "explanation",
      explanation: {
        steps: steps.map(({ place, level, table, verdict }) => ({
          place,
          verdict,
          level: level ?? null,
          table: table ?? null,
        })),
        valueBytes: valueBytes ?? null,
        expiresAtMs: expiresAt === 0 ? null : deadlineOnWall(expiresAt, time.clockMs, time.wallMs),
      },
    };
  }

  #scan(request: Scan, time: Readonly<ReadTime>, deletedKeysMax: number): ClientResponse | undefined {
    const [gte, lt] = this.#keys.keyspaceSpan(this.#shard, request.keyspace);
    return readScanPage(this.#engine, gte, lt, request, { now: time.logMs, deletedKeysMax }, (deadline) =>
      isPast(deadline, time),
    );
  }
}

const ZERO = Uint8Array.of(0);

/** `entries` after the changes to keys from `start` to `last`; without `last`, to the end. */
function withChanges(
  entries: readonly KeyValue[],
  changes: readonly Change[],
  start: Uint8Array,
  last: Uint8Array | undefined,
  keysOnly: boolean,
): KeyValue[] {
  const here = changes.filter(
    ({ key }) => compareBytes(key, start) >= 0 && (last === undefined || compareBytes(key, last) <= 0),
  );
  if (here.length === 0) return [...entries];
  const changed = new Set(here.map(({ key }) => nameOfBytes(key)));
  const merged = entries.filter(({ key }) => !changed.has(nameOfBytes(key)));
  for (const { key, value } of here) {
    if (value !== undefined) merged.push({ key, value: keysOnly ? NOTHING : value });
  }
  return merged.sort((a, b) => compareBytes(a.key, b.key));
}

/** Whether a deadline that the log time has not reached has passed by the clock, if that counts. */
function isPast(deadline: number, { heedsClock, clockMs }: Readonly<ReadTime>): boolean {
  return heedsClock && deadline !== 0 && deadline <= clockMs;
}
