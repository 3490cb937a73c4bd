/** The stores that Flotilla is compared with. Unless an option says otherwise, they sync every write. */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually, within } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { temporaryDirectory } from "./cleanup.ts";
import {
  ADMIN,
  ADMIN_RULES,
  APPLICATION,
  APPLICATION_RULES,
  createTrust,
  issueCertificate,
  KEY_PREFIX,
} from "./credentials.ts";
import { flagsOf, type Settings, serverProcess, startPrograms } from "./programs.ts";
import { type Access, redisClient, type ServerProcess, type Servers, type Words } from "./servers.ts";
import type { SlowLinks } from "./slow-links.ts";

export interface RedisOptions {
  /** The path of the program. Default: `redis-server` on the PATH. */
  readonly program?: string;
  readonly replicas?: number;
  /** Sentinels, whose ports follow those of the primary and the replicas. */
  readonly sentinels?: number;
  /** Whether clients and replicas must use TLS and log in. */
  readonly isSecured?: boolean;
  readonly isDiskless?: boolean;
  /** Like a managed service, it refuses replication, and sends keyspace notifications. */
  readonly isManaged?: boolean;
  readonly afterWrites?: readonly Words[];
}

/** Returns when the primary and one replica have synced the client's writes, as Flotilla's replies do. */
export const WAITAOF: readonly Words[] = [["WAITAOF", "1", "1", "0"]];
/**
 * A replica answers the request of `WAITAOF` before it has synced. It reports the sync only at the next such
 * request, or after up to a second. With a preceding `WAIT`, the request arrives after the sync.
 */
export const WAIT_AND_WAITAOF: readonly Words[] = [["WAIT", "1", "0"], ...WAITAOF];

/**
 * The primary has the first port. Each server has a configuration file, which keeps its role in a restart.
 */
export async function startRedis(options: RedisOptions = {}): Promise<Servers> {
  const { replicas = 0, sentinels = 0, isSecured, isDiskless, afterWrites } = options;
  const ports = freePorts(1 + replicas + sentinels);
  const primary = `127.0.0.1 ${ports[0]}`;
  const server = [
    'save ""',
    `appendonly ${isDiskless ? "no" : "yes"}`,
    "appendfsync always",
    "repl-diskless-sync-delay 0",
    ...(options.isManaged ? ['rename-command PSYNC ""', "notify-keyspace-events EA"] : []),
  ];
  const sentinel = [
    `sentinel monitor mymaster ${primary} 2`,
    "sentinel down-after-milliseconds mymaster 1000",
    "sentinel failover-timeout mymaster 5000",
  ];
  let access: Access = { afterWrites };
  const servers = await startPrograms(ports, (directory) => {
    if (isSecured) access = { afterWrites, tls: createTrust(directory), login: APPLICATION };
    return ports.map((port, i) => {
      const home = join(directory, String(port));
      const file = join(home, "redis.conf");
      const role = i > replicas ? sentinel : i === 0 ? server : [...server, `replicaof ${primary}`];
      const listener = isSecured ? securedListener(port, directory) : [`port ${port}`];
      mkdirSync(home);
      writeFileSync(file, ["bind 127.0.0.1", `dir "${home}"`, ...listener, ...role, ""].join("\n"));
      return [options.program ?? "redis-server", file, ...(i > replicas ? ["--sentinel"] : [])];
    });
  });
  if (afterWrites !== undefined) {
    using client = redisClient(ports[0]!, access);
    await client.set(`${KEY_PREFIX}ready`, "1");
    await within("Redis' replicas have synced", client.send("WAITAOF", ["1", String(replicas), "0"]));
  }
  return { ...servers, access };
}

function securedListener(port: number, directory: string): string[] {
  const { ca, cert, key } = issueCertificate(directory, `redis-${port}`);
  return [
    "port 0",
    `tls-port ${port}`,
    `tls-ca-cert-file "${ca}"`,
    `tls-cert-file "${cert}"`,
    `tls-key-file "${key}"`,
    "tls-auth-clients optional",
    "tls-replication yes",
    "user default off",
    `user ${ADMIN.user} ${ADMIN_RULES}`,
    `user ${APPLICATION.user} ${APPLICATION_RULES}`,
    `masteruser ${ADMIN.user}`,
    `masterauth ${ADMIN.password}`,
  ];
}

