import { expect, test } from "bun:test";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { MemoryLog } from "../../test/support/server/memory-log.ts";
import { readDamage } from "../cluster/damage/damage-record.ts";
import { FileError } from "../env/env.ts";
import { systemClock } from "../env/system-clock.ts";
import { LostEntriesError } from "../raft/lost-entries.ts";
import { LogDamageError, syncFailed } from "../replica/log/log-errors.ts";
import { corrupt } from "../storage/storage-error.ts";
import { recordFailure } from "./record-failure.ts";

const SYNC_ERROR = syncFailed("/d/raft-log/end", new FileError("EIO", "input/output error"));
const newEnv = () => ({ fs: new MemoryFileSystem(), log: new MemoryLog(), clock: systemClock() });

test("damage becomes a finding of its store, and a disk error becomes the failure", () => {
  const env = newEnv();
  for (const error of [
    new Error("a backup failed", { cause: corrupt("/d/quorum/000003.table", 7, "wrong checksum") }),
    SYNC_ERROR,
    corrupt("/d/engine/000004.table", 0, "wrong checksum"),
    new LogDamageError("an entry is damaged"),
    new LostEntriesError("the log is too short"),
  ])
    recordFailure(env, "/d", error);
  expect(readDamage(env.fs, "/d")).toMatchObject({
    findings: [
      { store: "quorum", file: "000003.table" },
      { store: "engine", file: "000004.table" },
      { store: "raft-log", what: "an entry is damaged" },
    ],
    failure: { message: SYNC_ERROR.message },
  });
});

test("a disk that refuses the record causes only a warning", () => {
  const env = newEnv();
  env.fs.capacityBytes = 0;
  recordFailure(env, "/d", SYNC_ERROR);
  expect(env.log.lines).toEqual([expect.stringContaining("cannot record the failure")]);
});
