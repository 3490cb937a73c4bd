/**
 * The requests that the coordinator sends to the leaders of the groups that take part in a batch. `README.md`
 * describes the bytes.
 */

import type { ShardId } from "../ids.ts";
import { KEY_TYPES } from "../key-types.ts";
import { BATCH_ID, type BatchId, ITEMS_MAX, SHARD_LIST } from "../log/batch-commands.ts";
import {
  BOOL,
  BYTES,
  choice,
  KEY,
  KEYSPACE,
  listOf,
  NODE,
  orNil,
  SHARD,
  TEXT,
  tupleOf,
  UINT,
  unionOf,
  type ValueOf,
} from "./body-items.ts";
import { SENT_PIECE } from "./bundles.ts";
import { type AdminKind, adminRequest, arrayBody, type RequestOf } from "./declare-request.ts";
import type { RequestContext } from "./request-context.ts";

const PLACE = { shard: SHARD, keyspace: orNil(KEYSPACE) };
const TOKENS = listOf(TEXT, ITEMS_MAX, "tokens");
/** For each token, whether it is valid. */
const UNCHANGED = listOf(BOOL, ITEMS_MAX, "tokens");

/** Something that a batch needs from a shard. */
export type Need = ValueOf<typeof NEED>;
const NEED = unionOf("the need", {
  /** Locks a key, returns its entry, and checks tokens of WATCH. */
  key: { ...PLACE, key: KEY, tokens: TOKENS },
  /** Locks all keys of the keyspace in the shard. */
  shard: PLACE,
  /** A page of a collection whose key is locked, and has this hash. */
  page: { ...PLACE, lockHash: UINT, id: UINT, page: UINT },
  /** Up to `limit` keys from `start` on that are alive at the log time `nowMs`. The shard must be locked. */
  scan: { ...PLACE, start: KEY, limit: UINT, keysOnly: BOOL, nowMs: UINT },
  /** Like `key`, but without the value of a string or document, and without the pages of a collection. */
  head: { ...PLACE, key: KEY, tokens: TOKENS },
});

export type KeyNeed = Extract<Need, { kind: "key" | "head" }>;

export function isKeyNeed(need: Need): need is KeyNeed {
  return need.kind === "key" || need.kind === "head";
}

/**
 * What a shard returns for a `Need` of the same kind. The result of a `head` is a `key` unless the key holds
 * a string or a document.
 */
export type Found = ValueOf<typeof FOUND>;
export const FOUND = unionOf("the result", {
  key: {
    /** It may have expired. */
    entry: orNil(tupleOf({ value: BYTES, expiresAt: UINT, revision: UINT, isCollection: BOOL })),
    unchanged: UNCHANGED,
    /** Pages of the key's collection that commands are likely to need, each after its parent. */
    pages: listOf(tupleOf({ page: UINT, value: BYTES }), ITEMS_MAX, "pages"),
  },
  shard: {},
  page: { value: BYTES },
  scan: {
    entries: listOf(
      tupleOf({ key: KEY, value: BYTES, type: choice("the type", KEY_TYPES) }),
      ITEMS_MAX,
      "keys",
    ),
    more: BOOL,
  },
  head: { expiresAt: UINT, revision: UINT, unchanged: UNCHANGED },
  /**
   * Precedes the result for a key of a keyspace with a size limit: how many bytes a batch may add in its
   * group. 0: it is full; 1: see `NO_ROOM_YET`.
   */
  room: { bytes: UINT },
  /**
   * Takes the place of `room` if the group is full, but steps that free more elsewhere may still add `bytes`
   * to it.
   */
  overdraft: { bytes: UINT },
  /** Like `head`, for a JSON document. */
  documentHead: { expiresAt: UINT, revision: UINT, unchanged: UNCHANGED },
});
export type Room = Extract<Found, { kind: "room" | "overdraft" }>;

/**
 * Locks keys for a batch, and reads them. The response is a value: the group's log time, and then a `Found`
 * for each of the first needs. That is null if the shard belongs to another group or refuses the batch.
 */
