/** Flotilla's nodes as real processes, with default flags except for the given options. */

import { join } from "node:path";
import { type Client, type ClientOptions, connect } from "../../src/client/client.ts";
import { CLI } from "../../test/support/cli.ts";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { NodeProcess } from "../../test/support/node-process.ts";
import { withMemory } from "../../test/support/programs.ts";
import { nodeFileIn } from "./baseline.ts";
import { temporaryDirectory } from "./cleanup.ts";
import {
  ADMIN,
  ADMIN_RULES,
  APPLICATION,
  APPLICATION_RULES,
  createTrust,
  issueCertificate,
  type Login,
  writeClusterSecret,
} from "./credentials.ts";
import { tell } from "./output.ts";
import { type Finished, flagsOf, measureProgram } from "./programs.ts";
import { type Access, callRedis, type Servers } from "./servers.ts";
import type { SlowLinks } from "./slow-links.ts";
import { concurrently } from "./timing.ts";
import { MIB } from "./usage.ts";

export interface NodeOptions {
  /** Without `groups`, each of these shards has its own Raft group. */
  readonly shards?: number | undefined;
  /** Without it and `shards`, more than three nodes get `--groups auto`. */
  readonly groups?: number;
  /** Another source tree to run. */
  readonly checkout?: string | undefined;
  readonly http?: boolean;
  /** Whether clients and nodes must use TLS. */
  readonly tls?: boolean;
  /** Whether clients must log in. Redis clients do so as an application's user. */
  readonly users?: boolean;
  /** The database of the Redis clients. */
  readonly database?: number;
  /** The nodes and their heaps size themselves as in a control group of this size. No limit is enforced. */
  readonly machineMib?: number;
  /** A directory for the data, which the caller owns. Default: a temporary one. */
  readonly directory?: string;
  /** The links between the nodes, which the caller owns. */
  readonly links?: SlowLinks;
  /** Further flags of each node. */
  readonly flags?: readonly string[];
  /** A command that replaces itself with that of the node. */
  readonly wrapper?: readonly string[];
}

/** Starts one node or a cluster, and waits until all shards have leaders. */
export async function startFlotilla(count: number, options: NodeOptions = {}): Promise<Nodes> {
  await using onFailure = new AsyncDisposableStack();
  const nodes = onFailure.use(new Nodes(options));
  await nodes.bootstrap(count);
  onFailure.move();
  return nodes;
}

export class Nodes implements Servers {
  readonly processes: NodeProcess[] = [];
  readonly directory: string;
  readonly access: Access;
  readonly options: NodeOptions;
  readonly #resources = new DisposableStack();

  constructor(options: NodeOptions) {
    this.options = options;
    this.directory = options.directory ?? this.#resources.use(temporaryDirectory()).path;
    this.access = {
      tls: options.tls ? createTrust(this.directory) : undefined,
      login: options.users ? APPLICATION : undefined,
      database: options.database,
    };
  }

  get ports(): number[] {
    return this.processes.map(({ port }) => port);
  }

  get addresses(): string[] {
    return this.processes.map(({ address }) => address);
  }

  async bootstrap(count: number): Promise<void> {
    const { shards, flags, users } = this.options;
    const { groups = shards ?? (count > 3 && !flags?.includes("--groups") ? "auto" : undefined) } =
      this.options;
    const ports = freePorts(count);
    const linked = ports.map((port) => this.#link(port));
    await concurrently(count, (own) => {
      const targets = ports.map((port, i) => (i !== own && linked[i]) || `127.0.0.1:${port}`);
      const peers = count === 1 ? undefined : targets.map((address, i) => `n${i + 1}=${address}`).join();
      return this.#add(ports[own]!, flagsOf({ peers, shards, groups, advertise: linked[own] }));
    });
    if (users) await this.#createUsers();
    await this.leader();
  }

  /** Starts one more node, which joins the cluster. */
  join(...flags: readonly string[]): Promise<NodeProcess> {
    const port = freePorts(1)[0]!;
    const seed = this.processes.find(({ isAlive }) => isAlive)!;
    return this.#add(port, [...flagsOf({ join: seed.address, advertise: this.#link(port) }), ...flags]);
  }

  /** Starts a node with the code that the options select. */
  start(node: NodeProcess): Promise<void> {
    const { checkout } = this.options;
    return node.start(checkout && nodeFileIn(checkout));
  }

  /** Connects the client library, as the administrator if the cluster has users. */
  connect(options: Partial<ClientOptions> = {}): Promise<Client> {
    const { tls = false, login } = this.access;
    return connect({ addresses: this.addresses, tls, ...(login && ADMIN), ...options });
  }

  /** Runs a command of this checkout's `flotilla` against the first node. */
  measureCommand(...args: readonly string[]): Promise<Finished> {
    tell(args[0]!);
    return measureProgram([process.execPath, CLI, "--addr", this.addresses[0]!, ...args]);
  }

  /** Waits until all shards have leaders. */
  leader(): Promise<NodeProcess> {
    return eventually("all shards have leaders", async () => {
      using client = await this.connect();
      const leaders = (await client.status()).shards.map(({ leader }) => leader);
      const led = ({ id }: NodeProcess): number => leaders.filter((leader) => leader === id).length;
      if (leaders.length === 0 || leaders.includes(null)) return undefined;
      return this.processes.toSorted((a, b) => led(b) - led(a))[0];
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.processes.map((node) => node.kill()));
    this.#resources.dispose();
  }

  /** With `links`, returns the address at which the other nodes reach the node on `port`. */
  #link(port: number): string | undefined {
    const pid = (): number | undefined =>
      this.processes.find((node) => node.port === port && node.isRunning)?.pid;
    return this.options.links && `127.0.0.1:${this.options.links.add(port, pid)}`;
  }

  async #add(port: number, membership: readonly string[]): Promise<NodeProcess> {
    const { http, tls, users, machineMib, flags = [], wrapper } = this.options;
    const id = `n${this.processes.length + 1}`;
    const args = ["--host", "127.0.0.1", "--data", join(this.directory, id), ...membership, ...flags];
    if (http) args.push("--http-port", String(freePorts(1)[0]));
    if (tls) args.push("--require-tls", ...flagsOf(issueCertificate(this.directory, id), "--tls-"));
    if (users && !tls) args.push("--cluster-secret-file", writeClusterSecret(this.directory, id));
    const node = new NodeProcess(id, port, args, machineMib ? withMemory(machineMib * MIB) : wrapper);
    this.processes.push(node);
    await this.start(node);
    if (machineMib && !node.lines.join().includes(`memoryMiB=${machineMib} `))
      throw new Error(`${id} did not size itself for ${machineMib} MiB:\n${node.lines.join("\n")}`);
    return node;
  }

  async #createUsers(): Promise<void> {
    const create = (user: string, rules: string, login?: Login): Promise<unknown> =>
      eventually(`the user ${user} exists`, async () => {
        using client = await connect({ addresses: this.addresses, tls: this.access.tls ?? false, ...login });
        await client.setUser(user, rules.split(" "));
        return true;
      });
    await create(ADMIN.user, ADMIN_RULES);
    await create(APPLICATION.user, APPLICATION_RULES, ADMIN);
    // Unlike `--require-auth`, this requires a login in the same way in every release.
    await create("default", "off", ADMIN);
    for (const port of this.ports)
      await eventually("each node knows the users", () => callRedis(port, ["PING"], this.access));
  }
}
