/**
 * Encodes and decodes the messages between nodes as frames. `README.md` describes each body in a table.
 *
 * All Raft messages that the groups produce for one peer in one turn of the event loop are sent as one frame,
 * called a _bundle_. A bundle is a CBOR array of indefinite length, with one array per message. It omits the
 * sender and the receiver, which the connection implies, and the indexes of entries, which follow from their
 * order. Forwarded requests and their responses use the same connections, with the frame types of clients.
 */
import { unreachable } from "../../src/lib/assert.ts";
import { ByteWriter, CborReader } from "../cbor.ts";
import { decodeObject, encodeObject } from "../cbor-object.ts";
import { ProtocolError } from "../errors.ts";
import { beginFrame, endFrame, endFrameAround, type Frame } from "../frame.ts";
import {
  type GroupId,
  groupId,
  indexPlus,
  type LogIndex,
  logIndex,
  type NodeId,
  type Term,
  term,
} from "../ids.ts";
import { HELLO_BYTES_MAX, SHARDS_MAX } from "../limits.ts";
import { type Candidacy, encodeCandidacy } from "./candidacy.ts";
import { decodeConfiguration } from "./configuration-codec.ts";
import type {
  AppendRequest,
  ConfigurationReport,
  Entry,
  GroupMessage,
  PeerChallenge,
  PeerHello,
} from "./peer-messages.ts";
import { challengeSchema, helloSchema, reportsSchema } from "./peer-messages.ts";

/** Frame types that only nodes use. A number is never reused for another type. */
export const PEER_TYPES = {
  hello: 64,
  raft: 65,
  ping: 66,
  pong: 67,
  gossip: 68,
  report: 69,
  replicas: 70,
  part: 71,
  challenge: 72,
  probe: 73,
  terms: 74,
} as const;

const MESSAGE_TYPES = {
  vote: 1,
  voteReply: 2,
  append: 3,
  appendReply: 4,
  heartbeat: 5,
  heartbeatReply: 6,
  timeoutNow: 7,
  snapshotPart: 8,
  snapshotAck: 9,
  snapshotWanted: 10,
} as const satisfies Record<GroupMessage["kind"], number>;

const ENTRY_KINDS = ["noop", "commands", "config"] as const satisfies readonly Entry["kind"][];

/** Writes the frame with which each side of a peer connection introduces itself. */
export function encodeHello(writer: ByteWriter, hello: PeerHello): void {
  const mark = beginFrame(writer, PEER_TYPES.hello, 0, 0);
  writer.append(encodeObject(hello));
  endFrame(writer, mark);
}

/** Decodes a peer's hello. Throws `ProtocolError` (BAD_REQUEST, TOO_LARGE). */
export function decodeHello(frame: Frame): PeerHello {
  if (frame.body.length > HELLO_BYTES_MAX) {
    throw new ProtocolError(
      "TOO_LARGE",
      `a hello has ${frame.body.length} bytes, at most ${HELLO_BYTES_MAX} are allowed`,
    );
  }
  return helloSchema(decodeObject(frame.body), "hello");
}

export function encodeChallenge(writer: ByteWriter, challenge: PeerChallenge): void {
  const mark = beginFrame(writer, PEER_TYPES.challenge, 0, 0);
  writer.append(encodeObject(challenge));
  endFrame(writer, mark);
}

/** Decodes the challenge of the peer handshake. Throws `ProtocolError` (BAD_REQUEST). */
export function decodeChallenge({ body }: Frame): PeerChallenge {
  return challengeSchema(decodeObject(body), "challenge");
}

// The flag 1 is reserved: nodes of 0.9.0 set it, and receivers ignore it.
/** A flag of pings: Sentinel may name the sender to clients. */
export const FLAG_SERVING = 2;
/** A flag of pings: the sender may fall silent for a while. */
export const FLAG_PAUSING = 4;
/**
 * Flags of pings: the sender's tables are damaged or incomplete; it wants to rebuild itself, or
 * is doing so.
 */