export function startKvrocks(settings: Settings = {}, directory?: string): Promise<Servers> {
  const ports = freePorts(1);
  const flags = flagsOf({
    bind: "127.0.0.1",
    port: ports[0],
    "rocksdb.write_options.sync": "yes",
    ...settings,
  });
  return startPrograms(ports, (dir) => [["kvrocks", "--dir", dir, ...flags]], directory);
}

export interface Etcd extends Servers {
  /** Removes a dead member, and starts an empty one in its place. */
  replace(dead: ServerProcess): Promise<ServerProcess>;
}

export interface EtcdStatus {
  readonly header: { readonly member_id: string };
  readonly leader?: string;
  readonly raftTerm: string;
  readonly raftAppliedIndex: string;
}

/** Starts three members, and waits for their leader. */
export async function startEtcd(settings: Settings = {}, links?: SlowLinks): Promise<Etcd> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(temporaryDirectory()).path;
  const [ports, peerPorts] = [freePorts(3), freePorts(3)];
  const url = (port: number): string => `http://127.0.0.1:${port}`;
  const peerUrls = peerPorts.map((port, i): string => url(links?.add(port, () => processes[i]!.pid) ?? port));
  const member = (i: number, state: "new" | "existing"): ServerProcess => {
    const flags = flagsOf({
      name: `n${i}`,
      "data-dir": join(directory, `n${i}-${state}`),
      logger: "zap",
      "log-level": "error",
      "listen-client-urls": url(ports[i]!),
      "advertise-client-urls": url(ports[i]!),
      "listen-peer-urls": url(peerPorts[i]!),
      "initial-advertise-peer-urls": peerUrls[i],
      "initial-cluster": peerUrls.map((peerUrl, at) => `n${at}=${peerUrl}`).join(),
      "initial-cluster-state": state,
      ...settings,
    });
    return serverProcess(["etcd", ...flags], ports[i]!, directory);
  };
  const processes = ports.map((_, i) => member(i, "new"));
  stack.defer(async () => void (await Promise.all(processes.map((server) => server.kill()))));
  await Promise.all(processes.map((server) => server.start()));
  const statuses = (): Promise<EtcdStatus[]> =>
    Promise.all(ports.map((port) => askEtcd<EtcdStatus>(port, "maintenance/status")));
  const leader = (): Promise<ServerProcess> =>
    eventually(
      "etcd has a leader",
      async () => processes[(await statuses()).findIndex((each) => each.leader === each.header.member_id)],
    );
  await leader();
  const ids = (await statuses()).map(({ header }) => header.member_id);
  const replace = async (dead: ServerProcess): Promise<ServerProcess> => {
    const i = processes.indexOf(dead);
    // etcd refuses these changes until its members have been connected for five seconds.
    const change = (verb: string, body: object): Promise<object> =>
      eventually(`etcd can ${verb} a member`, () =>
        askEtcd<object>(ports.at(i - 1)!, `cluster/member/${verb}`, body),
      );
    await change("remove", { ID: ids[i] });
    await change("add", { peerURLs: [peerUrls[i]] });
    processes[i] = member(i, "existing");
    await processes[i].start();
    return processes[i];
  };
  const resources = stack.move();
  return {
    ports,
    processes,
    directory,
    access: {},
    leader,
    replace,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/** Calls etcd's JSON gateway. */
export async function askEtcd<Reply>(port: number, path: string, body: object = {}): Promise<Reply> {
  const request = { method: "POST", body: JSON.stringify(body), keepalive: false };
  const response = await fetch(`http://127.0.0.1:${port}/v3/${path}`, request);
  if (!response.ok) throw new Error(`etcd refused ${path}: ${await response.text()}`);
  return (await response.json()) as Reply;
}
