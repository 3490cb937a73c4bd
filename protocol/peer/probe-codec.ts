/**
 * The frames with which a leader confirms reads (`docs/internals/decisions/reads.md#read-confirmations`). A
 * probe lists groups, and its reply lists the receiver's term in each of them. Both have the probe's number
 * as their request id.
 */
import { type ByteWriter, CborReader } from "../cbor.ts";
import { beginFrame, endFrame, type Frame } from "../frame.ts";
import { type GroupId, groupId, type Term, term } from "../ids.ts";
import { SHARDS_MAX } from "../limits.ts";
import { PEER_TYPES } from "./peer-codec.ts";

export function encodeProbe(writer: ByteWriter, id: number, groups: readonly GroupId[]): void {
  encodeNumbers(writer, PEER_TYPES.probe, id, groups);
}

export function encodeTerms(writer: ByteWriter, id: number, terms: readonly Term[]): void {
  encodeNumbers(writer, PEER_TYPES.terms, id, terms);
}

/** Throws `ProtocolError` (BAD_REQUEST) if the frame is malformed. */
export function decodeProbe(frame: Frame): GroupId[] {
  return decodeNumbers(frame).map(groupId);
}

/** Throws `ProtocolError` (BAD_REQUEST) if the frame is malformed. */
export function decodeTerms(frame: Frame): Term[] {
  return decodeNumbers(frame).map(term);
}

function encodeNumbers(writer: ByteWriter, type: number, id: number, numbers: readonly number[]): void {
  const mark = beginFrame(writer, type, 0, id);
  writer.arrayHeader(numbers.length);
  for (const number of numbers) writer.uint(number);
  endFrame(writer, mark);
}

function decodeNumbers({ body }: Frame): number[] {
  const reader = new CborReader(body);
  const count = reader.arrayHeader();
  if (count < 0 || count > SHARDS_MAX + 1) reader.refuse("a list of groups or terms with a wrong length");
  const numbers: number[] = [];
  while (numbers.length < count) numbers.push(reader.uint());
  reader.expectEnd();
  return numbers;
}
