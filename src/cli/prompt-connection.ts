/**
 * How the prompt reaches the cluster: a client for its own commands, and a session for Redis commands. Both
 * must have the same user and keyspace, so SELECT, AUTH, HELLO and RESET pass through here.
 */
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import type { RespCommand } from "../../protocol/resp/resp.ts";
import type { BytesReply } from "../../protocol/resp/resp-reply.ts";
import { type Client, FlotillaError } from "../client/client.ts";
import { selectDatabase } from "../client/select-database.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { nameOf } from "./redis/command-names.ts";
import { RedisSession, type SessionParts } from "./redis/redis-session.ts";

/** Without a password, the connection does not log in. */
export interface Login {
  readonly user?: string;
  readonly password?: Uint8Array;
}

export interface ConnectionParts extends Omit<SessionParts, "client"> {
  /** The first address of the command line. */
  readonly address: string;
  /** The defaults are the user and the addresses of the command line. */
  connect(login?: Login, address?: string): Promise<Client>;
}

export class PromptConnection {
  readonly session: RedisSession;
  readonly #parts: ConnectionParts;
  /** `undefined`: the next command connects. */
  #client: Client | undefined;
  #isUnreachable = false;
  /** `undefined`: the default keyspace. */
  #keyspace: string | undefined;
  #login: Login | undefined;
  #address: string | undefined;
  /** Counts the calls of `close`, so that a cancelled command can't change the state later. */
  #closings = 0;

  constructor(parts: ConnectionParts, keyspace: string | undefined) {
    this.#parts = parts;
    this.#keyspace = keyspace;
    this.session = new RedisSession({ ...parts, client: () => this.client() });
  }

  /** The text of the prompt, such as `127.0.0.1:7001/orders(TX)`. */
  get label(): string {
    const keyspace = this.#keyspace === undefined ? "" : `/${this.#keyspace}`;
    const { label } = this.session;
    return `${this.#address ?? this.#parts.address}${keyspace}${label === undefined ? "" : `(${label})`}${this.#isUnreachable ? " (not connected)" : ""}`;
  }

  get openClient(): Client | undefined {
    return this.#client;
  }

  async client(): Promise<Client> {
    this.#client ??= await this.#open(this.#login, this.#keyspace);
    return this.#client;
  }

  /**
   * Leaves the current cluster even if the node does not answer, so that later commands cannot reach the
   * wrong one.
   */
  async connectTo(address: string): Promise<void> {
    this.session.disconnect("connect has changed the node");
    this.close();
    this.#address = address;
    this.#client = await this.#openOrLeaveKeyspace(this.#login);
  }

  async use(keyspace: string): Promise<void> {
    await this.#switchClient(keyspace);
    this.session.disconnect("use has changed the keyspace");
  }

  /** Runs a Redis command; see `RedisSession.run`. */
  async redis(args: RespCommand): Promise<BytesReply | undefined> {
    const name = nameOf(args);
    if (name === "reset" && args.length === 1) return this.#reset();
    // The node refuses to queue a command that would change the user or the keyspace.
    if (this.session.isInTransaction) return this.session.run(args);
    if (name === "select") return this.#select(args);
    const credentials = credentialsIn(args);
    return credentials === undefined ? this.session.run(args) : this.#logIn(args, credentials);
  }

  close(): void {
    this.#closings++;
    this.session.disconnect();
    this.#client?.close();
    this.#client = undefined;
  }

  async #select(args: RespCommand): Promise<BytesReply | undefined> {
    const reply = await this.session.run(args);
    try {
      await this.#switchClient(fromUtf8(args[1]!));
    } catch (error) {
      this.session.disconnect("SELECT failed");
      throw error;
    }
    return reply;
  }

  async #switchClient(keyspace: string): Promise<void> {
    const client = this.#client;
    this.#client = await (client === undefined
      ? this.#open(this.#login, keyspace)
      : selectDatabase(client, keyspace));
    this.#keyspace = this.#client.keyspaceName === DEFAULT_KEYSPACE ? undefined : keyspace;
  }

  /** A client can't change its user, so a new one replaces it. The old one stays if the command fails. */
  async #logIn(args: RespCommand, { login, rest }: Credentials): Promise<BytesReply | undefined> {
    const [closings, before] = [this.#closings, this.#client];
    const client = await this.#openOrLeaveKeyspace(login);
    this.session.disconnect("the user has changed");
    this.#client = client;
    try {
      // A HELLO is repeated on later connections, which may belong to yet another user.
      const reply = await this.session.run(rest ?? args);
      this.#login = login;
      before?.close();
      return reply;
    } catch (error) {
      if (closings === this.#closings) this.close();
      before?.close();
      throw error;
    }
  }

  #reset(): BytesReply {
    this.session.reset();
    this.close();
    this.#keyspace = undefined;
    this.#login = {};
    return "RESET";
  }

  /**
   * Another cluster may lack the keyspace, and then no command could run. Only a command whose failure stops
   * a script may leave it.
   */
  async #openOrLeaveKeyspace(login: Login | undefined): Promise<Client> {
    try {
      return await this.#open(login, this.#keyspace);
    } catch (error) {
      if (!(error instanceof FlotillaError && error.code === "NO_KEYSPACE")) throw error;
      const message = `there is no keyspace ${JSON.stringify(this.#keyspace)}, so the prompt has switched to the default one`;
      this.close();
      this.#keyspace = undefined;
      this.#login = login;
      throw new FlotillaError(error.code, message, "notDone");
    }
  }

  async #open(login: Login | undefined, keyspace: string | undefined): Promise<Client> {
    const closings = this.#closings;
    this.#isUnreachable = this.#client === undefined;
    const client = await this.#parts.connect(login, this.#address);
    this.#isUnreachable = false;
    try {
      const selected = keyspace === undefined ? client : await selectDatabase(client, keyspace);
      if (closings === this.#closings) return selected;
      throw new FlotillaError("UNAVAILABLE", "the command was cancelled", "notDone");
    } catch (error) {
      client.close();
      throw error;
    }
  }
}

interface Credentials {
  readonly login: Login;
  /** A HELLO without its option AUTH. */
  readonly rest?: RespCommand;
}

/** `AUTH [user] password`, or `HELLO version [SETNAME name] AUTH user password`. */
function credentialsIn(args: RespCommand): Credentials | undefined {
  const name = nameOf(args);
  const loginAt = (at: number): Login => ({ user: fromUtf8(args[at]!), password: args[at + 1]! });
  if (name === "auth" && args.length === 2) return { login: { password: args[1]! } };
  if (name === "auth" && args.length === 3) return { login: loginAt(1) };
  for (let at = 2; name === "hello" && at + 2 < args.length; at += 2) {
    if (nameOf(args.slice(at)) !== "auth") continue;
    const rest = args.toSpliced(at, 3);
    // If the option is repeated, the last one counts.
    return credentialsIn(rest) ?? { login: loginAt(at + 1), rest };
  }
  return undefined;
}
