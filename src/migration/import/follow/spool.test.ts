import { expect, test } from "bun:test";
import { tmpdir } from "node:os";
import { testSeed } from "../../../../test/support/seed.ts";
import { testJob } from "../../../../test/support/test-job.ts";
import type { FileHandle } from "../../../env/env.ts";
import { seededRandom } from "../../../lib/prng.ts";
import { openTemporaryFile } from "../redis/temporary-file.ts";
import { Spool } from "./spool.ts";

test("bytes come out in their order, and each file is closed once it is read", () => {
  const random = seededRandom(testSeed(import.meta.file));
  const job = testJob();
  const open = new Set<FileHandle>();
  const openFile = (): FileHandle => {
    const file = openTemporaryFile(job, tmpdir());
    const close = file.close.bind(file);
    open.add(file);
    file.close = () => {
      expect(open.delete(file)).toBe(true);
      close();
    };
    return file;
  };
  const spool = new Spool(openFile, 100);
  const [added, taken]: [number[], number[]] = [[], []];
  for (let nowMs = 0; nowMs < 20_000; nowMs += random.below(15)) {
    const bytes = Uint8Array.from({ length: 1 + random.below(40) }, () => random.below(256));
    added.push(...bytes);
    spool.add({ bytes, receivedMs: nowMs });
    while (random.below(2) === 0) taken.push(...(spool.take()?.bytes ?? []));
    if (spool.oldestMs === undefined) expect(open.size).toBe(1);
  }
  while (spool.oldestMs !== undefined) taken.push(...spool.take()!.bytes);
  expect(taken).toEqual(added);
  spool.close();
  expect(open.size).toBe(0);
});
