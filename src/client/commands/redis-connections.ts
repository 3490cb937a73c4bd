import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { RespCommand } from "../../../protocol/resp/resp.ts";
import { encodeCommand, LIBRARY_NAME } from "../../../protocol/resp/single-command.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { ConnectionEnv, ConnectionOptions } from "../connection.ts";
import { CommandConnection, type RedisConnectionSetup, type RedisListener } from "./redis-connection.ts";

/** Idle connections for blocking commands beyond this number are closed. */
const IDLE_MAX = 16;

/**
 * The Redis connections of one keyspace. Commands that cannot block share one connection to each node. A
 * blocking command needs one for itself, because a node executes nothing behind it.
 */
export class RedisConnections {
  /** The node that gets all commands while its connection lasts, which keeps them in order. */
  home: string | undefined;
  readonly #setup: RedisConnectionSetup;
  readonly #shared = new Map<string, CommandConnection>();
  readonly #blocked = new Set<CommandConnection>();
  #idle: CommandConnection[] = [];

  constructor(
    keyspace: string,
    options: ConnectionOptions,
    env: ConnectionEnv,
    checks: Pick<RedisConnectionSetup, "ping" | "validateKeyspace">,
  ) {
    const { login } = options;
    const auth = login === undefined ? [] : [utf8("AUTH"), utf8(login.user), login.password];
    const commands = [[utf8("HELLO"), utf8("3"), ...auth, utf8("SETNAME"), utf8(LIBRARY_NAME)]];
    if (keyspace !== DEFAULT_KEYSPACE) commands.push([utf8("SELECT"), utf8(keyspace)]);
    const { clock, transport } = env;
    this.#setup = { ...options, ...checks, clock, transport, greeting: commands.map(encodeCommand) };
  }

  shared(address: string): CommandConnection {
    let connection = this.#shared.get(address);
    if (connection === undefined || connection.isClosed) {
      connection = new CommandConnection(address, this.#setup);
      this.#shared.set(address, connection);
    }
    return connection;
  }

  /** A connection for one blocking command. The caller must release it. */
  take(address: string): CommandConnection {
    this.#idle = this.#idle.filter(({ isClosed }) => !isClosed);
    const at = this.#idle.findIndex((idle) => idle.address === address);
    const connection = at < 0 ? new CommandConnection(address, this.#setup) : this.#idle.splice(at, 1)[0]!;
    this.#blocked.add(connection);
    return connection;
  }

  /** A connection that the caller owns and closes. `greeting` follows HELLO and SELECT. */
  open(address: string, greeting: readonly RespCommand[], listener: RedisListener): CommandConnection {
    const setup = { ...this.#setup, greeting: [...this.#setup.greeting, ...greeting.map(encodeCommand)] };
    return new CommandConnection(address, setup, listener);
  }

  release(connection: CommandConnection): void {
    this.#blocked.delete(connection);
    if (!connection.isClosed && this.#idle.push(connection) > IDLE_MAX) this.#idle.shift()!.close("idle");
  }

  close(): void {
    for (const connection of [...this.#shared.values(), ...this.#blocked, ...this.#idle])
      connection.close("the client was closed");
  }
}
