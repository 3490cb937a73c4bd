/** The logical records that pass from a source to the importer, and from the exporter to an output format. */
import type { KeyspaceOptions } from "../client/options.ts";
import type { RdbValue } from "../redis/rdb/value.ts";

export type Item = KeyItem | KeyspaceItem | LibraryItem | IndexItem | RefusedItem;

export interface KeyItem {
  readonly kind: "key";
  /**
   * `default` for database 0, `1` to `15` for the others, or a name. `undefined`: the keyspace that the user
   * chose.
   */
  readonly keyspace: string | undefined;
  readonly key: Uint8Array;
  readonly value: Value;
  /** Milliseconds since the Unix epoch; `undefined`: never. */
  readonly expiresAtMs: number | undefined;
  /**
   * Set if the source gave a time to live instead. `approximate`: a server has just reported it. `fromNow`:
   * it is in a file, and counts from the import.
   */
  readonly deadlineKind?: "approximate" | "fromNow" | undefined;
  /** In a leaderless keyspace, the older values that are concurrent with `value`. */
  readonly siblings?: readonly Uint8Array[] | undefined;
  /** What the key counts toward a size limit, if it comes from a backup. */
  readonly storedBytes?: number | undefined;
  /** The position in a text file, for messages. */
  readonly line?: number | undefined;
}

/** Precedes the keys of a keyspace. A source may omit it for the default keyspace and for databases. */
export interface KeyspaceItem {
  readonly kind: "keyspace";
  readonly name: string;
  readonly options: KeyspaceOptions;
}

/** A function library, as FUNCTION LOAD takes it. */
export interface LibraryItem {
  readonly kind: "library";
  readonly code: Uint8Array;
}

/**
 * The definition of a search index. In its name, arguments and aliases, each character stands for one byte.
 */
export interface IndexItem {
  readonly kind: "index";
  /** As in `KeyItem`. */
  readonly keyspace: string | undefined;
  readonly name: string;
  /** The arguments of FT.CREATE after the name. */
  readonly args: readonly string[];
  /** The arguments after `SCHEMA ADD` of each FT.ALTER that completes the index. */
  readonly added: readonly (readonly string[])[];
  readonly aliases: readonly string[];
}

/** Something that cannot be carried over. The job adds it to its omissions, unless the key is excluded. */
export interface RefusedItem {
  readonly kind: "refused";
  readonly keyspace?: string | undefined;
  readonly key?: Uint8Array | undefined;
  /** The type of the key as TYPE names it, if it is known. */
  readonly type?: string | undefined;
  readonly line?: number | undefined;
  /** Default: `skipped`. */
  readonly omission?: OmissionKind | undefined;
  readonly reason: string;
}

export type OmissionKind =
  /** A key, a record, a library or a part of one is missing from the copy. */
  | "skipped"
  /** Something has arrived, but differs or may differ from the source. */
  | "altered"
  /** The target has kept its own version of a key or a library, which differs from the source's. */
  | "existing"
  /** A search index or an alias is missing from the copy. */
  | "indexes"
  /** The target cannot hold a keyspace. */
  | "keyspaces"
  /** The copy may not show one moment of the source, or not the wanted moment. */
  | "inconsistent"
  /** The job could not find out whether something is complete. */
  | "unchecked";

/** What an omission concerns. If it is empty, the reason names the subject. */
export interface Subject {
  readonly keyspace?: string | undefined;
  readonly key?: Uint8Array | undefined;
  /** The position in a text file. */
  readonly line?: number | undefined;
  /** The reason names the part of the keyspace that is affected, such as an index. */
  readonly isPart?: boolean | undefined;
}

/**
 * Elements may be produced on demand. The consumer reads a value at most once, before it takes the next item,
 * and may stop early or keep the bytes. If reading throws `Refusal` or `RdbError`, only this key is left out.
 */
export type Value = RdbValue | Payload | Parts;

/** A result of DUMP, with its footer. */
export interface Payload {
  readonly type: "payload";
  readonly payload: Uint8Array;
}

/**
 * A collection in one or more parts of the same type. Only the last part of a stream is asked for its
 * `state`. During an export, each iteration of the parts reads the collection from the cluster again.
 */
export interface Parts {
  readonly type: "parts";
  readonly parts: AsyncIterable<Collection>;
}

export type Collection = Exclude<RdbValue, { type: "string" }>;

/** One key cannot be carried over. The message is the reason. */
export class Refusal extends Error {
  override readonly name = "Refusal";
}
