import { REASONS } from "../../protocol/error-reasons.ts";
import type { ErrorName } from "../../protocol/errors.ts";
import {
  encodePreambleReply,
  PEER_VERSION,
  PREAMBLE_FIRST_BYTE,
  PROTOCOL_VERSION,
  PROTOCOL_VERSION_MAX,
  parsePreamble,
} from "../../protocol/preamble.ts";
import type { Connection, Env, Log } from "../env/env.ts";
import { concatBytes, utf8 } from "../lib/bytes.ts";
import { OutdatedClient, UPGRADE_CLIENT } from "./outdated-client.ts";
import type { RefusalLog } from "./refusal-log.ts";
import type { ServerConnection } from "./server-connection.ts";
import { isHttpRequest, WRONG_PORT_RESPONSE } from "./wrong-port.ts";

/**
 * Accepts a connection once its protocol is known. Each method returns the object that serves the connection
 * from then on, or `undefined` if it refused the connection and told the client why.
 */
export interface ProtocolAcceptor {
  /** `deadlineMs`: when the first complete command must have arrived, on the monotonic clock. */
  acceptRedis(connection: Connection, deadlineMs: number): ServerConnection | undefined;
  acceptClient(connection: Connection, version: number): ServerConnection | undefined;
  acceptPeer(connection: Connection): ServerConnection | undefined;
}

const ONLY_TLS = REASONS.needsTls.text;

/**
 * A new connection whose protocol is not known yet. It may be silent for any time, as the idle connections of
 * a pool are. From its first byte, it has `handshakeMsMax` to complete its preamble or first command.
 */
export class Handshake implements ServerConnection {
  readonly enforcesTls = true;
  readonly #connection: Connection;
  readonly #log: Log;
  readonly #refusals: RefusalLog;
  readonly #clock: Env["clock"];
  readonly #handshakeMsMax: number;
  #deadlineMs = Number.POSITIVE_INFINITY;
  readonly #acceptor: ProtocolAcceptor;
  readonly #requiresTls: boolean;
  #bytes: Uint8Array = new Uint8Array(0);
  #outdated: OutdatedClient | undefined;

  constructor(
    connection: Connection,
    { clock, log }: Pick<Env, "clock" | "log">,
    refusals: RefusalLog,
    handshakeMsMax: number,
    acceptor: ProtocolAcceptor,
    requiresTls: boolean,
  ) {
    this.#connection = connection;
    this.#log = log;
    this.#refusals = refusals;
    this.#clock = clock;
    this.#handshakeMsMax = handshakeMsMax;
    this.#acceptor = acceptor;
    this.#requiresTls = requiresTls;
  }

  received(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    if (this.#outdated !== undefined) {
      this.#outdated.received(bytes);
      return;
    }
    if (this.#bytes.length === 0) this.#deadlineMs = this.#clock.nowMs() + this.#handshakeMsMax;
    const all = this.#bytes.length === 0 ? bytes : concatBytes([this.#bytes, bytes]);
    if (isHttpRequest(all)) {
      this.#connection.send(WRONG_PORT_RESPONSE);
      this.#connection.finish();
      return;
    }
    if (this.#requiresTls && this.#connection.encryption === undefined) {
      if (all[0] === PREAMBLE_FIRST_BYTE) this.#refuse("UNAUTHENTICATED", ONLY_TLS);
      else this.#refuseRedis();
      return;
    }
    if (all[0] !== PREAMBLE_FIRST_BYTE) {
      this.#acceptor.acceptRedis(this.#connection, this.#deadlineMs)?.received(all);
      return;
    }
    const preamble = parsePreamble(all, 0);
    if (preamble.kind === "incomplete") {
      this.#bytes = all;
      return;
    }
    if (preamble.kind === "malformed") {
      this.#refuse("BAD_FRAME", preamble.message);
      return;
    }
    const { role, low, high } = preamble;
    const [lowest, highest] =
      role === "client" ? [PROTOCOL_VERSION, PROTOCOL_VERSION_MAX] : [PEER_VERSION, PEER_VERSION];
    if (low > highest) {
      this.#refuse(
        "UNSUPPORTED_VERSION",
        `this node speaks versions ${lowest} to ${highest}, the caller ${low} to ${high}`,
      );
      return;
    }
    const version = Math.min(high, highest);
    this.#connection.send(encodePreambleReply(undefined, version));
    const rest = all.subarray(preamble.length);
    if (version < lowest) {
      this.#logRefusal("UNSUPPORTED_VERSION", UPGRADE_CLIENT);
      this.#outdated = new OutdatedClient(this.#connection);
      this.#outdated.received(rest);
      return;
    }
    const accepted =
      role === "client"
        ? this.#acceptor.acceptClient(this.#connection, version)
        : this.#acceptor.acceptPeer(this.#connection);
    if (rest.length > 0) accepted?.received(rest);
  }

  drained(): void {}

  ended(): void {
    this.#connection.finish();
  }

  closed(): void {}

  sweep(nowMs: number): void {
    if (nowMs < this.#deadlineMs) return;
    this.#log.info("closed a connection: no preamble or command came in time", {
      remote: this.#connection.remote,
      bytes: this.#bytes.length,
    });
    this.#connection.destroy();
  }

  stop(): void {
    this.#connection.finish();
  }

  #refuseRedis(): void {
    this.#connection.send(utf8(`-ERR ${ONLY_TLS}\r\n`));
    this.#connection.finish();
  }

  #logRefusal(error: ErrorName, reason: string): void {
    this.#refusals.warn("refused a connection", { remote: this.#connection.remote, error, reason });
  }

  #refuse(error: ErrorName, message: string): void {
    this.#logRefusal(error, message);
    this.#connection.send(encodePreambleReply(error, 0, message));
    this.#connection.finish();
  }
}
