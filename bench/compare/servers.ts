/** The servers that are compared: started on free loopback ports, each in a directory of its own, and stopped again. */
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "../../src/client/client.ts";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { cpuSecondsOf, NodeProcess } from "../../test/support/node-process.ts";

const START_MS_MAX = 30_000;

/** One or several processes that serve together. */
export interface Servers extends AsyncDisposable {
  readonly ports: readonly number[];
  /** Holds the data of all processes. */
  readonly directory: string;
  /** The processor time of all processes so far, in seconds. */
  cpuSeconds(): number;
}

/** One node, or a cluster of several, with the defaults of a new user unless `shards` says otherwise. `checkout`: another source tree to run. */
export async function startFlotilla(count: number, shards?: number, checkout?: string): Promise<Servers> {
  const directory = await mkdtemp(join(tmpdir(), "flotilla-compare-"));
  const ports = freePorts(count);
  const peers = ports.map((port, i) => `n${i + 1}=127.0.0.1:${port}`).join();
  const nodes = ports.map((port, i) => {
    const place = count === 1 ? [] : ["--peers", peers];
    return new NodeProcess(`n${i + 1}`, port, [
      "--host",
      "127.0.0.1",
      "--data",
      join(directory, `n${i + 1}`),
      ...place,
      ...(shards === undefined ? [] : ["--shards", String(shards)]),
    ]);
  });
  const servers: Servers = {
    ports,
    directory,
    cpuSeconds: () => nodes.reduce((sum, node) => sum + node.cpuSeconds(), 0),
    async [Symbol.asyncDispose]() {
      await Promise.all(nodes.map((node) => node.kill("SIGKILL")));
      rmSync(directory, { recursive: true, force: true });
    },
  };
  try {
    await Promise.all(nodes.map((node) => node.start(checkout && join(checkout, "src/bin/node.ts"))));
    const client = await connect({ addresses: nodes.map(({ address }) => address) });
    await eventually("all shards have leaders", START_MS_MAX, async () => {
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

/** A redis-server that syncs every write. */
export async function startRedis(): Promise<Servers> {
  const [port] = freePorts(1) as [number];
  return await startPrograms([port], (directory) => [
    [
      "redis-server",
      ...["--port", String(port), "--bind", "127.0.0.1", "--dir", directory],
      ...["--save", "", "--appendonly", "yes", "--appendfsync", "always"],
    ],
  ]);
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
async function startPrograms(
  ports: readonly number[],
  commandsIn: (directory: string) => readonly (readonly string[])[],
): Promise<Servers> {
  const directory = await mkdtemp(join(tmpdir(), "flotilla-compare-"));
  const children = commandsIn(directory).map((command) =>
    Bun.spawn([...command], { stdin: "ignore", stdout: "ignore", stderr: "ignore" }),
  );
  const servers: Servers = {
    ports,
    directory,
    cpuSeconds: () => children.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0),
    async [Symbol.asyncDispose]() {
      for (const child of children) child.kill("SIGKILL");
      await Promise.all(children.map(({ exited }) => exited));
      rmSync(directory, { recursive: true, force: true });
    },
  };
  try {
    await eventually("the servers accept connections", START_MS_MAX, async () => {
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
