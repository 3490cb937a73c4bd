/** Changes of a node's replica with the command line: add, promote, demote and remove. */
import { expect, test } from "bun:test";
import { utf8 } from "../../src/lib/bytes.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { askNode } from "../support/raw-connection.ts";

/** The value that a node returns for a stale read, or `undefined` if there is no value or no replica. */
async function staleAt(node: NodeProcess, key: string): Promise<Uint8Array | undefined> {
  const answer = await askNode(node.port, { kind: "get", key: utf8(key), consistency: "stale" });
  return answer.kind === "value" ? answer.value : undefined;
}

/** The voters and the learners of the only shard, according to its leader. */
async function holders(
  cluster: TestCluster,
): Promise<{ voters: readonly string[]; copies: readonly string[] }> {
  const { nodes } = await cluster.status();
  const leaders = nodes.flatMap(({ status }) =>
    (status?.shards ?? []).filter(({ shard, role }) => shard === 0 && role === "leader"),
  );
  const [last] = leaders.sort((a, b) => b.term - a.term);
  return { voters: last?.voters ?? [], copies: last?.learners ?? [] };
}

/** Waits until the shard has these voters and learners. The leader may change meanwhile. */
async function untilHeld(
  cluster: TestCluster,
  voters: readonly string[],
  copies: readonly string[],
): Promise<void> {
  await eventually(
    `voters ${voters}, learners ${copies}`,
    async () => {
      const found = await holders(cluster);
      return found.voters.join() === voters.join() && found.copies.join() === copies.join();
    },
    { intervalMs: 200 },
  );
}

test("a learner serves stale reads, is promoted and demoted, and loses its replica", async () => {
  await withCluster({ nodes: 4, shards: 1 }, async (cluster) => {
    const at = cluster.addresses();
    expect((await cli(at, "put", "a", "1")).code).toBe(0);
    const { voters } = await eventually(
      "the shard has three voters",
      async () => {
        const found = await holders(cluster);
        return found.voters.length === 3 && found.copies.length === 0 ? found : undefined;
      },
      { intervalMs: 200 },
    );
    const fourth = cluster.nodes.find(({ id }) => !voters.includes(id))!;
    const { id } = fourth;
    expect(await staleAt(fourth, "a")).toBeUndefined();

    expect(await cli(at, "member", "add", id, "0")).toMatchObject({
      code: 0,
      output: `${id} is a learner of shard 0\n`,
    });
    await untilHeld(cluster, voters, [id]);
    await eventually(`${id} serves stale reads`, async () => (await staleAt(fourth, "a")) !== undefined);
    // These changes are not moves, and any node may be asked for the latest state.
    expect((await cluster.status()).moves).toEqual([]);
    expect((await cli(at, "rebalance", "--dry-run")).output).toContain("every replica is where it belongs");
    expect((await cli(at, "topology", "--json")).output).toContain(`"copies":["${id}"]`);
    expect((await cli([fourth.address], "get", "a")).output).toBe('"1"\n');

    expect(await cli(at, "member", "promote", id, "0")).toMatchObject({
      code: 0,
      output: `${id} is a voter of shard 0\n`,
    });
    await eventually(
      `${id} votes in the place of another node`,
      async () => {
        const found = await holders(cluster);
        return found.voters.length === 3 && found.voters.includes(id) && found.copies.length === 0;
      },
      { intervalMs: 200 },
    );

    expect(await cli(at, "member", "demote", id, "0")).toMatchObject({
      code: 0,
      output: `${id} is only a learner of shard 0\n`,
    });
    await untilHeld(cluster, voters, [id]);
    expect((await cli(at, "put", "a", "2")).code).toBe(0);
    await eventually(`${id} has the latest value`, async () => {
      return (await staleAt(fourth, "a"))?.[0] === utf8("2")[0];
    });

    expect(await cli(at, "member", "remove", id)).toMatchObject({
      code: 0,
      output: `${id} has no replica of the shards of which it was a learner\n`,
    });
    await untilHeld(cluster, voters, []);
    await eventually(`${id} has nothing`, async () => (await staleAt(fourth, "a")) === undefined);

    // An impossible request is rejected with a reason and changes nothing.
    for (const [args, why] of [
      [["promote", id, "0"], `${id} has no replica of shard 0`],
      [["add", voters[0]!, "0"], `${voters[0]} is already a voter of shard 0`],
      [["add", "n9", "0"], "there is no node n9"],
      [["add", id, "1"], "there is no shard 1"],
    ] as const) {
      const ran = await cli(at, "member", ...args);
      expect([ran.code, ran.errors]).toEqual([1, expect.stringContaining(why)]);
    }
    for (const wrong of [["add"], ["bless", id], ["add", id, "one"]]) {
      expect((await cli(at, "member", ...wrong)).code).toBe(2);
    }
    await untilHeld(cluster, voters, []);
  });
});
