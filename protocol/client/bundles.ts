/**
 * A bundle holds the steps of many connections of one node, divided into one piece for each group. The groups
 * run the pieces, and the coordinator only orders and commits them
 * (`docs/internals/decisions/transactions.md#bundles`). `README.md` describes the bytes.
 */
import { SHARDS_MAX } from "../limits.ts";
import { ITEMS_MAX } from "../log/batch-commands.ts";
import {
  BOOL,
  BYTES,
  KEYSPACE,
  listOf,
  orNil,
  TEXT,
  tupleOf,
  UINT,
  unionOf,
  type ValueOf,
} from "./body-items.ts";

/** The value in the coordinator's response. Both lists have an item for each piece. */
export type BundleResult = ValueOf<typeof BUNDLE_RESULT>;
export const BUNDLE_RESULT = unionOf("the result of a bundle", {
  /** Each is an encoded `CallResult`. */
  executed: { results: listOf(BYTES, SHARDS_MAX, "results") },
  /** No step has had any effect. A cut is the index of a step that its group could not run. */
  returned: { cuts: listOf(orNil(UINT), SHARDS_MAX, "cuts") },
});

/** A piece as its group gets it, with the context of its bundle. */
export interface SentPiece extends ValueOf<typeof SENT_PIECE> {}
export const SENT_PIECE = tupleOf({
  keyspace: orNil(KEYSPACE),
  user: orNil(TEXT),
  isResp3: BOOL,
  isNoTouch: BOOL,
  commands: BYTES,
});

export type PieceResult = ValueOf<typeof PIECE_RESULT>;
const PIECE_RESULT = unionOf("the result of a piece", { executed: { result: BYTES }, cut: { step: UINT } });

/** The value in a group's response to `lockAndRun`, unless the group declines and sends only its log time. */
export interface PiecesRun extends ValueOf<typeof PIECES_RUN> {}
export const PIECES_RUN = tupleOf({
  /** The log time of the locks. */
  logMs: UINT,
  /** From this time on, a key or field that was alive for the pieces may have expired. */
  expiryMs: orNil(UINT),
  /** The last revision that the pieces have used, without `BATCH_REVISIONS`. */
  revision: UINT,
  /** See `encodeMutations`. They must not be used if any piece was cut. */
  mutations: BYTES,
  results: listOf(PIECE_RESULT, ITEMS_MAX, "results"),
});
