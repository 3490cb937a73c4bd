import type { Caller } from "../../protocol/client/request-context.ts";
import { ProtocolError } from "../../protocol/errors.ts";
import type { Clock, Connection } from "../env/env.ts";
import type { Access, Login } from "../net/access.ts";
import type { ServerLimits } from "../net/limits.ts";

/**
 * The user for which a client connection acts. Until the client has authenticated, this class limits the
 * bytes that it may send, its time, and its login attempts.
 */
export class ClientIdentity {
  isChecking = false;
  readonly #access: Access;
  readonly #connection: Pick<Connection, "remote" | "encryption">;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #limits: ServerLimits;
  readonly #isCommand: boolean;
  #caller: Caller | undefined;
  /** `false` if `#caller` was chosen before this node knew the cluster's users, and must be chosen again. */
  #isSettled = false;
  #failures = 0;
  /** When the client must have authenticated, on the monotonic clock. */
  #deadlineMs = Number.POSITIVE_INFINITY;

  /**
   * Pass `true` as `isCommand` for a Redis connection. The permission to run a command is then checked once
   * per Redis command. Its requests are still checked for their keys and keyspace.
   */
  constructor(
    access: Access,
    connection: Pick<Connection, "remote" | "encryption">,
    clock: Pick<Clock, "nowMs">,
    limits: ServerLimits,
    isCommand: boolean,
  ) {
    this.#access = access;
    this.#connection = connection;
    this.#clock = clock;
    this.#limits = limits;
    this.#isCommand = isCommand;
    this.reset();
  }

  /**
   * The caller that is attached to each request of the connection, or `undefined` if the client must
   * authenticate first.
   */
  get caller(): Caller | undefined {
    if (!this.#isSettled && this.#access.areUsersKnown) this.reset();
    return this.#caller;
  }

  get user(): string | undefined {
    return this.caller?.user;
  }

  get client(): string {
    return this.#connection.remote;
  }

  /** Returns to the user that a new connection starts with. */
  reset(): void {
    this.#isSettled = this.#access.areUsersKnown;
    this.#become(this.#access.userOf(this.#connection));
  }

  /** Switches to `user` without checking a password. The user must have been authenticated elsewhere. */
  assume(user: string): void {
    this.#isSettled = true;
    this.#become(user);
  }

  async logIn(user: string, password: Uint8Array): Promise<Login["kind"]> {
    this.isChecking = true;
    const login = await this.#access.authenticate(this.#connection.remote, user, password).finally(() => {
      this.isChecking = false;
    });
    if (login.kind === "done") this.#become(login.user);
    else this.#failures++;
    return login.kind;
  }

  get hasFailed(): boolean {
    return (
      (!this.#access.isOpen || this.caller === undefined) && this.#failures >= this.#limits.failedLoginsMax
    );
  }

  /** Why the client must be disconnected, or `undefined`. */
  verdict(nowMs: number): string | undefined {
    if (this.caller === undefined)
      return nowMs > this.#deadlineMs ? "it has not authenticated in time" : undefined;
    // This also applies if deleting the last user has turned access control off.
    return this.#access.isKnown(this.caller.user) ? undefined : "its user was deleted";
  }

  /** Throws `ProtocolError` if a client that has not authenticated has sent more bytes than a login needs. */
  checkInput(bufferedBytes: number): void {
    if (this.caller !== undefined || this.isChecking) return;
    if (bufferedBytes <= this.#limits.unknownClientBytesMax) return;
    throw new ProtocolError(
      "TOO_LARGE",
      `a client that has not authenticated may send ${this.#limits.unknownClientBytesMax} bytes`,
    );
  }

  #become(user: string | undefined): void {
    this.#caller = user === undefined ? undefined : { user, isCommand: this.#isCommand, client: this.client };
    this.#deadlineMs = this.#clock.nowMs() + this.#limits.loginMsMax;
  }
}