export interface LockKeys extends RequestContext {
  readonly kind: "lockKeys";
  readonly shard: ShardId;
  readonly id: BatchId;
  readonly needs: readonly Need[];
}
// Inferred types would repeat the whole union of needs in the package's declarations, many times over.
const lockKeys: AdminKind<LockKeys, 93, "participant"> = adminRequest({
  type: 93,
  needsShards: true,
  target: "participant",
  body: arrayBody("lockKeys", { shard: SHARD, id: BATCH_ID, needs: listOf(NEED, ITEMS_MAX, "needs") }),
  describe: ({ shard }) => `lock of keys in the group of shard ${shard}`,
});

/**
 * Like `lockKeys`, but a linearizable read that takes no locks. In the response, the group's revision follows
 * its log time.
 */
export interface ReadKeys extends Pick<LockKeys, "shard" | "needs">, RequestContext {
  readonly kind: "readKeys";
}
const readKeys: Omit<AdminKind<ReadKeys, 95, "participant">, "access"> & { readonly access: "read" } = {
  ...adminRequest({
    type: 95,
    needsShards: true,
    target: "participant",
    body: arrayBody("readKeys", { shard: SHARD, needs: listOf(NEED, ITEMS_MAX, "needs") }),
    describe: ({ shard }) => `read of keys in the group of shard ${shard}`,
  }),
  access: "read",
};

/**
 * Locks the keys that the pieces of a batch name, and runs the pieces without changing any key. The response
 * is a value: see `PiecesRun`.
 */
export interface LockAndRun extends RequestOf<typeof lockAndRun>, RequestContext {}
const lockAndRun = adminRequest({
  type: 107,
  needsShards: true,
  target: "participant",
  body: arrayBody("lockAndRun", {
    /** The group runs nothing unless it has exactly the shards from `shard` to before `end`. */
    shard: SHARD,
    end: UINT,
    id: BATCH_ID,
    /** The log time and the wall-clock time of the batch. */
    nowMs: UINT,
    wallMs: UINT,
    /** That of the coordinator's group, from which the ids of new collections are counted. */
    revision: UINT,
    seed: UINT,
    /** The limit on the mutations and replies of all pieces. */
    bytesMax: UINT,
    pieces: listOf(SENT_PIECE, ITEMS_MAX, "pieces"),
  }),
  describe: ({ shard }) => `run of commands in the group of shard ${shard}`,
});

/**
 * What the blocking command of a batch has done about one key: it ends the client's earlier wait, and may
 * begin another.
 */
export interface KeyWait extends ValueOf<typeof KEY_WAIT> {}
const KEY_WAIT = tupleOf({
  ...PLACE,
  key: KEY,
  user: orNil(TEXT),
  ticket: tupleOf({ node: NODE, client: UINT, order: UINT }),
  /** `queue`: that of a command which takes what it finds. */
  wait: orNil(tupleOf({ timeoutMs: UINT, queue: orNil(BYTES) })),
});

/**
 * Applies the mutations of a batch in `shards`, and releases their locks. The response is a value that lists
 * the shards of this group.
 */
export interface FinishBatch extends RequestOf<typeof finishBatch>, RequestContext {}
const finishBatch = adminRequest({
  type: 94,
  needsShards: true,
  target: "participant",
  body: arrayBody("finishBatch", {
    shard: SHARD,
    id: BATCH_ID,
    shards: SHARD_LIST,
    /** The log time of the commit; 0: the batch was aborted. */
    commitMs: UINT,
    /** Unused. Send `true`. */
    isStrict: BOOL,
    /** See `encodeMutations`. */
    mutations: BYTES,
    waits: listOf(KEY_WAIT, ITEMS_MAX, "waits"),
  }),
  describe: ({ shard }) => `end of a transaction in the group of shard ${shard}`,
});

export type ParticipantRequest = LockKeys | LockAndRun | FinishBatch | ReadKeys;

export const PARTICIPANT_REQUESTS = { lockKeys, lockAndRun, finishBatch, readKeys };

/** The room of a group in which steps that could add data must wait for an eviction. */
export const NO_ROOM_YET = 1;
