/**
 * Encodes and decodes requests as frames. `README.md` describes each body in a table, and `request-kinds.ts`
 * writes and reads the bodies.
 *
 * A body is one CBOR array of exactly the items that its table lists. A malformed body is answered with an
 * error and the connection goes on: unlike a malformed frame, it leaves no doubt about where the next frame
 * begins.
 */

import { type ByteWriter, CborReader } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import {
  beginFrame,
  endFrame,
  FLAG_CALLER,
  FLAG_CATCH_UP,
  FLAG_CLOCK,
  FLAG_FORWARDED,
  FLAG_LIMIT,
  FLAG_MAY_RETURN,
  FLAG_NO_TOUCH,
  FLAG_READ_MARK,
  type Frame,
} from "../frame.ts";
import type { NodeId } from "../ids.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../limits.ts";
import type { ClientRequest } from "../messages.ts";
import { COORDINATED, coordinated, isAtomicRequest } from "./coordinated.ts";
import { decodeMark, encodeMark, hasMark } from "./read-mark.ts";
import { kindOfType, REQUEST_KINDS } from "./request-kinds.ts";

/**
 * Writes a request as a frame of at most `bytesMax`. If the request exceeds a limit, writes nothing and
 * throws `ProtocolError` (TOO_LARGE, BAD_REQUEST).
 */
export function encodeRequest(
  writer: ByteWriter,
  request: ClientRequest,
  requestId: number,
  flags = 0,
  bytesMax = CLIENT_FRAME_BYTES_MAX,
): void {
  const kind = REQUEST_KINDS[request.kind];
  const caller = (flags & FLAG_FORWARDED) === 0 ? undefined : request.caller;
  const clock = request.clock;
  const limit = clock === undefined ? undefined : request.timestampLimit;
  const isMarked = hasMark(request);
  const more =
    (caller === undefined ? 0 : FLAG_CALLER) |
    (clock === undefined ? 0 : FLAG_CLOCK) |
    (limit === undefined ? 0 : FLAG_LIMIT) |
    (request.catchesUp && clock === undefined ? FLAG_CATCH_UP : 0) |
    (request.isNoTouch ? FLAG_NO_TOUCH : 0) |
    (request.mayReturn ? FLAG_MAY_RETURN : 0) |
    (isMarked ? FLAG_READ_MARK : 0);
  const type = request.isCoordinated ? COORDINATED : kind.type;
  const mark = beginFrame(writer, type, flags | more, requestId);
  try {
    if (type === COORDINATED) writer.uint(kind.type);
    kind.encode(writer, request);
    if (caller !== undefined) {
      writer.text(caller.user);
      writer.bool(caller.isCommand);
    }
    if (clock !== undefined) writer.uint(clock);
    if (limit !== undefined) writer.uint(limit);
    if (isMarked) encodeMark(writer, request);
    // The length of the finished frame, without its 4-byte length field. At this point the length field is
    // written and the 4-byte checksum is not, so the two cancel out.
    const length = writer.length - mark;
    if (length > bytesMax) {
      throw new ProtocolError(
        "TOO_LARGE",
        `a ${request.kind} takes a frame of ${length} bytes, at most ${bytesMax} are allowed`,
      );
    }
  } catch (error) {
    writer.truncate(mark);
    throw error;
  }
  endFrame(writer, mark);
}

/** Decodes a request from a client. Unlike a node, a client may send neither a caller nor a mark. */
export function decodeRequest(frame: Frame): ClientRequest {
  return decode(frame, undefined);
}

/**
 * Decodes a request that `peer` has forwarded, with its caller and mark. Byte strings in the result may be
 * views of the frame's body. Throws `ProtocolError` (BAD_REQUEST, TOO_LARGE), which should be sent back as
 * the response to this frame.
 */
export function decodeForwarded(frame: Frame, peer: NodeId): ClientRequest {
  const request = decode(frame, peer);
  if ((frame.flags & FLAG_MAY_RETURN) !== 0) request.mayReturn = true;
  if ((frame.flags & (FLAG_CLOCK | FLAG_CATCH_UP)) === FLAG_CATCH_UP) request.catchesUp = true;
  return (frame.flags & FLAG_NO_TOUCH) === 0 ? request : { ...request, isNoTouch: true };
}

function decode(frame: Frame, peer: NodeId | undefined): ClientRequest {
  const reader = new CborReader(frame.body);
  const request = frame.type === COORDINATED ? decodeCoordinated(reader) : decodeBody(frame.type, reader);
  const hasCaller = peer !== undefined && (frame.flags & FLAG_CALLER) !== 0;
  if (hasCaller) request.caller = { user: reader.text(), isCommand: reader.bool() };
  if ((frame.flags & FLAG_CLOCK) !== 0) {
    request.clock = reader.uint();
    if ((frame.flags & FLAG_LIMIT) !== 0) request.timestampLimit = reader.uint();
  }
  if (peer !== undefined && (frame.flags & FLAG_READ_MARK) !== 0) decodeMark(reader, request, peer);
  reader.expectEnd();
  return request;
}

function decodeBody(type: number, reader: CborReader): ClientRequest {
  const kind = kindOfType(type);
  if (kind === undefined) throw new ProtocolError("BAD_REQUEST", `there is no request of type ${type}`);
  return kind.decode(reader);
}

function decodeCoordinated(reader: CborReader): ClientRequest {
  const request = decodeBody(reader.uint(), reader);
  if (isAtomicRequest(request)) return coordinated(request);
  throw new ProtocolError("BAD_REQUEST", `the coordinator takes no ${request.kind}`);
}
