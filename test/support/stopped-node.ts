/** The disk of a single node in memory, for tests that damage it between runs of the node. */
import { expect } from "bun:test";
import { type Client, connect } from "../../src/client/client.ts";
import type { FileSystem } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { runEngineCommand } from "../../src/node/command-line/engine-command.ts";
import { filePath } from "../../src/storage/files/file-names.ts";
import { readManifest } from "../../src/storage/manifest/manifest.ts";
import { type DataEntry, entriesOf } from "../../src/storage/tools/data-block.ts";
import { surveyTable } from "../../src/storage/tools/table-survey.ts";
import { laneTimeouts } from "./lanes.ts";
import { MemoryFileSystem } from "./memory-fs.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "./server/memory-node.ts";

export interface Outcome {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

export interface RunningNode extends MemoryNode, AsyncDisposable {
  readonly client: Client;
  /** Writes the memtable to a new table of level 0. */
  flush(): Promise<void>;
}

/** Runs `flotilla engine` on `fs`. */
export async function runEngine(fs: FileSystem, ...args: string[]): Promise<Outcome> {
  let out = "";
  let err = "";
  const code = await runEngineCommand(args, {
    fs,
    clock: systemClock(),
    name: "bun run engine",
    isTerminal: false,
    writeOut: (text) => {
      out += text;
    },
    writeError: (text) => {
      err += text;
    },
  });
  return { code, out, err };
}

/** Starts a single node in `/data`, by default with one group of two shards. */
export async function startOn(
  fs = new MemoryFileSystem(),
  options: MemoryNodeOptions = {},
): Promise<RunningNode> {
  const [started] = await startMemoryNodes(1, { shards: 2, groups: 1, fs, ...options });
  const { node, port } = started!;
  const client = await connect(`127.0.0.1:${port}`, laneTimeouts().client);
  return {
    ...started!,
    client,
    flush: () => node.components!.engine.flush(),
    [Symbol.asyncDispose]: async () => {
      await client.close();
      await node.stop();
    },
  };
}

/**
 * Flips a bit in each block of the newest table with a matching entry. Returns the entries of those blocks.
 */
export function damageBlocks(
  fs: MemoryFileSystem,
  matches: (entry: DataEntry) => boolean,
  directory = "/data/engine",
): DataEntry[] {
  for (const { number } of readManifest(fs, directory)!.tables.toSorted(
    (a, b) => b.largestSequence - a.largestSequence,
  )) {
    const path = filePath(directory, number, "table");
    const blocks = [...surveyTable(fs, path, number)].flatMap((part) =>
      part.kind === "data" && entriesOf(part.block).some(matches) ? [part] : [],
    );
    for (const { at } of blocks) fs.flip(path, at.offset + 1, 1);
    if (blocks.length > 0) return blocks.flatMap(({ block }) => [...entriesOf(block)]);
  }
  throw new Error("no table has a matching entry");
}

/**
 * Repairs the node, and checks that planning changes nothing and that no file is destroyed. Returns the
 * losses.
 */
export async function repairedNode(fs: MemoryFileSystem, ...flags: string[]): Promise<string> {
  const image = () => new Map(fs.paths().map((path) => [path, Bun.hash(fs.readFile(path))]));
  const before = image();
  const verified = await runEngine(fs, "verify", "/data");
  const plan = await runEngine(fs, "repair", "/data", "--json", ...flags);
  expect([verified.code, plan.code, plan.err, image()]).toEqual([1, 1, "", before]);
  const { code, out, err } = await runEngine(fs, "repair", "/data", "--json", "--yes", ...flags);
  const { losses, report } = JSON.parse(out);
  expect([code, err, report.problems, losses]).toEqual([0, "", [], JSON.parse(plan.out).losses]);
  const kept = new Set(image().values());
  expect([...before].filter(([path, hash]) => !kept.has(hash) && path !== "/data/damage.json")).toEqual([]);
  return losses.join("\n");
}
