import { ByteWriter } from "../../protocol/cbor.ts";
import { REQUEST_TYPES } from "../../protocol/client/request-kinds.ts";
import { encodeResponse } from "../../protocol/client/response-codec.ts";
import { errorResponse, ProtocolError } from "../../protocol/errors.ts";
import { THIS_PROGRAM } from "../../protocol/feature-level.ts";
import { FrameReader } from "../../protocol/frame.ts";
import { PROTOCOL_VERSION } from "../../protocol/preamble.ts";
import type { Connection } from "../env/env.ts";

export const UPGRADE_CLIENT = `this client is too old: upgrade the client library or program to Flotilla ${THIS_PROGRAM.version}, or make it offer protocol version ${PROTOCOL_VERSION}`;

/** The client has not logged in, so it gets little memory. Its first request is normally short. */
const FRAME_BYTES_MAX = 64 * 1024;

/**
 * Refuses the first requests of a client that offers only protocol versions below `PROTOCOL_VERSION`, and
 * closes its connection. The node cannot refuse the preamble instead, because those client libraries would
 * reconnect until their timeout. They report the error of a request at once.
 */
export class OutdatedClient {
  readonly #connection: Connection;
  readonly #frames = new FrameReader(FRAME_BYTES_MAX);
  #isRefused = false;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  received(bytes: Uint8Array): void {
    if (this.#isRefused) return;
    const writer = new ByteWriter();
    this.#frames.push(bytes);
    try {
      for (let frame = this.#frames.next(); frame !== undefined; frame = this.#frames.next()) {
        // The libraries repeat a login after any other error.
        const error = frame.type === REQUEST_TYPES.authenticate ? "UNAUTHENTICATED" : "UNSUPPORTED_VERSION";
        encodeResponse(writer, errorResponse(error, UPGRADE_CLIENT), frame.requestId);
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      encodeResponse(writer, errorResponse("UNSUPPORTED_VERSION", UPGRADE_CLIENT), 0);
    }
    if (writer.length === 0) return;
    this.#isRefused = true;
    this.#connection.send(writer.view());
    this.#connection.finish();
  }
}
