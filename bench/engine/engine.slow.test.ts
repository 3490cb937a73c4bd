/** Runs the real command with small data: every benchmark on both engines. */
import { beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type EngineName, type Figure, OPS } from "./benchmarks.ts";

const NUM = 2000;
const ENTRY = join(import.meta.dir, "../engine.ts");

interface Ended {
  readonly code: number;
  readonly output: string;
  readonly complaints: string;
}

async function bench(...args: string[]): Promise<Ended> {
  const child = Bun.spawn([process.execPath, ENTRY, ...args], {
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
  const [output, complaints, code] = await Promise.all([
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
    child.exited,
  ]);
  return { code, output, complaints };
}

describe("bun run bench engine --json", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-bench-test-"));
  let ended: Ended;
  let figures: Figure[];

  beforeAll(async () => {
    ended = await bench("--num", String(NUM), "--json", "--dir", directory);
    const lines = ended.output.split("\n").filter((line) => line !== "");
    figures = lines.map((line) => JSON.parse(line) as Figure);
  });

  test("succeeds, prints no error and removes its files", () => {
    expect({ code: ended.code, complaints: ended.complaints }).toEqual({ code: 0, complaints: "" });
    expect(readdirSync(directory)).toEqual([]);
    rmSync(directory, { recursive: true });
  });

  test.each(["flotilla", "classic-level"] satisfies EngineName[])(
    "prints each benchmark of %s once",
    (engine) => {
      const ops = figures.filter((figure) => figure.engine === engine).map(({ op }) => op);
      expect(ops.sort()).toEqual([...OPS].sort());
    },
  );

  test("prints the required fields first, with consistent figures", () => {
    for (const figure of figures) {
      expect(Object.keys(figure).slice(0, 5)).toEqual(["engine", "op", "num", "us_op", "ops_s"]);
      expect(figure.num).toBe(NUM);
      expect(figure.us_op).toBeGreaterThan(0);
      expect(Math.abs((figure.us_op * figure.ops_s) / 1e6 - 1)).toBeLessThan(0.01);
    }
  });

  test("prints the costs of a fill besides its time", () => {
    const fills = figures.filter(({ op }) => op.startsWith("fill") && !op.startsWith("fillsync"));
    expect(fills).toHaveLength(8);
    for (const { loop_p99_ms, loop_max_ms, write_amp, space_amp, rss_peak_bytes } of fills) {
      expect(loop_p99_ms).toBeLessThanOrEqual(loop_max_ms!);
      expect(loop_max_ms).toBeGreaterThan(0);
      // Each entry is written to the log at least, and to another file.
      if (process.platform === "linux") expect(write_amp).toBeGreaterThan(1);
      expect(space_amp).toBeGreaterThan(1);
      expect(rss_peak_bytes).toBeGreaterThan(1024 * 1024);
    }
  });
});

test("a benchmark that reads can run alone, and several rounds give one result", async () => {
  const { code, output } = await bench(
    "--num",
    "500",
    "--json",
    "--engine",
    "flotilla",
    "--ops",
    "readrandom",
    "--rounds",
    "2",
  );
  expect(code).toBe(0);
  expect(JSON.parse(output)).toMatchObject({ engine: "flotilla", op: "readrandom", num: 500, rounds: 2 });
});

test("invalid arguments are rejected", async () => {
  const { code, complaints } = await bench("--ops", "fillsequel");
  expect(code).toBe(2);
  expect(complaints).toContain('"fillsequel" is not a benchmark; choose from fillseq');
});
