import { ByteWriter } from "../../../protocol/cbor.ts";
import { encodeRequest } from "../../../protocol/client/request-codec.ts";
import { decodeResponse } from "../../../protocol/client/response-codec.ts";
import { FrameReader } from "../../../protocol/frame.ts";
import { PEER_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import type { ClientRequest, ClientResponse } from "../../../protocol/messages.ts";
import { encodePreamble, parsePreambleReply } from "../../../protocol/preamble.ts";
import { RawClient } from "./raw-client.ts";

/** A client of the binary protocol. */
export class BinaryClient {
  readonly raw: RawClient;
  readonly #reader = new FrameReader(PEER_FRAME_BYTES_MAX);
  readonly #responses: { id: number; response: ClientResponse }[] = [];

  private constructor(raw: RawClient) {
    this.raw = raw;
  }

  static async connect(port: number, versionMax?: number): Promise<BinaryClient> {
    const raw = await RawClient.connect(port);
    raw.write(encodePreamble("client", 1, versionMax));
    const reply = parsePreambleReply(await raw.take(8), 0);
    if (reply.kind !== "reply" || reply.error !== undefined) throw new Error(JSON.stringify(reply));
    return new BinaryClient(raw);
  }

  send(request: ClientRequest, id: number): void {
    const writer = new ByteWriter();
    encodeRequest(writer, request, id);
    this.raw.write(writer.view());
  }

  /** Waits for the next response, in the order of arrival. */
  next(): Promise<{ id: number; response: ClientResponse }> {
    return this.raw.until(() => {
      this.#reader.push(this.raw.received);
      this.raw.received = Buffer.alloc(0);
      for (let frame = this.#reader.next(); frame !== undefined; frame = this.#reader.next()) {
        this.#responses.push({ id: frame.requestId, response: decodeResponse(frame) });
      }
      const first = this.#responses.shift();
      if (first === undefined && this.raw.over) throw new Error("the connection ended");
      return first;
    });
  }
}
