/**
 * What some tests need from the machine. Without it, they are skipped or leave out a part. `.ci/install.sh`
 * installs the programs.
 */
import { dlopen } from "bun:ffi";
import { readFileSync } from "node:fs";
import { PREVIOUS_RELEASE } from "../compatibility/earlier-release.ts";
import { ROOT } from "../house/source-files.ts";
import { CHROMIUM } from "./browser.ts";
import { canRunContainers } from "./deploy/containers.ts";
import { canFakeClocks } from "./fake-clock.ts";
import { WEED } from "./s3-server.ts";
import { furtherPeers } from "./server/redis-peers.ts";
import { hasRedis72 } from "./server/redis-server.ts";
import { canMount } from "./small-disk.ts";

const onPath = (...programs: string[]): boolean => programs.every((name) => Bun.which(name) !== null);
const succeeds = (...command: [string, ...string[]]): boolean =>
  onPath(command[0]) && Bun.spawnSync(command, { cwd: ROOT }).success;

/** A Python that has redis-py, if there is one. */
export function pythonWithRedis(): string | undefined {
  return ["/usr/bin/python3", "python3"].find((path) => succeeds(path, "-c", "import redis.cluster"));
}

/** A Python that also has Django and django-redis, if there is one. */
export function pythonWithDjango(): string | undefined {
  const python = pythonWithRedis();
  return python && succeeds(python, "-c", "import django, django_redis") ? python : undefined;
}

export const hasJobQueues = onPath("sidekiq", "celery", "rq", "setpriv");

/** `missingPrerequisites` omits etcd and zstd, because CI installs them for one stage only. */
export const hasBenchPrograms =
  hasRedis72 && hasJobQueues && CHROMIUM !== null && onPath("etcd", "kvrocks", "zstd", "redis-cli", "node");

/** Whether the kernel reports the CPU time of each thread, as Linux does with `CONFIG_SCHED_INFO`. */
export const hasSchedstat = probe(() => !readFileSync("/proc/self/schedstat", "utf8").startsWith("0 "));

/** macOS has no `preadv2`, and musl has it since 1.2.5. */
export const hasPreadv2 = probe(() => {
  dlopen("libc.so.6", { preadv2: { args: [] } }).close();
  return true;
});

export const hasGlibc = probe(() => {
  dlopen("libc.so.6", { socket: { args: [] } }).close();
  return true;
});

export const canImitateMacos = process.platform === "linux" && onPath("cc");

/** By default, the only IPv4 loopback address of macOS is 127.0.0.1. */
export const hasSecondLoopback = probe(() => {
  Bun.listen({ hostname: "127.0.0.2", port: 0, socket: { data() {} } }).stop(true);
  return true;
});

/** Probes use none of Flotilla's code, so that a bug cannot skip its own test. */
function probe(hasFeature: () => boolean): boolean {
  try {
    return hasFeature();
  } catch {
    return false;
  }
}

/** A sentence for each prerequisite that this machine lacks, which names the tests that need it. */
export function missingPrerequisites(): string[] {
  const peers = furtherPeers().map(({ name }) => name);
  const prerequisites: (readonly [name: string, isMet: boolean, tests: string])[] = [
    ["redis-server 7.2 on the PATH", hasRedis72, "comparisons with Redis"],
    ["redis-cli and redis-benchmark", onPath("redis-cli", "redis-benchmark"), "the tests with Redis' tools"],
    ...["Redis 6.2", "Redis 8.8", "Valkey 9.1"].map(
      (name) =>
        [`${name} in FLOTILLA_TEST_PEERS`, peers.includes(name), "imports, exports and comparisons"] as const,
    ),
    ["Redis 7.0 on the PATH, as Debian has it", peers.includes("Redis 7.0"), "exports to the oldest Redis"],
    ["valkey-server 9.0 and kvrocks", onPath("valkey-server", "kvrocks"), "copies of all types and sizes"],
    ["redis-py", pythonWithRedis() !== undefined, "cluster and Sentinel clients"],
    ["SeaweedFS' weed", WEED !== null, "backups to S3"],
    ["prometheus and promtool", onPath("prometheus", "promtool"), "the alerts and the dashboard"],
    ["Chromium", CHROMIUM !== null, "the web console"],
    ["libfaketime", canFakeClocks, "a node with a wrong clock"],
    ["curl", onPath("curl"), "the HTTP examples"],
    ["node and npm", onPath("node", "npm"), "the package on Node"],
    ["Django and django-redis", pythonWithDjango() !== undefined, "a cache beside a job queue"],
    ["sidekiq, celery, rq and setpriv", hasJobQueues, "job queues under faults"],
    ["python3", onPath("python3"), "a node whose output is not read"],
    ["schedstat in /proc", hasSchedstat, "the CPU time of a thread"],
    ["preadv2 in the C library", hasPreadv2, "reads from the page cache"],
    ["Linux and a C compiler", canImitateMacos, "the syncs of macOS"],
    ["glibc", hasGlibc, "notifications to systemd"],
    ["the loopback address 127.0.0.2", hasSecondLoopback, "a node on another host"],
    ["permission to mount in a user namespace", canMount(), "full disks"],
    ["permission to create a process namespace", succeeds("unshare", "-Urpf", "true"), "a node as process 1"],
    ["ip and permission to create network namespaces", canRunContainers(), "the deployment files"],
    [
      "the full Git history",
      succeeds("git", "cat-file", "-e", PREVIOUS_RELEASE.commit),
      "the nodes and clients of the previous release",
    ],
  ];
  return prerequisites
    .filter(([, isMet]) => !isMet)
    .map(([name, , tests]) => `missing: ${name}, needed for ${tests}`);
}
