/** The program of `examples/search`. */
import { expect, test } from "bun:test";
import { ROOT } from "../house/source-files.ts";
import { withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";

const OUTPUT = `With the word "boot", the cheapest first:
  Rubber boots for rainy days: 40
  Lined winter boots: 95
Best for cold weather, up to a price of 100:
  Lined winter boots: distance 0.09
  Rubber boots for rainy days: distance 0.63
By kind:
  jackets: 2 products, average price 150
  shoes: 3 products, average price 55
`;

test("the search example prints the same results when it runs again on another node", async () => {
  await withCluster({ shards: 4, groups: 2 }, async (cluster) => {
    await using cleanup = new AsyncDisposableStack();
    for (const address of cluster.addresses().slice(0, 2)) {
      const command = [process.execPath, "examples/search/shop.ts", address];
      const shop = cleanup.adopt(new CommandProcess(command, ROOT), (child) => child.kill());
      expect(await shop.exitCode(), shop.err).toBe(0);
      expect(shop.out).toBe(OUTPUT);
    }
  });
});
