/** The CPU time of commands whose data is in memory, beside the baseline. */
import { type BenchNode, formatNumber, startSmallNode } from "../collections/bench-node.ts";
import { type Comparison, resultOf, type Sample, textTable } from "../compare/report.ts";
import { measureRedis } from "../compare/subjects.ts";
import { compareInTurns } from "../compare/turns.ts";
import { peakMibOf, type Run } from "./store.ts";

/**
 * The requests of a round for each second of `--seconds`. The SETs create the keys of the GETs, and `rate
 * limit` is a script.
 */
const LOADS = [
  ["SET", 20_000],
  ["GET", 50_000],
  ["HSET", 5000],
  ["rate limit", 3000],
] as const;
const ROUNDS = 9;
const WARM_UP_ROUNDS = 2;

export async function compareInMemory(checkout: string, seconds: number, tell: Run["tell"]): Promise<string> {
  await using ours = await startSmallNode();
  await using baseline = await startSmallNode(checkout);
  const comparisons: Comparison[] = [];
  for (const [command, requests] of LOADS) {
    const measure = ({ servers }: BenchNode): Promise<Sample> =>
      measureRedis(servers, { command, clients: 50, pipeline: 16, requests: requests * seconds });
    const turns = { rounds: ROUNDS, tell };
    comparisons.push(...(await compareInTurns(command, { ours, baseline }, measure, turns, WARM_UP_ROUNDS)));
  }
  const [own, theirs] = [ours, baseline].map((node) => formatNumber(peakMibOf(node.process.pid)));
  return `${textTable(comparisons.map(resultOf))}\nPeak resident memory: ${own} MiB, and ${theirs} MiB in the baseline.`;
}
