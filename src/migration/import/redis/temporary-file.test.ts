import { expect, test } from "bun:test";
import { testJob } from "../../../../test/support/test-job.ts";
import { openTemporaryFile, writeTemporary } from "./temporary-file.ts";

test("a temporary directory that cannot be used is reported with its remedy", () => {
  expect(() => openTemporaryFile(testJob(), `${import.meta.dir}/missing`)).toThrow(/ENOENT.*Set TMPDIR/);
});

test("a failed write is reported with the remedy", () => {
  const readOnly = testJob().env.fs.open(import.meta.path, "read");
  expect(() => writeTemporary(readOnly, Uint8Array.of(1), 0)).toThrow(/EBADF.*Set TMPDIR/);
  readOnly.close();
});