export const FLAG_DAMAGED = 8;
export const FLAG_WANTS_REBUILD = 16;
/** Like `FLAG_DAMAGED`, for the tables of leaderless keyspaces. */
export const FLAG_LEADERLESS_DAMAGED = 32;
/** `engine repair` has salvaged the sender, and the cluster metadata does not say so yet. */
export const FLAG_SALVAGED = 64;
/** The sender's metadata lists the receiver in `olderThanSalvage`. The receiver's own may be outdated. */
export const FLAG_OLDER_THAN_SALVAGE = 128;

/** Writes a frame that reports the members of Raft groups. The receiver does not respond. */
export function encodeReports(writer: ByteWriter, reports: readonly ConfigurationReport[]): void {
  const mark = beginFrame(writer, PEER_TYPES.report, 0, 0);
  writer.append(encodeObject(reports));
  endFrame(writer, mark);
}

/**
 * Writes a frame of messages between the replicas of leaderless keyspaces
 * (`src/leaderless/replica-messages.ts`).
 */
export function encodeReplicaFrame(writer: ByteWriter, body: Uint8Array): void {
  const mark = beginFrame(writer, PEER_TYPES.replicas, 0, 0);
  writer.append(body);
  endFrame(writer, mark);
}

/**
 * Decodes reports of the members of Raft groups. Throws `ProtocolError` (BAD_REQUEST) if they are malformed.
 */
export function decodeReports(frame: Frame): readonly ConfigurationReport[] {
  return reportsSchema(decodeObject(frame.body), "reports");
}

export function encodePeerPing(writer: ByteWriter, requestId: number, flags = 0, news?: Candidacy): void {
  const mark = beginFrame(writer, PEER_TYPES.ping, flags, requestId);
  if (news !== undefined) writer.append(encodeCandidacy(news));
  endFrame(writer, mark);
}

/** The id in a pong that answers no ping. Pings are numbered from 1. */
export const NO_PING = 0;

/** Writes the response to a ping. `wallMs` is this node's wall-clock time. */
export function encodePeerPong(writer: ByteWriter, requestId: number, wallMs: number): void {
  const mark = beginFrame(writer, PEER_TYPES.pong, 0, requestId);
  writer.uint(Math.max(0, Math.round(wallMs)));
  endFrame(writer, mark);
}

/** Returns the peer's wall-clock time from its response to a ping. */
export function decodePeerPong({ body }: Frame): number {
  return new CborReader(body).uint();
}

/**
 * Begins a bundle, the frame that carries Raft messages. Pass the result to `endBundle`.
 *
 * A bundle has no request id, so that field carries `header`: this node's frame number and the last one that
 * it received from the peer, or 0. The peer uses these numbers to estimate how old the messages are.
 */
export function beginBundle(writer: ByteWriter, header = 0): number {
  const mark = beginFrame(writer, PEER_TYPES.raft, 0, header);
  writer.beginArray();
  return mark;
}

export function endBundle(writer: ByteWriter, mark: number): void {
  writer.endArray();
  endFrame(writer, mark);
}

/** Encodes a bundle with an append of one entry. The pieces of the frame include the entry's data itself. */
export function encodeLoneEntry(header: number, group: GroupId, message: AppendRequest): Uint8Array[] {
  const { ageMs } = message;
  const writer = new ByteWriter();
  const { term, kind, data } = message.entries[0]!;
  beginBundle(writer, header);
  beginAppend(writer, group, message, ageMs);
  writer.uint(term);
  writer.uint(ENTRY_KINDS.indexOf(kind));
  writer.bytesHeader(data.length);
  const at = writer.length;
  if (ageMs !== undefined) writer.uint(ageMs);
  writer.endArray();
  return endFrameAround(writer, at, data);
}

/**
 * Adds a Raft message to the bundle. In an append, the entries must have consecutive indexes from `prevIndex
 * + 1`.
 */
