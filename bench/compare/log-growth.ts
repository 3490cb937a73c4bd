/** Measures how much the Raft log of a fresh node grows for typical Redis pipelines. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { RespClient } from "../../test/support/server/resp-client.ts";
import { type Effort, isSelected } from "../harness/harness.ts";
import { startFlotilla } from "../harness/nodes.ts";

const SCRIPT = "local rcall = redis.call return rcall('incr', KEYS[1])";
const WARM_UP_ROUNDS = 10;

export async function compareLogGrowth(
  checkout: string,
  effort: Effort,
): Promise<{ what: string; ours: number; baseline: number }[]> {
  const before = await measureLogGrowth(checkout);
  return Object.entries(await measureLogGrowth())
    .filter(([what]) => isSelected(what, effort))
    .map(([what, ours]) => ({ what, ours, baseline: before[what]! }));
}

async function measureLogGrowth(checkout?: string): Promise<Record<string, number>> {
  await using servers = await startFlotilla(1, { shards: 1, checkout });
  using client = await RespClient.connect(servers.ports[0]!);
  using operator = await servers.connect();
  const entries = async (): Promise<number> => (await operator.status()).shards[0]!.commitIndex;
  const bytes = async (): Promise<number> => writtenBytes(join(servers.directory, "n1", "raft-log"));
  const growth = async (size: () => Promise<number>, commands: string[][]): Promise<number> => {
    const before = await size();
    const error = (await client.pipeline(commands)).find((reply) => reply.startsWith("-"));
    if (error !== undefined) throw new Error(`${commands[0]![0]} failed: ${error}`);
    return (await size()) - before;
  };
  const entriesOfHundred = async (...commands: string[][]): Promise<number> => {
    const pipeline = Array.from({ length: 100 }, () => commands).flat();
    for (let round = 0; round < WARM_UP_ROUNDS; round++) await client.pipeline(pipeline);
    return growth(entries, pipeline);
  };

  await client.call("SET", "bitmap", "x".repeat(1024 * 1024));
  return {
    "log bytes of one SETBIT on 1 MiB": await growth(bytes, [["SETBIT", "bitmap", "4000000", "1"]]),
    "log entries of 100 pairs of INCR and GET": await entriesOfHundred(["INCR", "n"], ["GET", "n"]),
    "log entries of 100 scripts": await entriesOfHundred(["EVAL", SCRIPT, "1", "n"]),
  };
}

/** New segments are preallocated with zeros, which do not count. */
function writtenBytes(directory: string): number {
  return readdirSync(directory).reduce(
    (sum, name) => sum + readFileSync(join(directory, name)).findLastIndex((byte) => byte !== 0) + 1,
    0,
  );
}
