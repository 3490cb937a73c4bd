import { expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

test.if(process.platform === "linux")(
  "bench:latency reports its run with earlier ones of that load",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "flotilla-latency-"));
    const chart = join(directory, "chart.svg");
    const run = async (keys: number): Promise<string> => {
      const child = Bun.spawn(
        [
          ...[
            process.execPath,
            join(import.meta.dir, "../latency.ts"),
            "--subjects",
            "ours",
            "--rounds",
            "1",
          ],
          ...["--seconds", "1", "--warmup", "1", "--rate", "100", "--keys", String(keys)],
          ...["--results", join(directory, "runs"), "--chart", chart],
        ],
        { stderr: "ignore" },
      );
      expect(await child.exited).toBe(0);
      return await child.stdout.text();
    };
    try {
      expect(await run(10)).toMatch(/^Flotilla +1( +[\d.]+){12}$/m);
      expect(await run(20)).toMatch(/^Flotilla +1 /m);
      expect(await run(10)).toMatch(/^Flotilla +2 /m);
      expect(readFileSync(chart, "utf8").match(/<polyline points="[\d, ]+"/g)).toHaveLength(2);
    } finally {
      rmSync(directory, { recursive: true });
    }
  },
);
