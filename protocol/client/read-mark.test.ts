import { expect, test } from "bun:test";
import { ByteWriter } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import { FLAG_FORWARDED, type Frame, FrameReader } from "../frame.ts";
import { groupId, nodeId, term } from "../ids.ts";
import type { ClientRequest } from "../messages.ts";
import { clearMark, markedBy, setMark } from "./read-mark.ts";
import { decodeForwarded, decodeRequest, encodeRequest } from "./request-codec.ts";

const [GROUP, TERM, PEER] = [groupId(3), term(70_000), nodeId("n2")];

function markedRead(): ClientRequest {
  const read = { kind: "get", key: Uint8Array.of(1), consistency: "linearizable" } as const;
  setMark(read, GROUP, TERM);
  return read;
}

function frameOf(request: ClientRequest): Frame {
  const writer = new ByteWriter();
  encodeRequest(writer, request, 1, FLAG_FORWARDED);
  const reader = new FrameReader(1024);
  reader.push(writer.copy());
  return reader.next()!;
}

test("a mark counts for the peer that has sent it, also with a caller and NO-TOUCH", () => {
  const caller = { user: "app", isCommand: true };
  const received = decodeForwarded(frameOf({ ...markedRead(), caller, isNoTouch: true }), PEER);
  expect(markedBy(received, GROUP, TERM)).toBe(PEER);
  expect(received.caller).toEqual(caller);
});

test("neither a received mark nor a cleared one is sent", () => {
  const read = markedRead();
  expect(frameOf(decodeForwarded(frameOf(read), PEER)).flags).toBe(FLAG_FORWARDED);
  clearMark(read);
  expect(frameOf(read).flags).toBe(FLAG_FORWARDED);
});

test("a client's request with a mark is malformed", () => {
  expect(() => decodeRequest(frameOf(markedRead()))).toThrow(ProtocolError);
});
