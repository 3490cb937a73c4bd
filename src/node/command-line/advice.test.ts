import { expect, test } from "bun:test";
import { FileError } from "../../env/env.ts";
import { PeersLostEntriesError } from "../../raft/lost-entries.ts";
import { LogDamageError } from "../../replica/log/log-errors.ts";
import { StartError } from "../../settings/start-error.ts";
import { corrupt, StorageError } from "../../storage/storage-error.ts";
import { adviceOn } from "./advice.ts";

const failed = new StorageError("FAILED", "the store can't go on", {
  cause: corrupt("000003.table", 7, "a block has the wrong checksum"),
});
const TABLES = new StartError("cannot start", { cause: failed });
const LOG = new LogDamageError("a record can't be read");

test("a single node with damage is told to repair its data directory", () => {
  for (const error of [TABLES, LOG])
    expect(adviceOn(error, { directory: "/d", hasPeers: false })).toEndWith("flotilla engine repair /d");
});

test("a member with damage is told to rebuild its tables or to replace the node, never to repair", () => {
  const member = { directory: "/d", hasPeers: true };
  expect(adviceOn(TABLES, member)).toContain("it rebuilds its tables");
  expect(adviceOn(LOG, member)).toContain("so replace it");
  for (const error of [TABLES, LOG]) expect(adviceOn(error, member)).not.toContain("engine repair");
});

test("other causes have their own advice, and other errors none", () => {
  expect(adviceOn(new PeersLostEntriesError("overwrites"))).toContain("keep its data directory");
  expect(adviceOn(new FileError("ENOSPC", "no space left"))).toStartWith("Free space");
  expect(adviceOn(new FileError("EROFS", "read-only file system"))).toStartWith("Give the user");
  expect(adviceOn(new FileError("ENOENT", "no such file"))).toBeUndefined();
  expect(adviceOn(new StartError("another process listens there already"))).toBeUndefined();
});
