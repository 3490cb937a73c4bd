import type { ByteWriter } from "../../../protocol/cbor.ts";
import { encodeObject } from "../../../protocol/cbor-object.ts";
import type { ReplySink, RequestHandler } from "../../../protocol/client/request-handler.ts";
import { RESPONSE_TYPES } from "../../../protocol/client/response-codec.ts";
import { beginFrame, endFrame } from "../../../protocol/frame.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";

/** A connection whose client subscribed to topology changes. */
export interface TopologySubscriber {
  /**
   * The `view` number of the last topology that this subscriber received, or `undefined` if it has none yet.
   */
  readonly knownView: number | undefined;
  /** Sends a topology. Does nothing while the client has unread replies: a later sweep tries again. */
  pushTopology(update: TopologyUpdate): void;
}

/** One topology for all subscribers. Its body is encoded once. */
export interface TopologyUpdate {
  readonly view: number;
  readonly byteLength: number;
  write(writer: ByteWriter, requestId: number): void;
}

/**
 * The maximum number of bytes that one sweep pushes. With very many subscribers an update takes several
 * sweeps.
 */
const SWEEP_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Pushes the topology to subscribers after a change of members, replicas or leaders. It compares several
 * times a second, so the changes in between (the elections after a node failed, for example) are one push. A
 * client that has not read the last push is skipped and later gets only the latest topology, so slow clients
 * cost the node no memory.
 */
export class TopologyFeed implements ReplySink {
  readonly #handler: RequestHandler;
  readonly #subscribers = new Set<TopologySubscriber>();
  #latest: TopologyUpdate | undefined;

  constructor(handler: RequestHandler) {
    this.#handler = handler;
  }

  add(subscriber: TopologySubscriber): void {
    this.#subscribers.add(subscriber);
  }

  remove(subscriber: TopologySubscriber): void {
    this.#subscribers.delete(subscriber);
  }

  /** Pushes the topology if it has changed. The server calls it several times a second. */
  sweep(): void {
    if (this.#subscribers.size === 0) return;
    const known = this.#latest?.view;
    this.#handler.execute({ kind: "topology", known, subscribe: false }, this, 0, "redirect");
    const latest = this.#latest;
    if (latest === undefined) return;
    let bytes = 0;
    for (const subscriber of this.#subscribers) {
      if (subscriber.knownView === latest.view) continue;
      if (bytes > 0 && bytes + latest.byteLength > SWEEP_BYTES_MAX) return;
      bytes += latest.byteLength;
      subscriber.pushTopology(latest);
    }
  }

  reply(_requestId: number, response: ClientResponse): void {
    if (response.kind !== "topology") return;
    const body = encodeObject(response.topology).slice();
    this.#latest = {
      view: response.topology.view,
      byteLength: body.length,
      write: (writer, requestId) => {
        const mark = beginFrame(writer, RESPONSE_TYPES.topology, 0, requestId);
        writer.append(body);
        endFrame(writer, mark);
      },
    };
  }
}
