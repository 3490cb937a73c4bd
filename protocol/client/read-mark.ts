/**
 * The mark of a forwarded read names the group and the term of the sender's replica. The leader counts it
 * like the sender's reply to a heartbeat (`docs/internals/decisions/reads.md#read-confirmations`).
 *
 * The mark to send and the mark that was received are separate fields, so that a relay cannot pass a mark on.
 */
import type { ByteWriter, CborReader } from "../cbor.ts";
import type { GroupId, NodeId, Term } from "../ids.ts";
import type { ClientRequest } from "../messages.ts";

/** Marks a read in place, for one attempt. Call `clearMark` once the read is encoded. */
export function setMark(request: ClientRequest, group: GroupId, term: Term): void {
  request.ownGroup = group;
  request.ownTerm = term;
}

export function clearMark(request: ClientRequest): void {
  if (hasMark(request)) request.ownTerm = undefined;
}

export function hasMark(request: ClientRequest): boolean {
  return request.ownTerm !== undefined;
}

export function encodeMark(writer: ByteWriter, request: ClientRequest): void {
  writer.uint(request.ownGroup!);
  writer.uint(request.ownTerm!);
}

/** Reads a mark into `request`. `sender` is the peer at the other end of the connection. */
export function decodeMark(reader: CborReader, request: ClientRequest, sender: NodeId): void {
  request.sender = sender;
  request.senderGroup = reader.uint();
  request.senderTerm = reader.uint();
}

/** Returns the peer that has sent the read, if its mark names this group and term. */
export function markedBy(request: ClientRequest, group: GroupId, term: Term): NodeId | undefined {
  const { sender, senderGroup, senderTerm } = request;
  return senderGroup === group && senderTerm === term ? sender : undefined;
}
