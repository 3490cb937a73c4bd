import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { RawClient } from "../support/server/raw-client.ts";

const MIB = 1024 * 1024;

test("a pipeline of 256 MiB completes for a client that reads only afterwards", async () => {
  await withCluster({ nodes: 1 }, async (cluster) => {
    const node = cluster.nodes[0]!;
    const text = `$${MIB / 16}\r\n${"x".repeat(MIB / 16)}\r\n`;
    const part = `*2\r\n$4\r\nECHO\r\n${text}INCR n\r\n`;
    const count = 256 * 16;
    const before = node.residentBytes();
    const client = await RawClient.connect(node.port);
    client.pause();
    client.write(Buffer.alloc(part.length * count, part));
    await eventually("the node has taken the pipeline", () => client.unsentBytes === 0);
    expect(node.residentBytes() - before).toBeLessThan(384 * MIB);
    client.resume();
    for (let i = 1; i <= count; i++) {
      const expected = `${text}:${i}\r\n`;
      expect((await client.expect(expected)) === expected).toBe(true);
    }
    client.close();
  });
});
