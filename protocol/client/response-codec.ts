/** Encodes and decodes responses as frames. `protocol/README.md` lists the fields of each response. */

import { unreachable } from "../../src/lib/assert.ts";
import { type ByteWriter, CborReader } from "../cbor.ts";
import { decodeObject, encodeObject } from "../cbor-object.ts";
import { REASONS, reasonOfNumber } from "../error-reasons.ts";
import { decodedError, ERRORS, errorName, ProtocolError } from "../errors.ts";
import { beginExtendedFrame, beginFrame, endFrame, FLAG_CLOCK, type Frame } from "../frame.ts";
import { decodeExtension, encodeExtension } from "../frame-extension.ts";
import { isNodeId, shardId } from "../ids.ts";
import { KEY_TYPES } from "../key-types.ts";
import { SCAN_ENTRIES_MAX } from "../limits.ts";
import type { ClientResponse, ErrorResponse, KeyValue, LeaderHint } from "../messages.ts";
import { COUNT_STATES, type CountDetails } from "./count-messages.ts";
import { decodeChangePage, encodeChangePage } from "./feed-codec.ts";
import { keyspacesSchema } from "./keyspaces.ts";
import { expectItems } from "./request-fields.ts";
import {
  clusterStatusSchema,
  explanationSchema,
  groupLogSchema,
  nodeStatusSchema,
  placementSchema,
} from "./status-messages.ts";
import { joinedSchema, topologySchema } from "./topology.ts";

/** Frame types of responses. A number is never reused for another type. */
export const RESPONSE_TYPES = {
  pong: 128,
  value: 129,
  boolean: 130,
  integer: 131,
  entries: 132,
  topology: 133,
  nodeStatus: 134,
  clusterStatus: 135,
  groupLog: 136,
  unchanged: 137,
  explanation: 138,
  snapshot: 140,
  keyspaces: 144,
  joined: 139,
  placement: 141,
  siblings: 145,
  counted: 146,
  changes: 150,
  error: 191,
} as const satisfies Record<ClientResponse["kind"], number>;

export function encodeResponse(writer: ByteWriter, response: ClientResponse, requestId: number): void {
  const clock = response.clock;
  const flags = clock === undefined ? 0 : FLAG_CLOCK;
  const type = RESPONSE_TYPES[response.kind];
  const reason = response.kind === "error" ? response.reason : undefined;
  const mark =
    reason === undefined
      ? beginFrame(writer, type, flags, requestId)
      : beginExtendedFrame(
          writer,
          type,
          flags,
          requestId,
          encodeExtension({ reason: REASONS[reason].number }),
        );
  encodeResponseBody(writer, response);
  if (clock !== undefined) {
    writer.uint(clock);
    writer.uint(response.timeMs ?? 0);
  }
  endFrame(writer, mark);
}

/**
 * Decodes the response in a frame. Its byte strings may be views of the frame's body. Throws `ProtocolError`
 * (BAD_REQUEST).
 */
export function decodeResponse(frame: Frame): ClientResponse {
  const { body } = frame;
  switch (frame.type) {
    case RESPONSE_TYPES.topology:
      return { kind: "topology", topology: topologySchema(decodeObject(body), "topology") };
    case RESPONSE_TYPES.nodeStatus:
      return { kind: "nodeStatus", status: nodeStatusSchema(decodeObject(body), "status") };
    case RESPONSE_TYPES.clusterStatus:
      return { kind: "clusterStatus", status: clusterStatusSchema(decodeObject(body), "status") };
    case RESPONSE_TYPES.groupLog:
      return { kind: "groupLog", log: groupLogSchema(decodeObject(body), "log") };
    case RESPONSE_TYPES.explanation:
      return { kind: "explanation", explanation: explanationSchema(decodeObject(body), "explanation") };
    case RESPONSE_TYPES.keyspaces:
      return { kind: "keyspaces", keyspaces: keyspacesSchema(decodeObject(body), "keyspaces") };
    case RESPONSE_TYPES.joined:
      return { kind: "joined", cluster: joinedSchema(decodeObject(body), "cluster") };
    case RESPONSE_TYPES.placement:
      return { kind: "placement", placement: placementSchema(decodeObject(body), "placement") };
  }
  const reader = new CborReader(body);
  const response = decodeResponseBody(frame.type, reader);
  if ((frame.flags & FLAG_CLOCK) !== 0) {
    response.clock = reader.uint();
    response.timeMs = reader.uint();
  }
  reader.expectEnd();
  if (response.kind !== "error" || frame.extension === undefined) return response;
  const reason = reasonOfNumber(decodeExtension(frame.extension).reason);
  return reason === undefined ? response : { ...response, reason };
}