export function appendMessage(writer: ByteWriter, group: GroupId, message: GroupMessage): void {
  switch (message.kind) {
    case "vote":
      begin(writer, 7, group, message);
      writer.bool(message.preVote);
      writer.uint(message.lastIndex);
      writer.uint(message.lastTerm);
      writer.bool(message.transfer);
      return;
    case "voteReply":
      begin(writer, 5, group, message);
      writer.bool(message.preVote);
      writer.bool(message.granted);
      return;
    case "append": {
      const { ageMs } = message;
      beginAppend(writer, group, message, ageMs);
      encodeEntries(writer, message);
      if (ageMs !== undefined) writer.uint(ageMs);
      return;
    }
    case "appendReply":
      begin(writer, 7, group, message);
      writer.bool(message.accepted);
      writer.uint(message.index);
      writer.uint(message.hintIndex);
      writer.uint(message.hintTerm);
      return;
    case "heartbeat": {
      const { ageMs } = message;
      begin(writer, ageMs === undefined ? 6 : 7, group, message);
      writer.uint(message.commit);
      writer.uint(message.readRound);
      writer.bool(message.quiesce);
      if (ageMs !== undefined) writer.uint(ageMs);
      return;
    }
    case "heartbeatReply":
      begin(writer, 4, group, message);
      writer.uint(message.readRound);
      return;
    case "timeoutNow":
      begin(writer, 3, group, message);
      return;
    case "snapshotPart":
      begin(writer, 8, group, message);
      writer.uint(message.stream);
      writer.uint(message.part);
      writer.bool(message.last);
      writer.uint(message.digest);
      writer.bytes(message.data);
      return;
    case "snapshotAck":
      begin(writer, 6, group, message);
      writer.uint(message.stream);
      writer.uint(message.next);
      writer.bool(message.refused);
      return;
    case "snapshotWanted":
      begin(writer, 4, group, message);
      writer.uint(message.index);
      return;
    default:
      unreachable(message, "cannot encode a Raft message");
  }
}

/**
 * Calls `visit` for each message of a bundle, in order. The data of entries may be views of the frame's body.
 * Throws `ProtocolError` (BAD_REQUEST) at the first malformed message, after visiting the messages before it.
 */
export function decodeBundle(
  frame: Frame,
  from: NodeId,
  to: NodeId,
  visit: (group: GroupId, message: GroupMessage) => void,
): void {
  const reader = new CborReader(frame.body);
  if (reader.arrayHeader() !== -1) reader.refuse("a bundle with a length");
  while (!reader.atBreak()) {
    const items = reader.arrayHeader();
    const group = reader.uint();
    if (group > SHARDS_MAX) reader.refuse(`the group ${group}`);
    visit(groupId(group), decodeMessage(reader, items, from, to));
  }
  reader.expectEnd();
}

