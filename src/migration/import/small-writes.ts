/** Writes strings and small collections, many at a time. */

import type { KeyComparison, KeyOperation } from "../../../protocol/client/transaction-messages.ts";
import { TRANSACTION_ITEMS_MAX, VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { shardOfSlot } from "../../../protocol/slots.ts";
import { Client } from "../../client/cluster-client.ts";
import type { KeyRunner } from "../../client/keyspace-runner.ts";
import { compareAndRun } from "../../client/transactions/compare-and-run.ts";
import { parseInt64 } from "../../data/integer.ts";
import { utf8 } from "../../lib/bytes.ts";
import { type KeyItem, type Payload, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { isRejection, retrying, settled } from "../retries.ts";
import { chunksOf } from "../values.ts";
import type { Destination } from "./destinations.ts";
import { writeInChunks } from "./large-collection.ts";

export interface SmallWrite {
  readonly item: KeyItem;
  readonly type: string;
  /** A string, or a collection. */
  readonly value: Uint8Array | Payload;
}

export interface WriteSettings {
  readonly job: Job;
  readonly replaces: boolean;
  readonly isDryRun: boolean;
  /** `isWritten` is false if the key exists, and was kept. */
  done(destination: Destination, write: SmallWrite, isWritten: boolean): void;
  /** Checks a key that was kept. `earlier`: the write of the same key that takes its place. */
  check(destination: Destination, write: SmallWrite, earlier?: SmallWrite): Promise<void> | undefined;
  /** Throws if the error ends the import. */
  failed(destination: Destination, write: SmallWrite, error: unknown): void;
}

/** A request for a single key takes several kilobytes while it is in flight. */
const SINGLE_REQUESTS_MAX = 1024;
const RESTORE = utf8("RESTORE");
const NEVER = utf8("0");
const ABSTTL = utf8("ABSTTL");
const REPLACE = utf8("REPLACE");

/** The keys must be distinct. */
export async function writeAll(
  settings: WriteSettings,
  destination: Destination,
  writes: Iterable<SmallWrite>,
): Promise<void> {
  const done = (write: SmallWrite, isWritten: boolean): Promise<void> | undefined => {
    settings.done(destination, write, isWritten);
    return isWritten ? undefined : settings.check(destination, write);
  };
  const one = (write: SmallWrite): Promise<void> =>
    writeOne(settings, destination, write).then(
      (isWritten) => done(write, isWritten),
      (error) => settings.failed(destination, write, error),
    );
  const { keys } = destination;
  if (keys === undefined || looksFirst(settings, destination)) {
    const waiting = Array.from(writes);
    while (waiting.length > 0) await settled(waiting.splice(0, SINGLE_REQUESTS_MAX).map(one));
    return;
  }
  const putAll = async (batch: SmallWrite[]): Promise<void> => {
    const fits = batch.every(({ value }) => (value as Uint8Array).length <= VALUE_BYTES_MAX);
    if (fits && (await writeBatch(settings, keys, batch)))
      for (const write of batch) settings.done(destination, write, true);
    else await settled(batch.map(one));
  };
  const restoreAll = async (batch: SmallWrite[]): Promise<void> => {
    const commands = batch.map(({ item, value }) =>
      restoreCommand(item, value as Payload, settings.replaces),
    );
    const replies = await Client.pipeline(destination.client!, batch[0]!.item.key, commands);
    await settled(
      batch.map((write, at) =>
        replies[at] === "OK" || isBusy(replies[at]) ? done(write, replies[at] === "OK") : one(write),
      ),
    );
  };
  const running: Promise<void>[] = [];
  for (const ofShard of Map.groupBy(writes, ({ item }) =>
    shardOfSlot(keys.slotOf(item.key), keys.shards),
  ).values()) {
    const strings = ofShard.filter(({ type }) => type === "string");
    if (strings.length < ofShard.length)
      running.push(restoreAll(ofShard.filter(({ type }) => type !== "string")));
    while (strings.length > 0) running.push(putAll(strings.splice(0, TRANSACTION_ITEMS_MAX)));
  }
  await settled(running);
}

/** Sets strings of one shard. `false`: one of them exists or was rejected, and none was written. */
async function writeBatch(
  { job, replaces }: WriteSettings,
  keys: KeyRunner,
  batch: readonly SmallWrite[],
): Promise<boolean> {
  const compare = replaces
    ? []
    : batch.map(({ item: { key } }): KeyComparison => ({ kind: "exists", key, exists: false }));
  const success = batch.map(
    ({ item: { key, expiresAtMs }, value }): KeyOperation => ({
      kind: "put",
      key,
      value: value as Uint8Array,
      expiry: expiresAtMs === undefined ? "clear" : "at",
      expiryMs: expiresAtMs ?? 0,
    }),
  );
  try {
    return (await retrying(job, () => compareAndRun(keys, { compare, success, failure: [] }, "import")))
      .succeeded;
  } catch (error) {
    if (!isRejection(error)) throw error;
    return false;
  }
}

/** Whether `isKept` must be asked before each write. */
function looksFirst({ job, replaces, isDryRun }: WriteSettings, { conflicts }: Destination): boolean {
  // Leaderless keyspaces have no conditional writes.
  return isDryRun || conflicts !== undefined || (replaces && job.exclusions?.hasTypes === true);
}

/** Whether the import must leave `key` as it is. It never replaces a key of an excluded type. */
export async function isKept(
  { job, replaces }: WriteSettings,
  { client, conflicts }: Destination,
  key: Uint8Array,
): Promise<boolean> {
  if (client === undefined) return false;
  if (!replaces) return retrying(job, () => client.exists(key));
  if (!job.exclusions?.hasTypes || conflicts !== undefined) return false;
  return job.exclusions.hasType(await retrying(job, () => client.command<string>(["TYPE", key])));
}

async function writeOne(
  settings: WriteSettings,
  destination: Destination,
  { item, value }: SmallWrite,
): Promise<boolean> {
  const { job, replaces, isDryRun } = settings;
  const { key, expiresAtMs } = item;
  const { conflicts } = destination;
  if (looksFirst(settings, destination) && (await isKept(settings, destination, key))) return false;
  if (isDryRun) return true;
  const client = destination.client!;
  if (!(value instanceof Uint8Array)) return restore(settings, client, item, value);
  if (conflicts === "counter") await setCounter(job, client, item, value);
  else if (conflicts === "siblings") await setSiblings(job, client, item, value);
  else {
    const condition = replaces || conflicts !== undefined ? "always" : "ifAbsent";
    return retrying(job, () => client.put(key, value, { condition, expiresAtMs }));
  }
  return true;
}

async function restore(
  { job, replaces }: WriteSettings,
  client: Client,
  item: KeyItem,
  value: Payload,
): Promise<boolean> {
  try {
    await retrying(job, () => client.commandBytes(restoreCommand(item, value, replaces)));
    return true;
  } catch (error) {
    if (!isRejection(error)) throw error;
    if (isBusy(error)) return false;
    // RESTORE may be forbidden, and rejects duplicate members and values that expand beyond its limit.
    return writeInChunks(job, client, item, chunksOf(value), replaces);
  }
}

function restoreCommand(
  { key, expiresAtMs }: KeyItem,
  { payload }: Payload,
  replaces: boolean,
): Uint8Array[] {
  const command = [RESTORE, key, expiresAtMs === undefined ? NEVER : utf8(`${expiresAtMs}`), payload, ABSTTL];
  if (replaces) command.push(REPLACE);
  return command;
}

const isBusy = (reply: unknown): boolean => reply instanceof Error && reply.message.startsWith("BUSYKEY");

async function setCounter(
  job: Job,
  client: Client,
  { key, expiresAtMs }: KeyItem,
  value: Uint8Array,
): Promise<void> {
  const wanted = parseInt64(value);
  if (wanted === undefined || expiresAtMs !== undefined)
    throw new Refusal("a keyspace of counters takes only integers without a deadline");
  await retrying(job, async () => client.increment(key, wanted - BigInt((await client.getText(key)) ?? 0)));
}

async function setSiblings(job: Job, client: Client, item: KeyItem, newest: Uint8Array): Promise<void> {
  const { key, expiresAtMs, siblings = [] } = item;
  const [first, ...others] = [...siblings, newest];
  await retrying(job, async () => {
    const { context } = await client.getSiblings(key);
    await client.put(key, first!, { context, expiresAtMs });
    for (const value of others) await client.put(key, value, { expiresAtMs });
  });
}
