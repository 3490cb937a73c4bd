import { ByteWriter } from "../../../protocol/cbor.ts";
import { FRAME_LENGTH_MIN, FrameReader } from "../../../protocol/frame.ts";
import { type GroupId, nodeId } from "../../../protocol/ids.ts";
import { PEER_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import {
  appendMessage,
  beginBundle,
  decodeBundle,
  decodeReports,
  endBundle,
  PEER_TYPES,
} from "../../../protocol/peer/peer-codec.ts";
import type { ConfigurationReport, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { decodeProbe } from "../../../protocol/peer/probe-codec.ts";
import { decodeReplicaMessages, type ReplicaMessage } from "../../../src/leaderless/replica-messages.ts";

/** A frame in a part of a byte stream, with its length field. */
interface Piece {
  readonly start: number;
  readonly end: number;
  /** It holds Raft messages. */
  readonly isRaft: boolean;
  /** It is a gossip message. */
  readonly isGossip: boolean;
  /** It holds messages between the replicas of leaderless keyspaces. */
  readonly isLeaderless: boolean;
  /** It reports the members of groups. */
  readonly isReport: boolean;
  /** It is a part of a long frame. */
  readonly isPart: boolean;
  readonly isHello: boolean;
  readonly isProbe: boolean;
}

const OTHER = {
  isRaft: false,
  isGossip: false,
  isLeaderless: false,
  isReport: false,
  isPart: false,
  isHello: false,
  isProbe: false,
};
const LENGTH_BYTES = 4;
const REQUEST_ID_OFFSET = 6;
/** Length, type, flags and request id, and the checksum at the end. */
const HEADER_BYTES = 10;
const CHECKSUM_BYTES = 4;

/**
 * Splits what a node sends at once into its frames. Bytes that are no frames, such as a connection's
 * preamble, are one piece.
 */
export function messageFrames(bytes: Uint8Array): Piece[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const pieces: Piece[] = [];
  for (let start = 0; start < bytes.length; ) {
    const length = start + LENGTH_BYTES < bytes.length ? view.getUint32(start) : 0;
    const end = start + LENGTH_BYTES + length;
    if (length < FRAME_LENGTH_MIN || end > bytes.length) return [{ ...OTHER, start: 0, end: bytes.length }];
    const type = bytes[start + LENGTH_BYTES];
    pieces.push({
      start,
      end,
      isRaft: type === PEER_TYPES.raft,
      isGossip: type === PEER_TYPES.gossip,
      isLeaderless: type === PEER_TYPES.replicas,
      isReport: type === PEER_TYPES.report,
      isPart: type === PEER_TYPES.part,
      isHello: type === PEER_TYPES.hello,
      isProbe: type === PEER_TYPES.probe,
    });
    start = end;
  }
  return pieces;
}

/**
 * Joins the parts of the long frames in one direction of a connection. The request id of a part names its
 * lane, and each lane carries a stream of frames.
 */
export class LongFrames {
  readonly #lanes = new Map<number, ByteWriter>();

  /** The frames whose last part is in `bytes`. */
  completedBy(bytes: Uint8Array): Uint8Array[] {
    const frames: Uint8Array[] = [];
    for (const { start, end, isPart } of messageFrames(bytes)) {
      if (!isPart) continue;
      const id = uint32At(bytes, start + REQUEST_ID_OFFSET);
      const lane = this.#lanes.get(id) ?? new ByteWriter();
      this.#lanes.set(id, lane);
      lane.append(bytes.subarray(start + HEADER_BYTES, end - CHECKSUM_BYTES));
      let rest = lane.view();
      while (rest.length >= LENGTH_BYTES && rest.length >= LENGTH_BYTES + uint32At(rest, 0)) {
        frames.push(rest.slice(0, LENGTH_BYTES + uint32At(rest, 0)));
        rest = rest.subarray(frames.at(-1)!.length);
      }
      if (rest.length === lane.length) continue;
      lane.view().set(rest);
      lane.truncate(rest.length);
    }
    return frames;
  }
}

function uint32At(bytes: Uint8Array, offset: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(offset);
}

/** Visits the Raft messages in what `from` sends to `to`. Their data are views of `bytes`. */
export function visitMessages(
  from: string,
  to: string,
  bytes: Uint8Array,
  visit: (group: GroupId, message: GroupMessage) => void,
): void {
  for (const { start, end, isRaft } of messageFrames(bytes)) {
    if (!isRaft) continue;
    const body = bytes.subarray(start + HEADER_BYTES, end - CHECKSUM_BYTES);
    const frame = { type: PEER_TYPES.raft, flags: 0, requestId: 0, body };
    decodeBundle(frame, nodeId(from), nodeId(to), visit);
  }
}

/** Visits the messages of leaderless keyspaces in what a node sends. */
export function visitReplicaMessages(bytes: Uint8Array, visit: (message: ReplicaMessage) => void): void {
  for (const { start, end, isLeaderless } of messageFrames(bytes)) {
    if (isLeaderless)
      decodeReplicaMessages(bytes.subarray(start + HEADER_BYTES, end - CHECKSUM_BYTES), visit);
  }
}

/** Visits each group that the probes in `bytes` name. */
export function visitProbes(bytes: Uint8Array, visit: (group: GroupId, id: number) => void): void {
  for (const { start, end, isProbe } of messageFrames(bytes)) {
    if (!isProbe) continue;
    const requestId = uint32At(bytes, start + REQUEST_ID_OFFSET);
    const body = bytes.subarray(start + HEADER_BYTES, end - CHECKSUM_BYTES);
    for (const group of decodeProbe({ type: PEER_TYPES.probe, flags: 0, requestId, body }))
      visit(group, requestId);
  }
}

/** Visits the reports of group members in what a node sends. */
export function visitReports(bytes: Uint8Array, visit: (report: ConfigurationReport) => void): void {
  for (const { start, end, isReport } of messageFrames(bytes)) {
    if (!isReport) continue;
    const body = bytes.subarray(start + HEADER_BYTES, end - CHECKSUM_BYTES);
    for (const report of decodeReports({ type: PEER_TYPES.report, flags: 0, requestId: 0, body }))
      visit(report);
  }
}

/** The sender of a message is known from its connection. Its frame does not contain it. */
const ANY_NODE = nodeId("x");

/** Splits a frame of Raft messages into one frame for each message. */
export function singleMessages(frame: Uint8Array, isLost: (group: GroupId) => boolean): Uint8Array[] {
  const reader = new FrameReader(PEER_FRAME_BYTES_MAX);
  reader.push(frame);
  const single: Uint8Array[] = [];
  const bundle = reader.next()!;
  decodeBundle(bundle, ANY_NODE, ANY_NODE, (group, message) => {
    if (isLost(group)) return;
    const writer = new ByteWriter();
    const mark = beginBundle(writer, bundle.requestId);
    appendMessage(writer, group, message);
    endBundle(writer, mark);
    single.push(writer.copy());
  });
  return single;
}
