/** The definitions of search indexes, as the system group stores them, and what a node reports about them. */
import {
  keyspaceIdSchema,
  list,
  number,
  oneOf,
  optional,
  type RecordOf,
  record,
  text,
  whole,
} from "../schema.ts";

/** The most indexes and aliases of a cluster together. */
export const INDEXES_MAX = 1000;
/** The error for a change of an index whose id is no longer known. */
export const UNKNOWN_INDEX = "Unknown Index name";
export const INDEX_PREFIXES_MAX = 1024;
/** The most bytes of all definitions together. */
export const DEFINITIONS_BYTES_MAX = 4 * 1024 * 1024;

/**
 * In `args`, this precedes the fields that one FT.ALTER has added. No client can send it, because it is no
 * byte.
 */
export const ADDED_FIELDS = "\u0100";

/** In `name`, `aliases` and `args`, each character stands for one byte. */
export interface SearchIndex extends RecordOf<typeof searchIndex> {}
const searchIndex = {
  /** Never used again, so it also identifies the definition. */
  id: text,
  /** Missing for the default keyspace. */
  keyspace: optional(keyspaceIdSchema),
  name: text,
  aliases: optional(list(text)),
  /** The arguments of FT.CREATE after the name. */
  args: list(text),
  /**
   * The system group sets it from feature level 9 on, because nodes of 0.9.0 read it. The parser ignores it.
   */
  grammar: optional(whole(2, 2)),
};
export const indexesSchema = list(record<SearchIndex>(searchIndex));

export interface IndexChange extends RecordOf<typeof indexChange> {}
const indexChange = {
  /**
   * Identifies the change, so that it is applied once however often it is sent. It is the id of a new index.
   */
  token: text,
  /**
   * `flush` drops all indexes of the keyspace. `alter` replaces the arguments, and gives the index a new id.
   * The actions on aliases have the alias in `args`.
   */
  action: oneOf("create", "drop", "flush", "alter", "addAlias", "moveAlias", "deleteAlias"),
  keyspace: optional(keyspaceIdSchema),
  /** The name of a new index, or the id of an existing one. */
  index: text,
  args: list(text),
};
export const indexChangeSchema = record<IndexChange>(indexChange);

/** The search indexes on one node. Each of the node's replicas has a part of each index. */
export interface SearchStatus extends RecordOf<typeof searchStatus> {}
const searchStatus = {
  indexes: number,
  bytes: number,
  bytesMax: number,
  /** The number of parts that are being built. */
  building: number,
  /** An estimate of the memory that the parts which do not fit would need in addition. */
  missingBytes: number,
};
export const searchStatusSchema = record<SearchStatus>(searchStatus);
