/** The metrics of one node, and `doctor` on its status. */

import { describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RebuildStatus } from "../../protocol/client/damage-status.ts";
import type { CompletedScrub } from "../../protocol/client/scrub-status.ts";
import { nodeId } from "../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus } from "../../protocol/messages.ts";
import { doctorReply } from "../../src/cli/commands/doctor.ts";
import { diagnose } from "../../src/health/health.ts";
import { ROOT } from "../house/source-files.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { IDLE_DISK } from "../support/idle-disk.ts";
import { IDLE_NODE } from "../support/idle-node.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { Monitor } from "../support/monitored-cluster.ts";
import { SATURATED_LOAD } from "../support/saturated-load.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const DAY_MS = 86_400_000;
const monitor = new Monitor(freePorts(1)[0]!);
const cluster = sharedCluster({ nodes: 1, shards: 2, flags: ["--http-port", String(monitor.port)] });
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

describe("metrics", () => {
  test("requests and errors of all protocols are counted, and agree with status and INFO", async () => {
    const client = await cluster().connect();
    const redis = new Bun.RedisClient(`redis://${cluster().node("n1").address}`);
    await client.put("private-key", "text");
    await expect(client.increment("private-key")).rejects.toThrow();
    await expect(redis.incr("private-key")).rejects.toThrow();
    await redis.get("private-key");
    await fetch(`http://127.0.0.1:${monitor.port}/v1/keys/private-key`);
    const { requests } = await client.status({ scope: "node" });
    expect(await monitor.samples()).toMatchObject({
      'requests_total{kind="read"}': 2,
      'requests_total{kind="write"}': requests.writes,
      'request_duration_seconds_count{kind="write"}': requests.writes,
      'request_errors_total{code="NOT_AN_INTEGER"}': 2,
      'request_errors_total{code="TIMEOUT"}': 0,
      'redis_commands_total{command="get"}': 1,
      'redis_command_errors_total{command="incr"}': 1,
      raft_groups_led: 3,
      raft_groups_under_replicated: 0,
      shards_moving: 0,
    });
    expect(await redis.send("INFO", ["stats"])).toContain(`flotilla_writes:${requests.writes}\r\n`);
    expect(await monitor.scrape()).not.toContain("private-key");
    redis.close();
  });

  // Exact counts must come before the steps across groups, whose coordinator writes again after its reply.
  test("requests to leaderless keyspaces are counted", async () => {
    const client = await cluster().connect();
    await client.createKeyspace("carts", { mode: "quorum" });
    const carts = await client.keyspace("carts");
    await carts.put("a", "1");
    const before = await monitor.samples();
    await carts.put("a", "2");
    await carts.get("a");
    const after = await monitor.samples();
    for (const kind of ["read", "write"]) {
      expect(after[`requests_total{kind="${kind}"}`]).toBe(before[`requests_total{kind="${kind}"}`]! + 1);
    }
    expect(after['engine_memtable_bytes{engine="leaderless"}']).toBeGreaterThan(0);
  });

  test("steps across groups are counted, and doctor says what is faster once they are many", async () => {
    const client = await cluster().connect();
    using redis = await RespClient.connect(cluster().node("n1").port);
    const write = (count: number) =>
      redis.pipeline(
        Array.from({ length: count }, () => ["MSET", ...keyOfEachShard(2, "k").flatMap((key) => [key, "v"])]),
      );
    const advice = async () =>
      diagnose(await client.status(), Date.now()).checks.find(({ name }) => name === "groups")!;
    expect(await monitor.samples()).toMatchObject({ coordinator: 0, coordinator_steps_total: 0 });
    await write(1);
    expect(await monitor.samples()).toMatchObject({
      coordinator: 1,
      coordinator_batches_total: 1,
      coordinator_steps_total: 1,
      coordinator_runs_total: 1,
      coordinator_aborts_total: 0,
      coordinator_waiting_requests: 0,
    });
    expect((await advice()).findings).toEqual([]);
    await write(999);
    expect(await monitor.samples()).toMatchObject({ coordinator_steps_total: 1000 });
    expect((await advice()).findings).toMatchObject([
      { severity: "note", remedy: expect.stringMatching(/hash tag.*database from 1 to 15/) },
    ]);
  });

  test("a node whose data fits in memory reports an idle disk", async () => {
    expect(await monitor.samples()).toMatchObject({
      disk_reads_in_flight: 0,
      disk_reads_queued: 0,
      disk_read_duration_seconds_count: 0,
      disk_blocking_read_duration_seconds_sum: 0,
      disk_unsupported_reads_total: 0,
      writes_held_seconds_total: 0,
      connections_waiting_to_write: 0,
    });
    expect((await cluster().status()).nodes[0]!.status!.storage.diskLoad).toEqual(IDLE_DISK);
  });

  test("a queue of scripts shows as saturation, a backlog and waits, and clients that give up are counted", async () => {
    const script = "for i = 1, 2000000 do end return redis.call('incr', KEYS[1])";
    const connect = () => RespClient.connect(cluster().node("n1").port);
    const clients = await Promise.all(Array.from({ length: 200 }, connect));
    const calls = Promise.allSettled(clients.map((client) => client.call("EVAL", script, "1", "scripts")));
    const until = (name: string, min: number) =>
      eventually(`${name} exceeds ${min}`, async () => (await monitor.samples())[name]! > min);
    await until("backlog_age_seconds", 0.5);
    for (const client of clients) client[Symbol.dispose]();
    await calls;
    await until("cancellations_total", 0);
    await until("work_wait_duration_seconds_sum", 0.05);
    await eventually("the backlog is empty", async () => (await monitor.samples()).backlog_batches === 0);
    const samples = await monitor.samples();
    expect(samples.backlog_age_seconds).toBe(0);
    expect(samples.saturated_seconds_total).toBeGreaterThan(0.25);
    expect(samples['work_seconds_total{work="writes"}']).toBeGreaterThan(0.25);
    const load = (await cluster().status()).nodes[0]!.status!.eventLoop!;
    expect(load.saturatedShare).toBeGreaterThan(0);
    expect(load.waitMs!.p99).toBeGreaterThan(50);
    using redis = await connect();
    expect(await redis.call("INFO", "cpu")).toMatch(/flotilla_saturated_ratio:0\.(?!000)/);
  });

  test("every metric has a description, the manual lists every alert, and both name only existing metrics", async () => {
    const all = (text: string, pattern: RegExp): string[] => (text.match(pattern) ?? []).toSorted();
    const scraped = await monitor.scrape();
    const names = all(scraped, /(?<=^# TYPE )\w+/gm);
    const [manual, rules] = [read("docs/monitoring.md"), read("deploy/monitoring/alerts.yml")];
    expect(all(scraped, /(?<=^# HELP )\w+(?= \S.*\.$)/gm)).toEqual(names);
    expect(names).toEqual(expect.arrayContaining(all(manual, /flotilla_\w+/g)));
    expect(all(manual, /(?<=^### )Flotilla\w+/gm)).toEqual(all(rules, /(?<=alert: )\w+/g));
    expect(names).toEqual(expect.arrayContaining(all(rules.replaceAll("_bucket", ""), /flotilla_\w+/g)));
  });

  test("the reference has a row for each metric of a scrape, with its type and labels", async () => {
    const scraped = await monitor.scrape();
    const rows = read("docs/reference/metrics.md").matchAll(/^\| `(flotilla_\w+)` \| (\w+) \| (.*?) \|/gm);
    const listed = new Map(rows.map(([, name, type, labels]) => [name!, { type, labels }]));
    const types = [...scraped.matchAll(/^# TYPE (\w+) (\w+)$/gm)].map(([, name, type]) => [name, type]);
    expect(types).toEqual([...listed].map(([name, { type }]) => [name, type]));
    for (const [, series, labels] of scraped.matchAll(/^(\w+)(\S*) /gm)) {
      const name = listed.has(series!) ? series! : series!.replace(/_(bucket|sum|count)$/, "");
      const found = (labels!.match(/\w+(?==")/g) ?? []).filter((label) => label !== "le");
      expect(listed.get(name)?.labels, series).toBe(found.map((label) => `\`${label}\``).join(", "));
    }
  });
});

describe("doctor", () => {
  const tls = (days: number, authorityDays: number) => ({
    tls: { isRequired: true, expiresAtMs: days * DAY_MS, authorityExpiresAtMs: authorityDays * DAY_MS },
  });

  const damage = (store: string, rebuild?: RebuildStatus) => ({
    damage: { findings: [{ store, file: "7", what: "\u001b", timeMs: 0 }], ...(rebuild && { rebuild }) },
  });
  const scrub = (last: Partial<CompletedScrub>) => ({
    scrub: {
      intervalMs: 0,
      last: {
        number: 1,
        endedMs: -DAY_MS,
        damagedFiles: 0,
        uncheckedFiles: 0,
        comparedShards: 0,
        disputedShards: [],
        ...last,
      },
    },
  });
  const NO_ROOM = { isRunning: false, groupsLeft: 0, obstacle: "no room", needsOperator: true };

  test.each<[string, number, Partial<NodeStatus>, Partial<NodeStatus["storage"]>]>([
    ["a single node has no redundancy", 0, tls(31, 31), {}],
    ["its certificate expires in 20 days", 1, tls(20, 99), {}],
    ["authority expires in 3 days", 2, tls(99, 3), {}],
    ["only 9 B free (9%)", 1, {}, { disk: { freeBytes: 9, totalBytes: 100 } }],
    ["too slow", 1, {}, { slowDisk: true }],
    ["the disk limits writes", 1, {}, { diskLoad: { ...IDLE_DISK, heldShare: 0.5 } }],
    ["flotilla slowlog get", 1, { eventLoop: SATURATED_LOAD }, {}],
    ["Reduce the load", 1, { eventLoop: { ...SATURATED_LOAD, work: { future: 0.9 } } }, {}],
    ["refuses writes", 2, { readOnly: true }, {}],
    ["30.0 s behind", 1, { clock: { aheadMs: -30_000, isWrong: true, jumps: 0 } }, {}],
    [
      "open to the network",
      1,
      { access: { ...IDLE_NODE.access, users: 0, isOpen: true, isExposed: true } },
      {},
    ],
    ["access: ok", 0, { access: { ...IDLE_NODE.access, users: 1, isOpen: true, isExposed: false } }, {}],
    [
      "the cluster has users",
      1,
      { access: { ...IDLE_NODE.access, users: 2, isOpen: true, isExposed: false } },
      {},
    ],
    [
      "the cluster has users",
      1,
      { access: { ...IDLE_NODE.access, users: 2, isOpen: true, isExposed: true } },
      {},
    ],
    [
      "has no users",
      1,
      { access: { ...IDLE_NODE.access, users: 0, isOpen: false, isExposed: true, requires: ["auth"] } },
      {},
    ],
    ["unencrypted", 0, { access: { ...IDLE_NODE.access, users: 1, isOpen: false, isExposed: true } }, {}],
    ["has damaged data: quorum/7: \\u001b", 1, damage("quorum", { isRunning: false, groupsLeft: 0 }), {}],
    ["from the other nodes, 2 groups left", 1, damage("engine", { isRunning: true, groupsLeft: 2 }), {}],
    ["The rebuild waits: no room", 2, damage("engine", NO_ROOM), {}],
    ["Do not restart n1", 2, damage("raft-log"), {}],
    ["the oldest scrub of a node ended 1 d 0 h ago", 0, scrub({}), {}],
    ["found 2 damaged files", 0, scrub({ damagedFiles: 2 }), {}],
    ["shards 1, 3 differ, and no majority agrees", 2, scrub({ disputedShards: [3, 1] }), {}],
    ["could not read 1 file", 1, scrub({ uncheckedFiles: 1 }), {}],
    [
      "building search indexes",
      0,
      { search: { indexes: 1, bytes: 0, bytesMax: 1, building: 1, missingBytes: 0 } },
      {},
    ],
    ["not ready: \\u001b", 1, { readiness: { isReady: false, reason: "\u001b" } }, {}],
  ])("reports %p with exit code %d", async (cause, exitCode, change, storage) => {
    await monitor.untilReadiness("200");
    const found = await cluster().status();
    const node = found.nodes[0]!;
    const disk = { freeBytes: 10e9, totalBytes: 100e9 };
    const status = {
      ...node.status!,
      ...change,
      storage: { ...node.status!.storage, disk, slowDisk: false, ...storage },
    };
    const reply = doctorReply({ ...found, nodes: [{ ...node, status }] }, 0);
    expect(reply.text({ tables: false, colors: false })).toContain(cause);
    expect(reply.exitCode).toBe(exitCode);
  });

  test("warns if a replicated cluster has shrunk to one node, and names a drain that costs a replica", async () => {
    const found = await cluster().status();
    const findingOf = (change: Partial<ClusterStatus>) =>
      diagnose({ ...found, ...change }, 0).checks.find(({ name }) => name === "redundancy")!.findings[0]!;
    expect(findingOf({ removedNodes: 2 })).toMatchObject({
      severity: "warning",
      cause: expect.stringContaining("only copy"),
    });
    const drained = { ...found.nodes[0]!, id: nodeId("n2"), standing: "draining" } as const;
    expect(findingOf({ nodes: [...found.nodes, drained] }).remedy).toEndWith("flotilla drain n2 --undo");
  });

  test.each([
    [undefined, "no backup was taken", "ok"],
    [DAY_MS, "the last backup is from 1 d 0 h ago", "ok"],
    [0, "the last backup is from 2 d 0 h ago", "warning"],
  ])("reports a backup at %p: %s", async (backupMs, cause, health) => {
    const found = await cluster().status();
    const reply = doctorReply({ ...found, ...(backupMs !== undefined && { backupMs }) }, 2 * DAY_MS);
    const { checks } = reply.json() as { checks: unknown[] };
    expect(checks.at(-1)).toMatchObject({ health, findings: [{ cause }] });
  });

  test("a cluster that cannot be reached is critical", async () => {
    const { code, output } = await cli([`127.0.0.1:${freePorts(1)[0]}`], "doctor", "--json");
    expect([code, JSON.parse(output).error.code]).toEqual([2, "UNAVAILABLE"]);
  });
});

// Comes last, because it closes the node to clients without a login.
test("metrics and doctor need the permission +info, and the probes need none", async () => {
  const { address } = cluster().node("n1");
  const redis = new Bun.RedisClient(`redis://${address}`);
  for (const rules of [
    "admin on >secret ~* &* +@all",
    "monitor on >secret +info",
    "app on >secret ~* +get",
    "default off",
  ]) {
    await redis.send("ACL", ["SETUSER", ...rules.split(" ")]);
  }
  redis.close();
  const scrape = async (user?: string): Promise<number> => {
    const headers = user === undefined ? {} : { authorization: `Basic ${btoa(`${user}:secret`)}` };
    return (await fetch(`http://127.0.0.1:${monitor.port}/metrics`, { headers })).status;
  };
  expect([await scrape("monitor"), await scrape("app"), await scrape()]).toEqual([200, 403, 401]);
  expect(await monitor.probe("/readyz")).toBe("200 ready");
  const passwordFile = `${cluster().node("n1").dataDirectory}.password`;
  writeFileSync(passwordFile, "secret");
  const doctor = (user: string) => cli([address], "--user", user, "--password-file", passwordFile, "doctor");
  expect((await doctor("monitor")).output).toContain("1 of 1 node checked");
  expect(await doctor("app")).toMatchObject({ code: 2, errors: expect.stringContaining("info") });
});
