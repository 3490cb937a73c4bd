import { expect, test } from "bun:test";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { readJson, writeJson } from "../cluster/membership/checked-json.ts";
import { FileError } from "../env/env.ts";
import { AssertionError } from "../lib/assert.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { LostEntriesError, PeersLostEntriesError } from "../raft/lost-entries.ts";
import { LogDamageError, syncFailed } from "../replica/log/log-errors.ts";
import { StartError } from "../settings/start-error.ts";
import { corrupt, markUnreadable } from "../storage/storage-error.ts";
import { exitCodeOfFailure, exitCodeOfStart } from "./exit-codes.ts";

const DISK_FAULTS = [
  corrupt("/d/engine/000003.table", 7, "a block has the wrong checksum"),
  markUnreadable(new FileError("ENOENT", "no such file"), "/d/engine/000003.table", 0) as Error,
  new LogDamageError("a record can't be read"),
  syncFailed("/d/raft-log/end", new FileError("EIO", "input/output error")),
  new LostEntriesError("the log is too short"),
  new PeersLostEntriesError("the leader's log is too short"),
];

test("a fault of the disk gives 74 at the start, while running, and as an uncaught exception", () => {
  for (const cause of DISK_FAULTS) {
    const atStart = exitCodeOfStart(new StartError("cannot start", { cause }));
    const codes = [atStart, exitCodeOfFailure(cause, false), exitCodeOfFailure(cause, true)];
    expect([cause.message, codes]).toEqual([cause.message, [74, 74, 74]]);
  }
});

test("a JSON file with a wrong checksum gives 74", () => {
  const fs = new MemoryFileSystem();
  writeJson(fs, "/d", "file", { format: 1 });
  fs.writeFile("/d/file", utf8(fromUtf8(fs.readFile("/d/file")).replace(": 1", ": 3")));
  expect.assertions(1);
  try {
    readJson(fs, "/d/file");
  } catch (error) {
    expect(exitCodeOfStart(error as Error)).toBe(74);
  }
});

test("a full disk and a wrong cluster may be gone at the next start, and other exceptions are bugs", () => {
  expect(exitCodeOfStart(syncFailed("/d/raft-log/end", new FileError("ENOSPC", "no space")))).toBe(1);
  expect(exitCodeOfStart(new StartError("n2 refuses this node", { refusal: "WRONG_CLUSTER" }))).toBe(1);
  expect(exitCodeOfFailure(new TypeError("undefined is not a function"), true)).toBe(70);
  expect(exitCodeOfFailure(new AssertionError("a broken invariant"), false)).toBe(70);
});