/** The log stores this form too. It does not hold the reason of an error. */
export function encodeResponseBody(writer: ByteWriter, response: ClientResponse): void {
  switch (response.kind) {
    case "pong":
    case "unchanged":
      writer.arrayHeader(0);
      return;
    case "value":
      writer.arrayHeader(response.revision === undefined ? 2 : 3);
      if (response.value === undefined) writer.nil();
      else writer.bytes(response.value);
      writer.uint(wholeMs(response.ageMs));
      if (response.revision !== undefined) writer.uint(response.revision);
      return;
    case "boolean":
      writer.arrayHeader(1);
      writer.bool(response.value);
      return;
    case "integer":
      writer.arrayHeader(1);
      writer.int(response.value);
      return;
    case "siblings":
      writer.arrayHeader(response.values.length + 1);
      writer.bytes(response.context);
      for (const value of response.values) writer.bytes(value);
      return;
    case "entries":
      encodeEntries(writer, response.entries, response.more);
      return;
    case "snapshot":
      writer.arrayHeader(3);
      writer.uint(response.snapshot);
      writer.text(response.node);
      writer.text(response.address);
      return;
    case "counted":
      writer.arrayHeader(response.place !== undefined ? 7 : response.details !== undefined ? 6 : 5);
      writer.uint(response.next);
      writer.uint(COUNT_STATES.indexOf(response.state));
      writer.uint(response.keys);
      writer.uint(response.expiring);
      writer.uint(response.bytes);
      if (response.place !== undefined) {
        writer.uint(response.place.shard);
        writer.bytes(response.place.start);
      } else if (response.details !== undefined) {
        writer.arrayHeader(2);
        writer.uint(response.details.averageTtlMs);
        writer.uint(response.details.withExpiringFields);
      }
      return;
    case "topology":
      writer.append(encodeObject(response.topology));
      return;
    case "nodeStatus":
    case "clusterStatus":
      writer.append(encodeObject(response.status));
      return;
    case "groupLog":
      writer.append(encodeObject(response.log));
      return;
    case "keyspaces":
      writer.append(encodeObject(response.keyspaces));
      return;
    case "explanation":
      writer.append(encodeObject(response.explanation));
      return;
    case "joined":
      writer.append(encodeObject(response.cluster));
      return;
    case "placement":
      writer.append(encodeObject(response.placement));
      return;
    case "changes":
      encodeChangePage(writer, response);
      return;
    case "error":
      encodeError(writer, response);
      return;
    default:
      unreachable(response, "cannot encode a response");
  }
}

/** Reads the body of a response of the frame type `type`. It handles only the bodies that are CBOR arrays. */
export function decodeResponseBody(type: number, reader: CborReader): ClientResponse {
  switch (type) {
    case RESPONSE_TYPES.pong:
      expectItems(reader, 0);
      return { kind: "pong" };
    case RESPONSE_TYPES.unchanged:
      expectItems(reader, 0);
      return { kind: "unchanged" };
    case RESPONSE_TYPES.value: {
      const items = reader.arrayHeader();
      if (items !== 2 && items !== 3) reader.refuse(`a value response of ${items} items`);
      const value = reader.bytesOrNil();
      const ageMs = reader.uint();
      return items === 2
        ? { kind: "value", value, ageMs }
        : { kind: "value", value, ageMs, revision: reader.uint() };
    }
    case RESPONSE_TYPES.boolean:
      expectItems(reader, 1);
      return { kind: "boolean", value: reader.bool() };
    case RESPONSE_TYPES.integer:
      expectItems(reader, 1);
      return { kind: "integer", value: reader.int() };
    case RESPONSE_TYPES.siblings: {
      const items = reader.arrayHeader();
      if (items < 1) reader.refuse(`a response of ${items} concurrent values`);
      const context = reader.bytes();
      return { kind: "siblings", context, values: Array.from({ length: items - 1 }, () => reader.bytes()) };
    }
    case RESPONSE_TYPES.entries:
      return decodeEntries(reader);
    case RESPONSE_TYPES.snapshot: {
      expectItems(reader, 3);
      const snapshot = reader.uint();
      const { node, address } = decodeAddress(reader);
      return { kind: "snapshot", snapshot, node, address };
    }
    case RESPONSE_TYPES.counted: {
      const items = reader.arrayHeader();
      if (items < 5 || items > 7) reader.refuse(`a count of ${items} items`);
      const next = shardId(reader.uint());
      const number = reader.uint();
      const state = COUNT_STATES[number] ?? reader.refuse(`the state ${number} of a count`);
      return {
        kind: "counted",
        next,
        state,
        keys: reader.uint(),
        expiring: reader.uint(),
        bytes: reader.uint(),
        place: items === 7 ? { shard: shardId(reader.uint()), start: reader.bytes() } : undefined,
        details: items === 6 ? readCountDetails(reader) : undefined,
      };
    }
    case RESPONSE_TYPES.changes:
      return decodeChangePage(reader);
    case RESPONSE_TYPES.error:
      return decodeError(reader);
    default:
      throw new ProtocolError("BAD_REQUEST", `there is no response of type ${type}`);
  }
}

