/**
 * Packs the messages of a turn of the event loop into one frame for each node, and unpacks received frames.
 *
 * Siblings that replicas accepted during a partition can merge into a record that exceeds the frame limit.
 * Such a frame is sent in parts.
 */
import { ByteWriter } from "../../protocol/cbor.ts";
import type { Features } from "../../protocol/features.ts";
import type { NodeId } from "../../protocol/ids.ts";
import { PEER_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import { decodeReplicaMessages, encodeReplicaMessage, type ReplicaMessage } from "./replica-messages.ts";

export interface ReplicaFramesDependencies {
  readonly features: Features;
  /** Sends the body of a frame, which is borrowed. It may get lost. */
  readonly send: (node: NodeId, body: Uint8Array) => void;
  readonly receive: (from: NodeId, message: ReplicaMessage) => void;
  readonly takeId: () => number;
}

type Part = Extract<ReplicaMessage, { readonly kind: "part" }>;

/** A frame that has grown to this size is sent before the end of the turn. */
const FLUSH_BYTES = 1024 * 1024;
/** Leaves room for the headers of a frame and of a part. */
const BODY_BYTES_MAX = PEER_FRAME_BYTES_MAX - 1024;

export class ReplicaFrames {
  readonly #deps: ReplicaFramesDependencies;
  readonly #outgoing = new Map<NodeId, ByteWriter>();
  /** By sender: the parts of a frame that have arrived. */
  readonly #incoming = new Map<NodeId, { readonly id: number; readonly body: ByteWriter }>();

  constructor(deps: ReplicaFramesDependencies) {
    this.#deps = deps;
  }

  add(node: NodeId, message: ReplicaMessage): void {
    let writer = this.#outgoing.get(node);
    if (writer === undefined) {
      writer = new ByteWriter();
      this.#outgoing.set(node, writer);
    }
    encodeReplicaMessage(writer, message);
    if (writer.length > FLUSH_BYTES) this.#flush(node, writer);
  }

  endTurn(): void {
    for (const [node, writer] of this.#outgoing) if (writer.length > 0) this.#flush(node, writer);
  }

  received(from: NodeId, body: Uint8Array): void {
    decodeReplicaMessages(body, (message) => {
      if (message.kind === "part") this.#receivePart(from, message);
      else this.#deps.receive(from, message);
    });
  }

  disconnected(node: NodeId): void {
    this.#outgoing.delete(node);
    this.#incoming.delete(node);
  }

  /**
   * Until the cluster supports parts, an oversized frame is dropped, because its receiver would close the
   * connection.
   */
  #flush(node: NodeId, writer: ByteWriter): void {
    const { features, send } = this.#deps;
    if (writer.length <= BODY_BYTES_MAX) send(node, writer.view());
    else if (features.isActive("replicaFrameParts")) this.#sendParts(node, writer.view());
    writer.reset();
  }

  #sendParts(node: NodeId, body: Uint8Array): void {
    const id = this.#deps.takeId();
    for (let offset = 0; offset < body.length; offset += BODY_BYTES_MAX) {
      const end = offset + BODY_BYTES_MAX;
      const writer = new ByteWriter();
      encodeReplicaMessage(writer, {
        kind: "part",
        id,
        offset,
        more: end < body.length,
        bytes: body.subarray(offset, end),
      });
      this.#deps.send(node, writer.view());
    }
  }

  /** If a part is lost, the whole frame is lost. */
  #receivePart(from: NodeId, { bytes, id, more, offset }: Part): void {
    const frame = offset === 0 ? { id, body: new ByteWriter() } : this.#incoming.get(from);
    this.#incoming.delete(from);
    if (frame?.id !== id || frame.body.length !== offset) return;
    frame.body.append(bytes);
    if (more) this.#incoming.set(from, frame);
    else decodeReplicaMessages(frame.body.view(), (message) => this.#deps.receive(from, message));
  }
}