function decodeMessage(reader: CborReader, items: number, from: NodeId, to: NodeId): GroupMessage {
  const type = reader.uint();
  const messageTerm = readTerm(reader);
  switch (type) {
    case MESSAGE_TYPES.vote: {
      expect(reader, items, 7);
      const preVote = reader.bool();
      const lastIndex = readIndex(reader);
      const lastTerm = readTerm(reader);
      const transfer = reader.bool();
      return { kind: "vote", from, to, term: messageTerm, preVote, lastIndex, lastTerm, transfer };
    }
    case MESSAGE_TYPES.voteReply: {
      expect(reader, items, 5);
      const preVote = reader.bool();
      return { kind: "voteReply", from, to, term: messageTerm, preVote, granted: reader.bool() };
    }
    case MESSAGE_TYPES.append: {
      const hasAge = items === 8;
      if (!hasAge) expect(reader, items, 7);
      const prevIndex = readIndex(reader);
      const prevTerm = readTerm(reader);
      const commit = readIndex(reader);
      const entries = decodeEntries(reader, prevIndex);
      const append = {
        kind: "append",
        from,
        to,
        term: messageTerm,
        prevIndex,
        prevTerm,
        commit,
        entries,
      } as const;
      return hasAge ? { ...append, ageMs: reader.uint() } : append;
    }
    case MESSAGE_TYPES.appendReply: {
      expect(reader, items, 7);
      const accepted = reader.bool();
      const index = readIndex(reader);
      const hintIndex = readIndex(reader);
      const hintTerm = readTerm(reader);
      return { kind: "appendReply", from, to, term: messageTerm, accepted, index, hintIndex, hintTerm };
    }
    case MESSAGE_TYPES.heartbeat: {
      const hasAge = items === 7;
      if (!hasAge) expect(reader, items, 6);
      const commit = readIndex(reader);
      const readRound = reader.uint();
      const quiesce = reader.bool();
      const heartbeat = {
        kind: "heartbeat",
        from,
        to,
        term: messageTerm,
        commit,
        readRound,
        quiesce,
      } as const;
      return hasAge ? { ...heartbeat, ageMs: reader.uint() } : heartbeat;
    }
    case MESSAGE_TYPES.heartbeatReply:
      expect(reader, items, 4);
      return { kind: "heartbeatReply", from, to, term: messageTerm, readRound: reader.uint() };
    case MESSAGE_TYPES.timeoutNow:
      expect(reader, items, 3);
      return { kind: "timeoutNow", from, to, term: messageTerm };
    case MESSAGE_TYPES.snapshotPart: {
      expect(reader, items, 8);
      const stream = reader.uint();
      const part = reader.uint();
      const last = reader.bool();
      const digest = reader.uint();
      const data = reader.bytes();
      return { kind: "snapshotPart", from, to, term: messageTerm, stream, part, last, digest, data };
    }
    case MESSAGE_TYPES.snapshotAck: {
      expect(reader, items, 6);
      const stream = reader.uint();
      const next = reader.uint();
      const refused = reader.bool();
      return { kind: "snapshotAck", from, to, term: messageTerm, stream, next, refused };
    }
    case MESSAGE_TYPES.snapshotWanted:
      expect(reader, items, 4);
      return { kind: "snapshotWanted", from, to, term: messageTerm, index: readIndex(reader) };
    default:
      return reader.refuse(`the Raft message type ${type}`);
  }
}

function begin(writer: ByteWriter, items: number, group: GroupId, message: GroupMessage): void {
  writer.arrayHeader(items);
  writer.uint(group);
  writer.uint(MESSAGE_TYPES[message.kind]);
  writer.uint(message.term);
}

function beginAppend(writer: ByteWriter, group: GroupId, message: AppendRequest, ageMs?: number): void {
  begin(writer, ageMs === undefined ? 7 : 8, group, message);
  writer.uint(message.prevIndex);
  writer.uint(message.prevTerm);
  writer.uint(message.commit);
  writer.arrayHeader(message.entries.length * 3);
}

function encodeEntries(writer: ByteWriter, { entries }: AppendRequest): void {
  for (const entry of entries) {
    writer.uint(entry.term);
    writer.uint(ENTRY_KINDS.indexOf(entry.kind));
    writer.bytes(entry.data);
  }
}

function decodeEntries(reader: CborReader, prevIndex: LogIndex): Entry[] {
  const items = reader.arrayHeader();
  if (items < 0 || items % 3 !== 0) reader.refuse(`${items} items of log entries`);
  if (prevIndex > Number.MAX_SAFE_INTEGER - items) reader.refuse(`log entries after index ${prevIndex}`);
  const entries: Entry[] = [];
  for (let i = 0; i < items / 3; i++) {
    const entryTerm = readTerm(reader);
    const number = reader.uint();
    const kind = ENTRY_KINDS[number] ?? reader.refuse(`the entry kind ${number}`);
    const data = reader.bytes();
    if (kind === "config") decodeConfiguration(data);
    entries.push({ index: indexPlus(prevIndex, i + 1), term: entryTerm, kind, data });
  }
  return entries;
}

function expect(reader: CborReader, items: number, wanted: number): void {
  if (items !== wanted) reader.refuse(`a Raft message of ${items} items instead of ${wanted}`);
}

const readTerm = (reader: CborReader): Term => term(reader.uint());
const readIndex = (reader: CborReader): LogIndex => logIndex(reader.uint());
