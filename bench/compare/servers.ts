/**
 * The servers that are compared: started on free loopback ports, each in a directory of its own, and stopped
 * again.
 */
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RedisClient } from "bun";
import { type Client, connect } from "../../src/client/client.ts";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { cpuSecondsOf, NodeProcess } from "../../test/support/node-process.ts";

const START_MS_MAX = 30_000;

/** One or several processes that serve together. */
export interface Servers extends AsyncDisposable {
  readonly ports: readonly number[];
  /** Holds the data of all processes. */
  readonly directory: string;
  /** In the order of `ports`. */
  readonly processes: readonly ServerProcess[];
  /** The CPU time of all processes so far, in seconds. */
  cpuSeconds(): number;
}

export interface ServerProcess {
  readonly pid: number;
  cpuSeconds(): number;
  /** Sends SIGKILL at once, and resolves when the process has ended. */
  kill(): Promise<unknown>;
  /** Starts the process with its existing data. */
  start(): Promise<void>;
  /** Freezes the process. Its connections stay open. */
  pause(): void;
  resume(): void;
}

export interface FlotillaServers extends Servers {
  readonly processes: readonly NodeProcess[];
}

interface FlotillaOptions {
  /** This many shards, each with its own Raft group. */
  readonly shards?: number | undefined;
  /** This many Raft groups, over the default number of shards. */
  readonly groups?: number;
  /** Another source tree to run. */
  readonly checkout?: string | undefined;
  /** Another entry file to run. */
  readonly main?: string;
  readonly http?: boolean;
  /** Further flags of each node. */
  readonly flags?: readonly string[];
  /** A command that replaces itself with that of the node. */
  readonly wrapper?: readonly string[];
}

/** Starts one node or a cluster, with default flags except for the given options. */
export async function startFlotilla(
  count: number,
  { shards, groups, checkout, main, http, flags = [], wrapper }: FlotillaOptions = {},
): Promise<FlotillaServers> {
  const directory = await mkdtemp(join(tmpdir(), "flotilla-compare-"));
  const ports = freePorts(2 * count);
  const httpPorts = ports.splice(count);
  const peers = ports.map((port, i) => `n${i + 1}=127.0.0.1:${port}`).join();
  const nodes = ports.map((port, i) => {
    const place = count === 1 ? [] : ["--peers", peers];
    return new NodeProcess(
      `n${i + 1}`,
      port,
      [
        "--host",
        "127.0.0.1",
        "--data",
        join(directory, `n${i + 1}`),
        ...place,
        ...(shards === undefined ? [] : ["--shards", String(shards)]),
        ...(groups === undefined ? [] : ["--groups", String(groups)]),
        ...(http ? ["--http-port", String(httpPorts[i])] : []),
        ...flags,
      ],
      wrapper,
    );
  });
  const servers: FlotillaServers = {
    ports,
    directory,
    processes: nodes,
    cpuSeconds: () => nodes.reduce((sum, node) => sum + node.cpuSeconds(), 0),
    async [Symbol.asyncDispose]() {
      await Promise.all(nodes.map((node) => node.kill("SIGKILL")));
      rmSync(directory, { recursive: true, force: true });
    },
  };
  try {
    await Promise.all(
      nodes.map((node) => node.start(main ?? (checkout && join(checkout, "src/bin/node.ts")))),
    );
    const client = await connect({ addresses: nodes.map(({ address }) => address) });
    await eventually("all shards have leaders", async () => {
      const { shards } = await client.status();
      return shards.length > 0 && shards.every(({ leader }) => leader !== null);
    });
    client.close();
    return servers;
  } catch (error) {
    await servers[Symbol.asyncDispose]();
    throw error;
  }
}

/** The node that leads the most shards. */
export async function mainLeader(client: Client, nodes: readonly NodeProcess[]): Promise<NodeProcess> {
  const { shards } = await client.topology();
  const led = ({ id }: NodeProcess): number => shards.filter(({ leader }) => leader === id).length;
  return nodes.toSorted((a, b) => led(b) - led(a))[0]!;
}

