import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { ClientResponse, ErrorResponse, KeyValue, Scan } from "../../protocol/messages.ts";
import { mergeParts } from "../data/scan-pages.ts";

/**
 * Gathers a scan of all shards. Each group or shard responds with its part, and the caller gets the parts
 * merged in key order. If one part fails, so does the whole scan.
 */
export class GatherScan implements ReplySink {
  readonly #scan: Scan;
  readonly #sink: ReplySink;
  readonly #requestId: number;
  readonly #parts: { entries: readonly KeyValue[]; more: boolean }[] = [];
  #missing: number;
  #error: ErrorResponse | undefined;

  constructor(scan: Scan, parts: number, sink: ReplySink, requestId: number) {
    this.#scan = scan;
    this.#missing = parts;
    this.#sink = sink;
    this.#requestId = requestId;
  }

  reply(_shard: number, response: ClientResponse): void {
    if (response.kind === "error") this.#error ??= response;
    else if (response.kind === "entries") this.#parts.push(response);
    this.#missing--;
    if (this.#missing > 0) return;
    this.#sink.reply(this.#requestId, this.#error ?? mergeParts(this.#parts, this.#scan.limit));
  }
}
