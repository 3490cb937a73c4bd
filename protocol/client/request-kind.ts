/** A row of the request tables that `request-kinds.ts` combines. */

import type { ByteWriter, CborReader } from "../cbor.ts";
import type { SessionStamp } from "./data-messages.ts";

export interface RequestKind<Request> {
  /** Its frame type, and in a shard's log its first byte. A number is never given a second meaning. */
  readonly type: number;
  /** `write`: goes through a shard's log, so its outcome is unknown when no answer comes. */
  readonly access: "write" | "read" | "admin";
  /**
   * What serves it: the shard of its `key`, of the keys of a `batch`, or the `shard` that it names; for a
   * `scan`, one shard or all; the leader of its `shard` as a `participant` of a transaction; the change
   * `feed`; the `node` that received it; or the cluster's `keyspaces`, `administration` or `backup` service.
   */
  readonly target:
    | "key"
    | "batch"
    | "shard"
    | "scan"
    | "participant"
    | "feed"
    | "node"
    | "keyspaces"
    | "administration"
    | "backup";
  /** Whether a client may send it again when no answer came: always, or only with the same session stamp. */
  readonly retry: Request extends { readonly stamp: SessionStamp } ? "withSession" : "always";
  /**
   * Whether an administrative request changes the cluster. Like that of a write, its outcome is unknown when
   * no answer comes.
   */
  changesCluster?(request: Request): boolean;
  /** `false`: a node serves it before it knows of any shards. */
  readonly needsShards: boolean;
  /**
   * The fields that hold bytes: they are what a waiting request keeps in memory. A batch has them in its
   * entries.
   */
  readonly byteFields: ByteFields<Request>;
  /**
   * Writes the body. Throws `ProtocolError` (TOO_LARGE, BAD_REQUEST) if the request is outside of the limits.
   */
  encode(writer: ByteWriter, request: Request): void;
  /**
   * Reads the body. Byte strings may be views of the reader's buffer. Throws `ProtocolError` (TOO_LARGE,
   * BAD_REQUEST).
   */
  decode(reader: CborReader): Request;
  /** The request in a few words, for error messages. Default: its kind, and its key if it has one. */
  describe?(request: Request): string;
}

/** For each kind of request, exactly the names of its fields that are a byte string. */
type ByteFields<Request> = Request extends unknown
  ? { readonly [Field in keyof Request as Uint8Array extends Request[Field] ? Field : never]-?: true }
  : never;