/** A redis-server at the first port, and its replicas. All of them sync every write. */
export async function startRedis(replicas = 0): Promise<Servers> {
  const ports = freePorts(1 + replicas);
  const servers = await startPrograms(ports, (directory) =>
    ports.map((port, i) => [
      "redis-server",
      ...[
        "--port",
        String(port),
        "--bind",
        "127.0.0.1",
        "--dir",
        directory,
        "--repl-diskless-sync-delay",
        "0",
      ],
      ...["--dbfilename", `${i}.rdb`, "--appenddirname", `aof-${i}`],
      ...["--save", "", "--appendonly", "yes", "--appendfsync", "always"],
      ...(i === 0 ? [] : ["--replicaof", "127.0.0.1", String(ports[0])]),
    ]),
  );
  if (replicas === 0) return servers;
  const client = new RedisClient(`redis://127.0.0.1:${ports[0]}`, { autoReconnect: false });
  try {
    await client.set("ready", "1");
    const [, synced] = await client.send("WAITAOF", ["1", String(replicas), String(START_MS_MAX)]);
    if (synced !== replicas) throw new Error(`only ${synced} of ${replicas} replicas of Redis have started`);
    return servers;
  } catch (error) {
    await servers[Symbol.asyncDispose]();
    throw error;
  } finally {
    client.close();
  }
}

export async function startEtcd(count: number): Promise<Servers> {
  const ports = freePorts(count * 2);
  const url = (port: number): string => `http://127.0.0.1:${port}`;
  const members = ports
    .slice(0, count)
    .map((client, i) => ({ name: `n${i}`, client, peer: ports[count + i]! }));
  const cluster = members.map(({ name, peer }) => `${name}=${url(peer)}`).join();
  return await startPrograms(ports.slice(0, count), (directory) =>
    members.map(({ name, client, peer }) => [
      "etcd",
      ...["--name", name, "--data-dir", join(directory, name), "--logger", "zap", "--log-level", "error"],
      ...["--listen-client-urls", url(client), "--advertise-client-urls", url(client)],
      ...["--listen-peer-urls", url(peer), "--initial-advertise-peer-urls", url(peer)],
      ...["--initial-cluster", cluster, "--initial-cluster-state", "new"],
    ]),
  );
}

/** Starts a process for each command, and waits until all `ports` accept connections. */
export async function startPrograms(
  ports: readonly number[],
  commandsIn: (directory: string) => readonly (readonly string[])[],
): Promise<Servers> {
  const directory = await mkdtemp(join(tmpdir(), "flotilla-compare-"));
  const commands = commandsIn(directory);
  const spawn = (command: readonly string[]): Bun.Subprocess =>
    Bun.spawn([...command], { stdin: "ignore", stdout: "ignore", stderr: "ignore" });
  const children = commands.map(spawn);
  const processes = commands.map(
    (command, i): ServerProcess => ({
      get pid() {
        return children[i]!.pid;
      },
      cpuSeconds: () => cpuSecondsOf(children[i]!.pid),
      kill() {
        children[i]!.kill("SIGKILL");
        return children[i]!.exited;
      },
      async start() {
        children[i] = spawn(command);
        await eventually("the server accepts connections", () => accepts(ports[i]!));
      },
      pause: () => children[i]!.kill("SIGSTOP"),
      resume: () => children[i]!.kill("SIGCONT"),
    }),
  );
  const servers: Servers = {
    ports,
    directory,
    processes,
    cpuSeconds: () => processes.reduce((sum, server) => sum + server.cpuSeconds(), 0),
    async [Symbol.asyncDispose]() {
      await Promise.all(processes.map((server) => server.kill()));
      rmSync(directory, { recursive: true, force: true });
    },
  };
  try {
    await eventually("the servers accept connections", async () => {
      const ended = children.find(({ exitCode }) => exitCode !== null);
      if (ended !== undefined) throw new Error(`a server ended with ${ended.exitCode}`);
      return (await Promise.all(ports.map(accepts))).every(Boolean);
    });
    return servers;
  } catch (error) {
    await servers[Symbol.asyncDispose]();
    throw error;
  }
}

async function accepts(port: number): Promise<boolean> {
  try {
    const socket = await Bun.connect({ hostname: "127.0.0.1", port, socket: { data() {} } });
    socket.end();
    return true;
  } catch {
    return false;
  }
}
