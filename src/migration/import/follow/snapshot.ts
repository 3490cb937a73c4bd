/**
 * Loads the snapshot of a primary. Unlike a plain import, it keeps expired keys, because the stream may
 * extend their deadlines.
 */
import { DATABASES } from "../../../../protocol/databases.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { counted } from "../../../lib/counted.ts";
import { checkFile } from "../../../redis/rdb/file-check.ts";
import { OPCODE, readHeader } from "../../../redis/rdb/file-header.ts";
import { RdbFileReader, type RdbKey, type RdbRecord } from "../../../redis/rdb/file-reader.ts";
import { FileSource, type ReadableFile } from "../../../redis/rdb/file-source.ts";
import { openValue } from "../../../redis/rdb/found-value.ts";
import { RdbInput } from "../../../redis/rdb/primitives.ts";
import { RDB_TYPE, RdbError } from "../../../redis/rdb/value.ts";
import type { OmissionKind } from "../../items.ts";
import { checkpoints, type Job, JobError } from "../../job.ts";
import { keyspaceOf, valueOfFound } from "../redis/found-items.ts";
import type { Applier } from "./applier.ts";
import { ROUND_WEIGHT, type Unit, unitOfValue, type Words, weightOfUnit, wordsOf } from "./units.ts";
import { commandsOfValue, restoring } from "./value-commands.ts";

const EMPTY_ZIPLIST_BYTES = 11;

/**
 * Throws if the snapshot is damaged, or has keys that Flotilla cannot store. A plain import leaves such keys
 * out, but here a later write would create a part of one, or derive a wrong value from it. Returns the
 * reasons and kinds of the omissions that do not stop the import.
 */
export async function checkSnapshot(
  job: Job,
  file: ReadableFile,
  primary: string,
): Promise<ReadonlyMap<string, OmissionKind>> {
  const checkpoint = checkpoints(job);
  const others = new Map<string, OmissionKind>();
  let refused = 0;
  job.progress.begin("checking", "bytes", file.size());
  try {
    for (const bytes of checkFile(file)) {
      job.progress.advance(bytes / 2);
      await checkpoint();
    }
    const reader = new RdbFileReader(file);
    for (let record = reader.next(); record !== undefined; record = reader.next()) {
      const waiting = checkpoint();
      if (waiting !== undefined) await waiting;
      if (record.kind === "library" || isExcluded(job, record)) continue;
      const reason = record.kind === "key" ? refusalOfKey(record) : record.cause;
      const omission = record.kind === "key" ? undefined : record.omission;
      // The import asks the source for the definitions of its search indexes instead.
      if (reason === undefined || omission === "indexes") continue;
      if (record.database === undefined) others.set(reason, "skipped");
      else if (omission === "altered") {
        others.set("the snapshot has keys that the copy cannot hold exactly", omission);
        job.omissions.add(omission, { keyspace: keyspaceOf(record.database), key: record.key }, reason);
      } else {
        refused++;
        job.omissions.add("skipped", { keyspace: keyspaceOf(record.database), key: record.key }, reason);
      }
    }
  } catch (error) {
    if (!(error instanceof RdbError)) throw error;
    throw new JobError("BAD_INPUT", `cannot read the snapshot of ${primary}: ${error.message}`, {
      cause: error,
    });
  }
  if (refused === 0) return others;
  throw new JobError(
    "BAD_INPUT",
    `${primary} has ${counted(refused, "key")} that Flotilla cannot store, so nothing was written; leave them behind with --exclude or --exclude-type`,
  );
}

function isExcluded({ exclusions }: Job, record: RdbRecord): boolean {
  if (exclusions === undefined || record.kind === "library") return false;
  if (record.key !== undefined && exclusions.hasName(record.key)) return true;
  return (
    exclusions.hasTypes &&
    exclusions.hasType(record.kind === "key" ? openValue(record.value).type : record.type)
  );
}

function refusalOfKey({ database }: RdbKey): string | undefined {
  return database >= DATABASES ? `the last database is ${DATABASES - 1}` : undefined;
}

/** Returns the number of keys. The next round is read while the target applies the previous one. */
export async function loadSnapshot(job: Job, file: ReadableFile, applier: Applier): Promise<number> {
  const reader = new RdbFileReader(file);
  const checkpoint = checkpoints(job);
  job.progress.begin("loading", "bytes", file.size());
  let round: Unit[] = [];
  let applying: Promise<void> = Promise.resolve();
  let [keys, weight, reported] = [0, 0, 0];
  for (let record = reader.next(); record !== undefined; record = reader.next()) {
    if (isExcluded(job, record)) {
      await checkpoint();
      continue;
    }
    for (const unit of unitsOf(record)) {
      round.push(unit);
      weight += weightOfUnit(unit);
      if (weight < ROUND_WEIGHT) continue;
      await applying;
      applying = applier.apply(round);
      // The next `await` of it reports the failure.
      applying.catch(() => undefined);
      [round, weight] = [[], 0];
      job.progress.advance(reader.source.offset - reported);
      reported = reader.source.offset;
      await checkpoint();
    }
    if (record.kind === "key") keys++;
  }
  await applying;
  await applier.apply(round);
  return keys;
}

/**
 * The database that is selected where the stream begins. A source that is itself a replica passes its stream
 * on without a new SELECT.
 */
export function streamDatabaseOf(file: ReadableFile): number {
  const source = new FileSource(file);
  readHeader(source);
  const input = new RdbInput(source, Number.POSITIVE_INFINITY);
  while (source.byte() === OPCODE.property) {
    const [name, value] = [fromUtf8(input.string()), fromUtf8(input.string())];
    if (name === "repl-stream-db") return Math.max(0, Number(value));
  }
  return 0;
}

function* unitsOf(record: RdbRecord): Generator<Unit, void> {
  if (record.kind === "library") {
    const write = {
      name: "FUNCTION",
      args: wordsOf("FUNCTION", "LOAD", record.code),
      keys: [],
      id: undefined,
    };
    yield { kind: "special", primary: 0, database: 0, writes: [write] };
  }
  if (record.kind === "key")
    for (const args of commandsOfKey(record)) yield unitOfValue(record.database, args);
}

function commandsOfKey({ key, value: found, deadlineMs }: RdbKey): Iterable<Words> {
  const atMs =
    deadlineMs === undefined ? undefined : Math.min(Math.max(1, deadlineMs), Number.MAX_SAFE_INTEGER);
  const value = valueOfFound(found);
  if (value.type === "payload")
    return isEmptyHash(value.payload) ? [] : [restoring(key, value.payload, atMs ?? 0)];
  return commandsOfValue(key, () => (value.type === "string" ? value : openValue(found)), atMs);
}

/**
 * A failed HINCRBYFLOAT of Redis 6.2 leaves an empty hash, which Redis skips too when it loads a snapshot.
 */
function isEmptyHash([type, length]: Uint8Array): boolean {
  return type === RDB_TYPE.hashZiplist && length === EMPTY_ZIPLIST_BYTES;
}
