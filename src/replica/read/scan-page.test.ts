import { afterAll, expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import type { Scan } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { emptyHeader, encodeMetadata } from "../../data/collection-header.ts";
import type { ScanPage } from "../../data/transaction.ts";
import { consoleLog } from "../../env/console-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { openLsm } from "../../storage/lsm.ts";
import { ApplyBuffer } from "../state/apply-buffer.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupData } from "../state/group-data.ts";
import { MergedScans } from "./merged-scans.ts";
import { continuationOf } from "./scan-page.ts";

const SKIPS_MAX = 100;
const RUN = 1000;
const fs = new MemoryFileSystem();
const engine = await openLsm(
  { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") },
  "/d",
);
afterAll(() => engine.close());
const buffer = new ApplyBuffer(engine);
const shards = shardRange(0, 2);
const data = new GroupData(shards, new EngineKeys(), buffer, "");
const keyOf = (key: string) => data.engineKey(shards.first, undefined, utf8(key));
for (let i = 0; i < RUN; i++) {
  buffer.put(keyOf(`collection:${i}`), encodeMetadata(emptyHeader("hash"), utf8("root")), 0, 2, true);
  buffer.put(keyOf(`expired:${i}`), utf8("v"), 5, 2);
}
buffer.put(keyOf("string"), utf8("v"));

const time = { index: 0, logMs: 10, clockMs: 10, wallMs: 10, checksClockExpiry: false };
const READERS: Record<string, (scan: Scan) => ScanPage | undefined> = {
  "one shard": (scan) =>
    data.scan(shardId(0), undefined, scan, { now: time.logMs, deletedKeysMax: SKIPS_MAX }, () => false),
  merged: (scan) => new MergedScans(data).read(scan, shards, time, SKIPS_MAX),
};

test.each(Object.entries(READERS))("%s: a run of skipped keys is read in time slices", (_name, read) => {
  let scan: Scan | undefined = {
    kind: "scan",
    start: utf8(""),
    end: undefined,
    limit: 5,
    keysOnly: false,
    consistency: "linearizable",
    shard: undefined,
  };
  const pages: ScanPage[] = [];
  while (scan !== undefined && pages.length < RUN) {
    pages.push(read(scan)!);
    scan = continuationOf(scan, pages.at(-1)!);
  }
  expect(pages.length).toBeWithin((2 * RUN) / SKIPS_MAX, (3 * RUN) / SKIPS_MAX);
  expect(pages.flatMap(({ entries }) => entries.map(({ key }) => fromUtf8(key)))).toEqual(["string"]);
  expect(pages.at(-1)!.more).toBe(false);
});
