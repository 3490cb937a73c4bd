import { CLIENT_FRAME_BYTES_MAX, LARGE_VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { assert } from "../lib/assert.ts";
import { LARGE_BYTES } from "../time/pauses.ts";
import { WRITE_BYTES_MAX } from "./write-gate.ts";

/**
 * Limits of one server and of its connections to peers. Each is per node or per connection, as its comment
 * says.
 */
export interface ServerLimits {
  /**
   * Open connections of clients. Further clients are answered with an error and closed; peers are still
   * accepted.
   */
  readonly connectionsMax: number;
  /** Connections beyond `connectionsMax` that may be open until it is known whether they are peers. */
  readonly handshakesMax: number;
  /**
   * Refused connections that may stay open until the client has read the reason. Further ones are closed at
   * once, because each takes a file descriptor.
   */
  readonly refusalsMax: number;
  /** How long the preamble (binary) or the first command (Redis) may take from its first byte. */
  readonly handshakeMsMax: number;
  /** Redis protocol: how long a command such as SELECT or AUTH waits for a node that is starting. */
  readonly startWaitMsMax: number;
  /** Redis protocol: how long a command waits for other nodes to share a script or a setting. */
  readonly shareWaitMsMax: number;
  /** How long a client may take to authenticate, if the cluster demands it. */
  readonly loginMsMax: number;
  /** The maximum number of bytes of requests that wait on a connection whose client has not authenticated. */
  readonly unknownClientBytesMax: number;
  /** After so many wrong passwords a connection is closed. */
  readonly failedLoginsMax: number;
  /** How long an unfinished request may go without new bytes before its connection is closed. */
  readonly stalledRequestMsMax: number;
  /** The size of the node's `MemoryAccount`, on which all clients draw. */
  readonly accountBytes: number;
  /** Bytes of the writes that all clients have in flight; see `WriteGate`. */
  readonly writeBytesMax: number;
  /** While the reads of all clients name fewer keys than this, no `ReadWindow` is full. */
  readonly crowdedReadKeys: number;
  /** Requests in flight on one client connection. Beyond it, the node stops reading from the connection. */
  readonly requestsInFlightMax: number;
  /**
   * Unread bytes of replies on one client connection. Beyond it, the node handles no further request of the
   * connection.
   */
  readonly replyBytesPause: number;
  /**
   * Redis protocol: bytes of commands that the node reads ahead on one connection, while it cannot handle
   * them until the client reads or a blocked command ends. Otherwise a client that writes a whole pipeline
   * before it reads would wait forever, and a closed connection would go unnoticed.
   */
  readonly readAheadBytesMax: number;
  /** Unread bytes of replies on one client connection. Beyond it, the connection is closed. */
  readonly replyBytesMax: number;
  /**
   * Unread bytes on a connection that gets messages of a subscription. Beyond it, the connection is closed.
   */
  readonly pushBytesMax: number;
  /** How long replies may wait while the client reads nothing. Then the connection is closed. */
  readonly unreadReplyMsMax: number;
  /**
   * How long a stopping server waits for the requests in flight, and after that for its peers to disconnect.
   */
  readonly stopMsMax: number;
  /** How often deadlines are checked, and so how precisely they are kept. */
  readonly sweepMs: number;
  /** Time between two checks beyond this is a stall of this node, and does not count as a peer's silence. */
  readonly sweepGapMsMax: number;
  /**
   * Redis protocol: most bytes that the commands of one connection may gather for replies over many keys
   * (MGET, KEYS, SCANRANGE), together with its unread replies.
   */
  readonly gatherBytesMax: number;
  /** Redis protocol: most memory that a command such as SORT or ZUNION may hold. */
  readonly heldBytesMax: number;
  /** The longest frame of a write from a client. */
  readonly writeFrameBytesMax: number;
  /** See `Pauses.largeBytes`. */
  readonly largeBytes: number;
  /** Redis protocol: how many SCAN cursors a node remembers. */
  readonly scanCursorsMax: number;

  /** Bytes that wait for one peer. Beyond it, Raft messages are dropped and forwarded requests refused. */
  readonly peerQueuedBytesMax: number;
  /** Gossip is not sent over a connection where more bytes than this wait. */
  readonly gossipQueuedBytesMax: number;
  /** A frame of Raft messages is closed when it has grown to this. */
  readonly peerBundleBytes: number;
  /** Forwarded requests in flight to one peer. */
  readonly peerForwardsMax: number;
  /** How long a forwarded request may take. */
  readonly forwardMsMax: number;
  /** From the start of connecting until both hellos have arrived. */
  readonly peerHandshakeMsMax: number;
  /**
   * After this silence a watched peer is pinged: one that leads sleeping groups, which send no heartbeats.
   */
  readonly peerPingMs: number;
  /** After this silence any other peer is pinged. */
  readonly peerIdlePingMs: number;
  /**
   * After this silence the connection to a peer is closed and opened again. See `NodeTimings.peerSilentMs`.
   */
  readonly peerSilentMsMax: number;
  /**
   * The first wait before connecting again. It doubles up to `reconnectMsMax`; jitter shortens each by up to
   * a half.
   */
  readonly reconnectMsMin: number;
  readonly reconnectMsMax: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

export const DEFAULT_SERVER_LIMITS: ServerLimits = {
  connectionsMax: 10_000,
  handshakesMax: 256,
  refusalsMax: 64,
  handshakeMsMax: 10_000,
  startWaitMsMax: 10_000,
  shareWaitMsMax: 1_000,
  loginMsMax: 60_000,
  unknownClientBytesMax: 16 * KIB,
  failedLoginsMax: 5,
  stalledRequestMsMax: 30_000,
  accountBytes: 2048 * MIB,
  writeBytesMax: WRITE_BYTES_MAX,
  crowdedReadKeys: 1024,
  requestsInFlightMax: 1024,
  replyBytesPause: 1 * MIB,
  readAheadBytesMax: 512 * MIB,
  replyBytesMax: 128 * MIB,
  pushBytesMax: 32 * MIB,
  unreadReplyMsMax: 30_000,
  stopMsMax: 3_000,
  sweepMs: 100,
  sweepGapMsMax: 200,
  gatherBytesMax: LARGE_VALUE_BYTES_MAX + MIB,
  heldBytesMax: 256 * MIB,
  writeFrameBytesMax: CLIENT_FRAME_BYTES_MAX,
  largeBytes: LARGE_BYTES,
  scanCursorsMax: 16_384,

  peerQueuedBytesMax: 64 * MIB,
  gossipQueuedBytesMax: 256 * KIB,
  peerBundleBytes: 1 * MIB,
  peerForwardsMax: 65_536,
  forwardMsMax: 5_000,
  peerHandshakeMsMax: 2_000,
  peerPingMs: 100,
  peerIdlePingMs: 500,
  peerSilentMsMax: 2_000,
  reconnectMsMin: 50,
  reconnectMsMax: 1_000,
};

/** Asserts the relations between limits that the server relies on. */
export function assertServerLimits(limits: ServerLimits): void {
  assert(limits.connectionsMax >= 1, "connectionsMax must allow a connection");
  assert(limits.requestsInFlightMax >= 1, "requestsInFlightMax must allow a request");
  assert(limits.replyBytesPause <= limits.replyBytesMax, "reading must pause before a connection is closed");
  assert(
    limits.pushBytesMax <= limits.replyBytesMax,
    "a subscriber must not be allowed more unread bytes than others",
  );
  assert(limits.gatherBytesMax < limits.replyBytesMax, "a gathered reply must not close its connection");
  assert(limits.replyBytesPause <= limits.gatherBytesMax, "unread replies must leave room to gather one");
  assert(limits.sweepMs > 0, "deadlines must be checked");
  assert(
    limits.peerPingMs <= limits.peerIdlePingMs,
    "a watched peer must be pinged at least as often as others",
  );
  assert(
    limits.peerIdlePingMs * 4 <= limits.peerSilentMsMax,
    "a peer must have most of `peerSilentMsMax` to answer a ping",
  );
  assert(limits.peerBundleBytes <= limits.peerQueuedBytesMax, "a bundle must fit into a peer's queue");
  assert(limits.reconnectMsMin <= limits.reconnectMsMax, "the first wait must not be the longest");
}
