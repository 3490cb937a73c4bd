/**
 * The log record of feature level 3: what one request did when the leader executed it. Replicas apply a record without knowing its
 * commands, and never refuse it. `docs/formats/raft-log.md` describes the bytes.
 */
import { unreachable } from "../src/lib/assert.ts";
import type { ByteWriter, CborReader } from "./cbor.ts";
import { type KeyspaceId, keyspaceId, type ShardId } from "./ids.ts";
import { KEYSPACE_ID_MAX } from "./limits.ts";
import type { ClientResponse, SessionStamp } from "./messages.ts";
import { decodeKey, decodeShard, decodeStamp, encodeStamp, expectItems } from "./request-fields.ts";
import { decodeResponseBody, encodeResponseBody, RESPONSE_TYPES } from "./response-codec.ts";

export interface Effects {
  readonly kind: "effects";
  /** The revision of the keys that the record writes. A record without mutations takes no new revision. */
  readonly revision: number;
  /** `undefined`: the request has no session. */
  readonly completion: Completion | undefined;
  /** In the order of execution. They take effect together. */
  readonly mutations: readonly Mutation[];
}

/** The response that a session must give to a retry of the request. */
export interface Completion {
  /** The shard of the session. */
  readonly shard: ShardId;
  readonly stamp: SessionStamp;
  readonly response: WriteResponse;
}

export type WriteResponse = Extract<ClientResponse, { kind: "boolean" | "integer" | "value" | "error" }>;

/** See the methods of `Transaction` with the same names. The key of a `splice` or `setDeadline` exists. */
export type Mutation = KeyMutation | (InShard & { readonly kind: "clear" });

export type KeyMutation =
  | (OnKey & {
      readonly kind: "put";
      readonly value: Uint8Array;
      readonly deadline: number;
      readonly isCollection: boolean;
    })
  | Edit
  | (OnKey & { readonly kind: "delete" | "notify" });

/** A mutation whose result depends on the previous value. */
export type Edit =
  | (OnKey & {
      readonly kind: "splice";
      readonly offset: number;
      readonly length: number;
      readonly value: Uint8Array;
    })
  | (OnKey & { readonly kind: "setDeadline"; readonly deadline: number });

interface InShard {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
}

interface OnKey extends InShard {
  readonly key: Uint8Array;
  /** The name of the keyspace event in Redis; empty for none. */
  readonly event: string;
}

/** The index is the number in the log. */
const KINDS: readonly Mutation["kind"][] = ["put", "delete", "splice", "setDeadline", "notify", "clear"];
/** These events are stored as their index plus one. Any other event is stored as 0 and its name. */
const FREQUENT_EVENTS: readonly string[] = ["set", "del", "expire", "incrby", ""];

export function encodeEffects(writer: ByteWriter, { revision, completion, mutations }: Effects): void {
  writer.beginArray();
  writer.uint(revision);
  if (completion === undefined) writer.nil();
  else {
    writer.arrayHeader(6);
    writer.uint(completion.shard);
    encodeStamp(writer, completion.stamp);
    writer.uint(RESPONSE_TYPES[completion.response.kind]);
    encodeResponseBody(writer, completion.response);
  }
  for (const mutation of mutations) encodeMutation(writer, mutation);
  writer.endArray();
}

/** Byte strings may be views of the reader's buffer. Throws `ProtocolError`. */
export function decodeEffects(reader: CborReader): Effects {
  if (reader.arrayHeader() !== -1) reader.refuse("effects in an array of definite length");
  const revision = reader.uint();
  const completion = reader.takeNil() ? undefined : decodeCompletion(reader);
  const mutations: Mutation[] = [];
  while (!reader.atBreak()) mutations.push(decodeMutation(reader));
  return { kind: "effects", revision, completion, mutations };
}

function decodeCompletion(reader: CborReader): Completion {
  expectItems(reader, 6);
  const shard = decodeShard(reader);
  const stamp = decodeStamp(reader);
  const response = decodeResponseBody(reader.uint(), reader);
  const { kind } = response;
  if (kind === "boolean" || kind === "integer" || kind === "value" || kind === "error")
    return { shard, stamp, response };
  return reader.refuse(`the response ${kind} to a write`);
}

function encodeMutation(writer: ByteWriter, mutation: Mutation): void {
  writer.uint(KINDS.indexOf(mutation.kind));
  writer.uint(mutation.shard);
  writer.uint(mutation.keyspace ?? 0);
  if (mutation.kind === "clear") return;
  writer.bytes(mutation.key);
  const event = FREQUENT_EVENTS.indexOf(mutation.event) + 1;
  writer.uint(event);
  if (event === 0) writer.text(mutation.event);
  switch (mutation.kind) {
    case "put":
      writer.bytes(mutation.value);
      writer.uint(mutation.deadline);
      writer.bool(mutation.isCollection);
      return;
    case "splice":
      writer.uint(mutation.offset);
      writer.uint(mutation.length);
      writer.bytes(mutation.value);
      return;
    case "setDeadline":
      writer.uint(mutation.deadline);
      return;
    case "delete":
    case "notify":
      return;
    default:
      unreachable(mutation, "cannot encode a mutation");
  }
}

function decodeMutation(reader: CborReader): Mutation {
  const kind = KINDS[reader.uint()] ?? reader.refuse("an unknown kind of mutation");
  const shard = decodeShard(reader);
  const id = reader.uint();
  if (id > KEYSPACE_ID_MAX) reader.refuse(`the keyspace ${id}`);
  const keyspace = id === 0 ? undefined : keyspaceId(id);
  if (kind === "clear") return { kind, shard, keyspace };
  const key = decodeKey(reader);
  const number = reader.uint();
  const event =
    number === 0 ? reader.text() : (FREQUENT_EVENTS[number - 1] ?? reader.refuse(`the event ${number}`));
  switch (kind) {
    case "put":
      return {
        kind,
        shard,
        keyspace,
        key,
        event,
        value: reader.bytes(),
        deadline: reader.uint(),
        isCollection: reader.bool(),
      };
    case "splice":
      return {
        kind,
        shard,
        keyspace,
        key,
        event,
        offset: reader.uint(),
        length: reader.uint(),
        value: reader.bytes(),
      };
    case "setDeadline":
      return { kind, shard, keyspace, key, event, deadline: reader.uint() };
    default:
      return { kind, shard, keyspace, key, event };
  }
}
