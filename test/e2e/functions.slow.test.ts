import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RespClient } from "../support/server/resp-client.ts";

async function call({ port }: NodeProcess, ...words: string[]): Promise<string> {
  using client = await RespClient.connect(port);
  return await client.call(...words);
}

const code = (n: number) =>
  `#!lua name=lib${n}\nredis.register_function('f${n}', function() return ${n} end)`;

test("libraries survive the death of each node and a restart of all, and reach a node that joins", () =>
  withCluster({ nodes: 3, shards: 2 }, async (cluster) => {
    for (const [n, node] of cluster.nodes.entries()) {
      await node.kill();
      const [first, second] = cluster.others(node);
      expect(await call(first!, "FUNCTION", "LOAD", code(n))).toEndWith(`lib${n}`);
      await cluster.untilServing();
      expect(await call(second!, "FCALL", `f${n}`, "0")).toBe(`:${n}`);
      await node.start();
      await cluster.untilServing();
    }
    // A clean stop stores the libraries in the engine, as a snapshot has them.
    await Promise.all(cluster.nodes.map((node) => node.kill("SIGTERM")));
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.untilServing();
    await cluster.joiner("n4").start();
    for (const node of cluster.nodes) {
      await eventually("the node serves", async () => (await call(node, "FCALL", "f0", "0")) === ":0");
      for (const n of [1, 2]) expect(await call(node, "FCALL", `f${n}`, "0")).toBe(`:${n}`);
    }
  }));
