import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Verdict } from "../../backup/verify-all.ts";
import { utf8 } from "../../lib/bytes.ts";
import { verifyReply } from "./backups.ts";

function change(event: string, key: string, time: string, count: number) {
  const timeMs = Date.parse(time);
  return { event, key: utf8(key), timeMs, lastMs: timeMs, beforeMs: timeMs - 1, count };
}

test("the list of changes and its advice are printed as docs/backup.md shows them", () => {
  // Only the fields that the view reads.
  const backup = { bytes: 0, files: { store: {} }, fromMs: 0, untilMs: 0, manifest: { shards: 1 } };
  const intact = { backup, report: { keys: 0, writes: 0, events: [] } };
  const verdict = { location: "archive", state: "ok", intact } as unknown as Verdict;
  const changes = [
    change("set", "customer:7", "2026-03-14T11:02:10.518Z", 1),
    change("del", "customer:1", "2026-03-14T16:38:47.250Z", 5000),
  ];
  const text = verifyReply([verdict], {
    filter: { keyspace: "default", prefix: utf8("customer:"), isExact: false },
    changes: new Map([[verdict, changes]]),
  }).text({ tables: false, colors: false });
  const page = readFileSync(join(import.meta.dir, "../../../docs/backup.md"), "utf8");
  expect(text.slice(text.indexOf("  changes of"))).toBe(page.match(/^ {2}changes of.*?(?=\n```)/ms)![0]);
});
