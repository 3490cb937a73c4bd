/** The stores that Flotilla is compared with. Unless an option says otherwise, they sync every write. */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually, within } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import {
  ADMIN,
  ADMIN_RULES,
  APPLICATION,
  APPLICATION_RULES,
  createTrust,
  issueCertificate,
  KEY_PREFIX,
} from "./credentials.ts";
import { flagsOf, type Settings, startPrograms } from "./programs.ts";
import { type Access, redisClient, type ServerProcess, type Servers, type Words } from "./servers.ts";

export interface RedisOptions {
  readonly replicas?: number;
  /** Sentinels, whose ports follow those of the primary and the replicas. */
  readonly sentinels?: number;
  /** Whether clients and replicas must use TLS and log in. */
  readonly isSecured?: boolean;
  readonly isDiskless?: boolean;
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
      return ["redis-server", file, ...(i > replicas ? ["--sentinel"] : [])];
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

/** Starts three members, and waits for their leader. */
export async function startEtcd(): Promise<Servers> {
  const [ports, peerPorts] = [freePorts(3), freePorts(3)];
  const url = (port: number): string => `http://127.0.0.1:${port}`;
  const cluster = peerPorts.map((port, i) => `n${i}=${url(port)}`).join();
  const servers = await startPrograms(ports, (directory) =>
    ports.map((port, i) => [
      "etcd",
      ...[
        "--name",
        `n${i}`,
        "--data-dir",
        join(directory, `n${i}`),
        "--logger",
        "zap",
        "--log-level",
        "error",
      ],
      ...["--listen-client-urls", url(port), "--advertise-client-urls", url(port)],
      ...["--listen-peer-urls", url(peerPorts[i]!), "--initial-advertise-peer-urls", url(peerPorts[i]!)],
      ...["--initial-cluster", cluster, "--initial-cluster-state", "new"],
    ]),
  );
  const isLeader = async (port: number): Promise<boolean> => {
    const response = await fetch(`${url(port)}/v3/maintenance/status`, {
      method: "POST",
      body: "{}",
      keepalive: false,
    });
    const status = (await response.json()) as { leader?: string; header: { member_id: string } };
    return status.leader === status.header.member_id;
  };
  const leader = (): Promise<ServerProcess> =>
    eventually(
      "etcd has a leader",
      async () => servers.processes[(await Promise.all(ports.map(isLeader))).indexOf(true)],
    );
  await leader();
  return { ...servers, leader };
}
