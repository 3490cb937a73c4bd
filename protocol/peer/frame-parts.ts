/**
 * A long frame between nodes is sent in parts, so that other frames can pass it. Each part names a _lane_ in
 * place of a request id. A lane carries one frame at a time, and the parts of several lanes may alternate.
 */
import type { ByteWriter } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import { beginFrame, endFrame, type Frame, FrameReader } from "../frame.ts";
import { LARGE_FRAME_BYTES_MAX } from "../limits.ts";
import { PEER_TYPES } from "./peer-codec.ts";

/** Bounds the incomplete frames that a receiver holds for one connection. */
export const LANES = 4;

export function encodePart(writer: ByteWriter, lane: number, bytes: Uint8Array): void {
  const mark = beginFrame(writer, PEER_TYPES.part, 0, lane);
  writer.append(bytes);
  endFrame(writer, mark);
}

/** Reassembles the frames that arrive in parts on one connection. */
export class FrameParts {
  readonly #lanes = Array.from({ length: LANES }, () => new FrameReader(LARGE_FRAME_BYTES_MAX));

  /** The full length of the incomplete frames. */
  get announcedBytes(): number {
    return this.#lanes.reduce((sum, lane) => sum + lane.announcedBytes, 0);
  }

  /** The full length of the incomplete frame that `part` continues, or 0 if it begins one. */
  lengthOf({ requestId }: Frame): number {
    return this.#lanes[requestId]?.announcedBytes ?? 0;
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
