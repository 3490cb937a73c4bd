/** An import into a keyspace that is too small for its data. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";

test("an import names the size limit that has evicted a collection before it was complete", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-import-limits-"));
  const file = join(directory, "list.jsonl");
  const value = Array.from({ length: 20_000 }, (_, i) => `${i}`.padEnd(1000, "x"));
  writeFileSync(file, `${JSON.stringify({ key: "list", type: "list", value })}\n`);
  try {
    await withCluster({ nodes: 1, flags: ["--step-mib", "17"] }, async (cluster) => {
      const client = await cluster.connect();
      for (const [name, whenFull] of [
        ["0", "evict"],
        ["1", "evict-expiring"],
      ] as const) {
        await client.limitKeyspace(name, { bytes: 2 * 1024 * 1024, whenFull });
        const { code, errors } = await cli(cluster.addresses(), "--keyspace", name, "import", file);
        expect([code, errors]).toEqual([
          1,
          expect.stringMatching(/was evicted .* raise the size limit of keyspace \w+, which is 2\.0 MiB/),
        ]);
      }
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
});
