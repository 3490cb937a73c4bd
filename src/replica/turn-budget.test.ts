import { expect, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../protocol/ids.ts";
import { type Call, NO_SESSION, type Query } from "../../protocol/messages.ts";
import { GROUPS, Hosts } from "../../test/support/replica/hosts.ts";
import { utf8 } from "../lib/bytes.ts";

const COMMANDS = { key: utf8("k"), commands: utf8(""), protocolVersion: 2 } as const;
const WRITE: Call = { kind: "call", stamp: NO_SESSION, ...COMMANDS };
const READ: Query = { kind: "query", consistency: "stale", ...COMMANDS };
const IGNORED = { reply: () => {} };

/**
 * Three quiescent nodes, of which n1 leads all groups. Every request with commands blocks its node for
 * `blockMs`.
 */
async function setUp(blockMs: number) {
  const hosts = new Hosts(3);
  hosts.prefers = [nodeId("n1")];
  await hosts.clock.until(() => hosts.of("n1").leads().length === GROUPS);
  await hosts.pass(10_000);
  const virtualMs = hosts.clock.nowMs.bind(hosts.clock);
  let blockedMs = 0;
  hosts.clock.nowMs = () => virtualMs() + blockedMs;
  /** For each request: its shard, and the times within it at which each group sent a message. */
  const runs: { shard: number; sentAtMs: number[][] }[] = [];
  const send = spyOn(hosts, "send");
  hosts.run = (_request, { scope: { home: shard } }, work) => {
    const sentAtMs = Array.from({ length: GROUPS }, (): number[] => []);
    for (let ms = 10; ms <= blockMs; ms += 10) {
      blockedMs += 10;
      send.mockClear();
      work.check();
      for (const [group] of send.mock.calls) sentAtMs[group]!.push(ms);
    }
    runs.push({ shard, sentAtMs });
    return utf8("");
  };
  return { hosts, runs };
}

test.each(["n1", "n2"])(
  "during a long script, %s proves to all of its groups that it is alive",
  async (id) => {
    const { hosts, runs } = await setUp(500);
    const { replicas } = hosts.of(id).host;
    expect(replicas.every(({ isQuiescent }) => isQuiescent)).toBe(true);
    replicas[1]!.reads.readStale(shardId(0), READ, IGNORED, 1, hosts.clock.nowMs());
    await hosts.clock.until(() => runs.length === 1);
    for (const times of runs[0]!.sentAtMs) {
      const gaps = [...times, 500].map((ms, at) => ms - (times[at - 1] ?? 0));
      expect(Math.max(...gaps)).toBeLessThanOrEqual(200);
    }
  },
);

test.each(["writing", "reading"])("shards with queues of %s scripts take turns", async (kind) => {
  const { hosts, runs } = await setUp(10);
  for (const shard of hosts.of("n1").host.replicas.slice(1)) {
    for (let n = 0; n < 10; n++) {
      if (kind === "writing") shard.write(shard.shards.first, WRITE, IGNORED, n, hosts.clock.nowMs());
      else shard.reads.readStale(shard.shards.first, READ, IGNORED, n, hosts.clock.nowMs());
    }
  }
  await hosts.clock.until(() => runs.length === 30);
  for (let at = 0; at < 25; at++)
    expect(new Set(runs.slice(at, at + 5).map(({ shard }) => shard)).size).toBe(3);
});