function encodeEntries(writer: ByteWriter, entries: readonly KeyValue[], more: boolean): void {
  const hasTypes = entries.some(({ type }) => type !== undefined);
  writer.arrayHeader(hasTypes ? 3 : 2);
  writer.bool(more);
  writer.arrayHeader(entries.length * 2);
  for (const { key, value } of entries) {
    writer.bytes(key);
    writer.bytes(value);
  }
  if (hasTypes) writer.bytes(Uint8Array.from(entries, ({ type }) => KEY_TYPES.indexOf(type ?? "string")));
}

function decodeEntries(reader: CborReader): ClientResponse {
  const fields = reader.arrayHeader();
  if (fields !== 2 && fields !== 3) reader.refuse(`a scan response of ${fields} items`);
  const more = reader.bool();
  const items = reader.arrayHeader();
  if (items < 0 || items % 2 !== 0 || items / 2 > SCAN_ENTRIES_MAX) {
    reader.refuse(`a scan response of ${items} keys and values`);
  }
  const entries: KeyValue[] = [];
  for (let i = 0; i < items; i += 2) {
    const key = reader.bytes();
    entries.push({ key, value: reader.bytes() });
  }
  if (fields === 3) {
    const types = reader.bytes();
    if (types.length !== entries.length) reader.refuse(`${types.length} types for ${entries.length} keys`);
    for (const [i, number] of types.entries()) {
      const type = KEY_TYPES[number] ?? reader.refuse(`the type ${number} of a key`);
      if (type !== "string") entries[i] = { ...entries[i]!, type };
    }
  }
  return { kind: "entries", entries, more };
}

function encodeError(writer: ByteWriter, response: ErrorResponse): void {
  writer.arrayHeader(3);
  writer.uint(ERRORS[response.error].code);
  writer.text(response.message);
  if (response.leader === undefined) {
    writer.nil();
    return;
  }
  writer.arrayHeader(2);
  writer.text(response.leader.node);
  writer.text(response.leader.address);
}

function decodeError(reader: CborReader): ErrorResponse {
  expectItems(reader, 3);
  const error = errorName(reader.uint());
  const message = reader.text();
  return decodedError(error, message, reader.takeNil() ? undefined : decodeLeader(reader));
}

function decodeLeader(reader: CborReader): LeaderHint {
  expectItems(reader, 2);
  return decodeAddress(reader);
}

function decodeAddress(reader: CborReader): LeaderHint {
  const node = reader.text();
  if (!isNodeId(node)) reader.refuse(`the node id ${JSON.stringify(node.slice(0, 64))}`);
  return { node, address: reader.text() };
}

/** Rounds an age up to whole milliseconds, so that data never seems newer than it is. */
function wholeMs(ageMs: number): number {
  return ageMs === 0 ? 0 : Math.min(Math.max(0, Math.ceil(ageMs)), Number.MAX_SAFE_INTEGER);
}

function readCountDetails(reader: CborReader): CountDetails {
  if (reader.arrayHeader() !== 2) reader.refuse("the details of a count that are not a pair");
  return { averageTtlMs: reader.uint(), withExpiringFields: reader.uint() };
}
