/** The source for `dump.rdb`. */
import { DATABASES } from "../../../../protocol/databases.ts";
import { FileError } from "../../../env/env.ts";
import { checkFile } from "../../../redis/rdb/file-check.ts";
import { RdbFileReader, type RdbRecord } from "../../../redis/rdb/file-reader.ts";
import type { ReadableFile } from "../../../redis/rdb/file-source.ts";
import { RdbError } from "../../../redis/rdb/value.ts";
import type { Item } from "../../items.ts";
import { checkpoints, type Job, JobError } from "../../job.ts";
import type { ItemPage } from "../source.ts";
import { keyspaceOf, refusalOfDatabase, valueOfFound } from "./found-items.ts";

const NOT_FILES: Readonly<Record<string, string>> = {
  EISDIR: "it is a directory; name the RDB file in it",
  ESPIPE: "it is a pipe, but an RDB file is read twice; save it as a file first",
};

export async function* readRdbFile(path: string, job: Job): AsyncGenerator<ItemPage, void> {
  const file = job.env.fs.open(path, "read");
  const badInput = (error: unknown, outcome = ""): unknown =>
    error instanceof RdbError
      ? new JobError("BAD_INPUT", `cannot import ${path}: ${error.message}${outcome}`, { cause: error })
      : error;
  try {
    await check(file, job).catch((error) => Promise.reject(badInput(error, ". Nothing was written")));
    job.progress.begin("importing", "bytes", file.size());
    yield itemsOf(file, job, badInput);
  } finally {
    file.close();
  }
}

async function check(file: ReadableFile, job: Job): Promise<void> {
  expectRegularFile(file);
  const checkpoint = checkpoints(job);
  job.progress.begin("checking", "bytes", file.size());
  for (const bytes of checkFile(file)) {
    job.progress.advance(bytes / 2);
    await checkpoint();
  }
}

/** A pipe has the size 0, so only a read tells it from an empty file. */
function expectRegularFile(file: ReadableFile): void {
  try {
    file.read(new Uint8Array(1), 0, 1, 0);
  } catch (error) {
    const cause = error instanceof FileError ? NOT_FILES[error.code] : undefined;
    throw cause === undefined ? error : new RdbError("unsupported", cause);
  }
}

function* itemsOf(
  file: ReadableFile,
  { progress }: Job,
  badInput: (error: unknown) => unknown,
): Generator<Item, void> {
  const omittedKeys = new Map<number, number>();
  let reported = 0;
  try {
    const reader = new RdbFileReader(file);
    for (let record = reader.next(); record !== undefined; record = reader.next()) {
      const database = record.kind === "library" ? 0 : (record.database ?? 0);
      if (database < DATABASES) yield itemOf(record);
      else omittedKeys.set(database, (omittedKeys.get(database) ?? 0) + 1);
      progress.advance(reader.source.offset - reported);
      reported = reader.source.offset;
    }
  } catch (error) {
    throw badInput(error);
  }
  progress.advance(file.size() - reported);
  for (const [database, keys] of omittedKeys) yield refusalOfDatabase(database, keys);
}

function itemOf(record: RdbRecord): Item {
  if (record.kind === "library") return record;
  const { database, key } = record;
  const keyspace = database === undefined ? undefined : keyspaceOf(database);
  if (record.kind === "refusal") {
    const { cause, type, omission } = record;
    return { kind: "refused", keyspace, key, reason: cause, type, omission };
  }
  return {
    kind: "key",
    keyspace,
    key: record.key,
    value: valueOfFound(record.value),
    expiresAtMs: record.deadlineMs,
  };
}
