import { type BytesReply, RespReplyReader } from "../../../protocol/resp/resp-reply.ts";
import type { Connection, ConnectionHandler, Timer } from "../../env/env.ts";
import { parseAddress } from "../../lib/address.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { ConnectionEnv, ConnectionOptions } from "../connection.ts";

/**
 * The result of one attempt. `refused`: the node rejected the login or the keyspace, and the command was not
 * sent.
 */
export type Delivery =
  | { readonly kind: "reply"; readonly reply: BytesReply }
  | { readonly kind: "refused"; readonly error: string }
  | { readonly kind: "lost"; readonly reason: string; readonly wasSent: boolean };

export interface Attempt {
  readonly command: Uint8Array;
  /** Set by the connection. */
  wasSent: boolean;
  /** Set by the caller. The command is not sent any more. */
  isAbandoned: boolean;
  done(delivery: Delivery): void;
}

export interface RedisConnectionSetup extends ConnectionEnv, ConnectionOptions {
  /**
   * HELLO and SELECT. Other commands wait for their replies, or they could run as another user or in another
   * keyspace.
   */
  readonly greeting: readonly Uint8Array[];
  /** Resolves if the node answers on its other connection. */
  ping(address: string): Promise<unknown>;
  /**
   * Called after the greeting. Resolves to an error if SELECT has found another keyspace with the same name.
   */
  readonly validateKeyspace: ((address: string) => Promise<string | undefined>) | undefined;
}

/** The owner of a connection that has subscriptions or other state. */
export interface RedisListener {
  /** Sees all that follows the greeting. `true`: it is a message, and not the reply to the next command. */
  takes(reply: BytesReply): boolean;
  closed(reason: string): void;
}

/** A pipelined RESP3 connection to a node. It never reconnects. */
export class CommandConnection implements ConnectionHandler {
  readonly address: string;
  readonly #setup: RedisConnectionSetup;
  readonly #listener: RedisListener | undefined;
  readonly #connection: Connection | undefined;
  readonly #reader = new RespReplyReader<Uint8Array>((bulk) => bulk.slice());
  #unsent: Attempt[] = [];
  /** In the order of sending. */
  readonly #sent: Attempt[] = [];
  #greetingRepliesLeft: number;
  #timer: Timer | undefined;
  #isReady = false;
  #isClosed = false;

  /** `address` must be valid. */
  constructor(address: string, setup: RedisConnectionSetup, listener?: RedisListener) {
    this.#listener = listener;
    this.address = address;
    this.#setup = setup;
    this.#greetingRepliesLeft = setup.greeting.length;
    const { host, port } = parseAddress(address)!;
    this.#timer = setup.clock.timer(setup.connectTimeoutMs, () =>
      this.close(`no connection in ${setup.connectTimeoutMs} ms`),
    );
    this.#connection = setup.transport.connect(host, port, this);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  send(attempt: Attempt): void {
    if (this.#isClosed) attempt.done({ kind: "lost", reason: "cannot connect", wasSent: false });
    else if (this.#unsent.push(attempt) === 1) this.#setup.clock.endOfTurn(() => this.#flush());
  }

  close(reason: string): void {
    this.#end(reason, ({ wasSent }) => ({ kind: "lost", reason, wasSent }));
  }

  opened(connection: Connection): void {
    if (this.#isClosed) return;
    connection.send(concatBytes(this.#setup.greeting));
    this.#watchSilence();
  }

  received(_connection: Connection, bytes: Uint8Array): void {
    let replies: BytesReply[];
    try {
      replies = this.#reader.read(bytes);
    } catch (error) {
      this.close((error as Error).message);
      return;
    }
    for (const reply of replies) {
      if (this.#greetingRepliesLeft === 0) {
        if (this.#listener?.takes(reply) === true) continue;
        const attempt = this.#sent.shift();
        attempt?.done({ kind: "reply", reply });
      } else if (reply instanceof Error) this.#refuse(reply.message);
      else if (--this.#greetingRepliesLeft === 0) this.#finishGreeting();
    }
    this.#watchSilence();
  }

  ended(): void {
    this.close("the node closed the connection");
  }

  closed(_connection: Connection, error: Error | undefined): void {
    this.close(error?.message ?? "the node closed the connection");
  }

  #finishGreeting(): void {
    const { validateKeyspace } = this.#setup;
    const finish = (error: string | undefined): void => {
      if (error !== undefined) this.#refuse(error);
      this.#isReady = true;
      this.#flush();
    };
    if (validateKeyspace === undefined) finish(undefined);
    else validateKeyspace(this.address).then(finish, ({ message }: Error) => this.close(message));
  }

  #flush(): void {
    if (this.#isClosed || !this.#isReady) return;
    const attempts = this.#unsent.filter(({ isAbandoned }) => !isAbandoned);
    this.#unsent = [];
    if (attempts.length === 0) return;
    for (const attempt of attempts) {
      attempt.wasSent = true;
      this.#sent.push(attempt);
    }
    this.#connection!.send(concatBytes(attempts.map(({ command }) => command)));
    if (this.#timer === undefined) this.#watchSilence();
  }

  /**
   * A blocked command is silent, too. So the connection is lost only if the node does not answer a ping
   * either.
   */
  #watchSilence(): void {
    const { clock, ping, quietMs, silenceMs } = this.#setup;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#isClosed || (this.#sent.length === 0 && this.#greetingRepliesLeft === 0)) return;
    const probe = (): void => {
      const timer = clock.timer(silenceMs, () => this.close(`the node was silent for ${silenceMs} ms`));
      this.#timer = timer;
      const answered = (): void => {
        if (this.#timer !== timer) return;
        timer.cancel();
        this.#timer = clock.timer(silenceMs, probe);
      };
      ping(this.address).then(answered, () => undefined);
    };
    this.#timer = clock.timer(quietMs, probe);
  }

  #refuse(error: string): void {
    this.#end(error, () => ({ kind: "refused", error }));
  }

  #end(reason: string, deliveryOf: (attempt: Attempt) => Delivery): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#connection?.destroy();
    const attempts = [...this.#sent.splice(0), ...this.#unsent.splice(0)];
    for (const attempt of attempts) attempt.done(deliveryOf(attempt));
    this.#listener?.closed(reason);
  }
}
