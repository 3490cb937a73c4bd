/**
 * The log record that holds what one request did on the leader: its mutations and its response. Replicas
 * apply the record without running the request again, and never refuse it.
 * `docs/internals/formats/raft-log.md` describes the bytes.
 */
import type { ByteWriter, CborReader } from "../cbor.ts";
import { decodeShard, decodeStamp, encodeStamp, expectItems } from "../client/request-fields.ts";
import { decodeResponseBody, encodeResponseBody, RESPONSE_TYPES } from "../client/response-codec.ts";
import type { ShardId } from "../ids.ts";
import type { ClientResponse, SessionStamp } from "../messages.ts";
import { decodeMutation, encodeMutation, type Mutation } from "./mutations.ts";

export interface Effects {
  readonly kind: "effects";
  /** The revision that the written keys get. A record without mutations does not advance the revision. */
  readonly revision: number;
  /** The response to store for retries, or `undefined` if the request has no session. */
  readonly completion: Completion | undefined;
  /** The mutations in the order of execution. They are applied atomically. */
  readonly mutations: readonly Mutation[];
}

/** The response that a session must give to a retry of the request. */
export interface Completion {
  readonly shard: ShardId;
  readonly stamp: SessionStamp;
  readonly response: WriteResponse;
}

export type WriteResponse = Extract<ClientResponse, { kind: "boolean" | "integer" | "value" | "error" }>;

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

/** Keys and values in the result may point into the reader's buffer. Throws `ProtocolError` for bad input. */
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
