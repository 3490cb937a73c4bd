import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testJob } from "../../../test/support/test-job.ts";
import { MAX_ID, MIN_ID } from "../../data/stream/id.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { checkFile } from "../../redis/rdb/file-check.ts";
import { RdbFileReader, type RdbKey } from "../../redis/rdb/file-reader.ts";
import { openValue } from "../../redis/rdb/found-value.ts";
import type { RdbHash } from "../../redis/rdb/value.ts";
import { type Collection, Refusal } from "../items.ts";
import type { ExportedKey } from "./output.ts";
import { RdbOutput } from "./rdb-output.ts";

function* failingAfter<Element>(elements: readonly Element[], failure?: Error): Generator<Element> {
  yield* elements;
  if (failure !== undefined) throw failure;
}

/** Each element has 100 kB. */
function list(key: string, keyspace: string, length: number, failure?: Error): ExportedKey {
  const elements = failingAfter(Array(length).fill(new Uint8Array(100_000)), failure);
  return { kind: "key", keyspace, key: utf8(key), expiresAtMs: 5, value: { type: "list", elements } };
}

function newOutput() {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-rdb-"));
  const job = testJob();
  const file = job.env.fs.open(join(directory, "dump.rdb"), "create");
  rmSync(directory, { recursive: true });
  const output = new RdbOutput(file, job);
  return { job, file, output };
}

test("a collection gets its count afterwards, or is taken back, whether it is buffered or already in the file", async () => {
  const { file, output } = newOutput();
  const failure = new Refusal("the value cannot be written");
  await output.write(list("small", "default", 2));
  await expect(output.write(list("lost", "1", 1, failure))).rejects.toBe(failure);
  await output.write(list("large", "1", 24));
  await expect(output.write(list("lost", "2", 24, failure))).rejects.toBe(failure);
  await output.finish();

  Array.from(checkFile(file));
  const reader = new RdbFileReader(file);
  const found: unknown[] = [];
  for (let record = reader.next(); record?.kind === "key"; record = reader.next()) {
    const { elements } = openValue(record.value) as Collection;
    found.push([record.database, fromUtf8(record.key), record.deadlineMs, [...elements].length]);
  }
  expect(found).toEqual([
    [0, "small", 5, 2],
    [1, "large", 5, 24],
  ]);
  expect(reader.source.bytes(8)).not.toEqual(new Uint8Array(8));
  file.close();
});

/** Each field has 600 kB, and one of these deadlines. */
function hash(deadlines: readonly (number | undefined)[], failure?: Error): ExportedKey {
  const fields = deadlines.map((deadlineMs, at) => {
    const field = [utf8(`${at}`), new Uint8Array(600_000)] as const;
    return deadlineMs === undefined ? field : ([...field, deadlineMs] as const);
  });
  const hasDeadlines = deadlines.some((deadlineMs) => deadlineMs !== undefined);
  return {
    ...list("h", "default", 0),
    value: { type: "hash", elements: failingAfter(fields, failure), hasDeadlines },
  };
}

test.each([
  [[undefined, undefined], 10],
  [[7, undefined], 12],
  [[undefined, undefined, undefined, 2 ** 45, undefined], 12],
])("a hash with the deadlines %j makes a file of version %d", async (deadlines, version) => {
  const { job, file, output } = newOutput();
  const failure = new Refusal("the value cannot be written");
  await expect(output.write(hash([undefined, 7], failure))).rejects.toBe(failure);
  await output.write(hash(deadlines));
  await output.finish();

  Array.from(checkFile(file));
  const reader = new RdbFileReader(file);
  expect(reader.header.version).toBe(version);
  const { elements } = openValue((reader.next() as RdbKey).value) as RdbHash;
  expect(Array.from(elements, (field) => field[2])).toEqual([...deadlines]);
  expect(reader.next()).toBeUndefined();
  expect(job.warnings).toEqual(version === 10 ? [] : [expect.stringContaining("needs Redis 7.4")]);
  file.close();
});

test("a stream that newer servers misread gets a warning", async () => {
  const { job, file, output } = newOutput();
  const state = () => ({ lastId: MAX_ID, maxDeletedId: MIN_ID, entriesAdded: 1, groups: [] });
  for (const length of [16_377, 16_378, 16_379]) {
    const elements = [{ id: MAX_ID, fields: [utf8("f"), new Uint8Array(length)] }];
    await output.write({ ...list(`s${length}`, "default", 0), value: { type: "stream", elements, state } });
  }
  expect(job.warnings).toEqual([expect.stringContaining("s16378")]);
  file.close();
});
