/**
 * A long frame between nodes is sent in parts, so that other frames can pass it. Each part names a _lane_ in
 * place of a request id. A lane carries one frame at a time, and the parts of several lanes may alternate.
 */
import type { ByteWriter } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import { FIRST_RELEASE, levelOf, type Program } from "../features.ts";
import { beginFrame, endFrame, type Frame, FrameReader } from "../frame.ts";
import { PEER_FRAME_BYTES_MAX } from "../limits.ts";
import { PEER_TYPES } from "./peer-codec.ts";

/** Bounds the incomplete frames that a receiver holds for one connection. */
const LANES = 4;

/** The number of lanes that a peer accepts. `connection` is "outgoing" if the sender has opened it. */
export function lanesOf(connection: "outgoing" | "incoming", peer: Program = FIRST_RELEASE): number {
  if (peer.featureLevel >= levelOf("partLanes").level) return LANES;
  return connection === "outgoing" && peer.featureLevel >= levelOf("messageParts").level ? 1 : 0;
}

export function encodePart(writer: ByteWriter, lane: number, bytes: Uint8Array): void {
  const mark = beginFrame(writer, PEER_TYPES.part, 0, lane);
  writer.append(bytes);
  endFrame(writer, mark);
}

/** Reassembles the frames that arrive in parts on one connection. */
export class FrameParts {
  readonly #lanes = Array.from({ length: LANES }, () => new FrameReader(PEER_FRAME_BYTES_MAX));

  /** The full length of the incomplete frames. */
  get announcedBytes(): number {
    return this.#lanes.reduce((sum, lane) => sum + lane.announcedBytes, 0);
  }

  /** Returns the frame that `part` completes, if any. Throws `ProtocolError`. */
  add({ requestId, body }: Frame): Frame | undefined {
    const lane = this.#lanes[requestId];
    if (lane === undefined)
      throw new ProtocolError("BAD_FRAME", `a part names lane ${requestId}, but there are only ${LANES}`);
    lane.push(body);
    return lane.next();
  }
}
