/** Writes a collection with ordinary commands, in any number of requests. */
import { quoteKey } from "../../../protocol/quote-key.ts";
import type { Client } from "../../client/cluster-client.ts";
import { formatId, MAX_ID, MIN_ID } from "../../data/stream/id.ts";
import { encodePayload, resultOf } from "../../redis/rdb/dump-payload.ts";
import type { RdbGroup, RdbIdempotence, RdbStreamState } from "../../redis/rdb/value.ts";
import { type KeyItem, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { isRejection, settled } from "../retries.ts";
import { pageLength, streamEntries } from "../stream-entries.ts";
import type { Chunk } from "../values.ts";
import { producerCommands } from "./follow/value-commands.ts";
import { StagingKey } from "./staging-key.ts";

const CLAIMS_IN_FLIGHT = 1000;
const RECORDS_IN_FLIGHT = 250;
export const UNREAD_RECORDS = "the records of its idempotent producers can be read only with DUMP";

/** Returns `false` if the key exists, and was kept. */
export async function writeInChunks(
  job: Job,
  client: Client,
  { key, expiresAtMs }: KeyItem,
  chunks: AsyncIterable<Chunk>,
  replaces: boolean,
): Promise<boolean> {
  const first = new StagingKey(job, client, key);
  const leftovers = new Set([first]);
  try {
    await first.clear();
    let staged = first;
    let last: Chunk | undefined;
    for await (const chunk of chunks) {
      job.signal.throwIfAborted();
      await first.append(chunk);
      last = chunk;
    }
    if (last?.type === "stream") {
      const state = last.state();
      reportFlaws(job, key, state);
      const second = new StagingKey(job, client, first.key);
      if (state.groups.length > 0 && (await restoreGroups(second, state))) {
        leftovers.add(second);
        await copyEntries(job, client, first, second, last.state);
        staged = second;
      } else {
        if (first.length === 0) await first.run(["XADD", first.key, "MAXLEN", 0, "*", "", ""]);
        for (const group of state.groups) await createGroup(first, group);
      }
      if (state.idempotence !== undefined) await createProducers(staged, state.idempotence);
      const counters = ["ENTRIESADDED", state.entriesAdded, "MAXDELETEDID", formatId(state.maxDeletedId)];
      await staged.run(["XSETID", staged.key, formatId(state.lastId), ...counters]);
    }
    const isWritten = await staged.publish(key, expiresAtMs, replaces);
    if (isWritten) leftovers.delete(staged);
    return isWritten;
  } finally {
    for (const leftover of leftovers) await leftover.discard();
  }
}

export function reportFlaws(job: Job, key: Uint8Array, { wrongLength, unreadRecords }: RdbStreamState): void {
  if (unreadRecords) job.omissions.add("altered", { key }, UNREAD_RECORDS);
  if (wrongLength === undefined) return;
  job.warn(
    `the stream ${quoteKey(key)} has the stored length ${wrongLength}, which is not the number of its entries; all entries are imported, and the length is corrected`,
  );
}

/**
 * Creates a stream that has only the groups. No command but RESTORE sets the times of consumers, or makes a
 * deleted entry pending. Sources know the groups only after the entries, so those are copied afterwards.
 * `false`: RESTORE is forbidden, or the groups exceed its limits.
 */
async function restoreGroups(staging: StagingKey, { groups }: RdbStreamState): Promise<boolean> {
  const state = { lastId: MIN_ID, maxDeletedId: MIN_ID, entriesAdded: 0, groups };
  const payload = resultOf(encodePayload({ type: "stream", elements: [], state: () => state }, 11));
  try {
    await staging.run(["RESTORE", staging.key, 0, payload, "REPLACE"]);
    return true;
  } catch (error) {
    if (!isRejection(error)) throw error;
    return false;
  }
}

async function copyEntries(
  job: Job,
  client: Client,
  from: StagingKey,
  to: StagingKey,
  state: () => RdbStreamState,
): Promise<void> {
  for await (const elements of streamEntries(
    job,
    client,
    from.key,
    MAX_ID,
    pageLength(from.bytes, from.length),
  )) {
    await settled([to.append({ type: "stream", elements, state, bytes: 0, isLast: false }), from.prolong()]);
  }
  if (to.length !== from.length) throw await from.lossOfElements();
}

async function createProducers(staging: StagingKey, idempotence: RdbIdempotence): Promise<void> {
  const [settings, ...records] = producerCommands(staging.key, idempotence);
  await staging.run(settings!);
  for (let at = 0; at < records.length; at += RECORDS_IN_FLIGHT)
    await settled(records.slice(at, at + RECORDS_IN_FLIGHT).map((command) => staging.run(command)));
}

async function createGroup(
  staging: StagingKey,
  { name, lastId, entriesRead, consumers }: RdbGroup,
): Promise<void> {
  const { key } = staging;
  await staging
    .run(["XGROUP", "CREATE", key, name, formatId(lastId), "ENTRIESREAD", entriesRead])
    .catch((error) => {
      // A repeated attempt finds the group.
      if (!isRejection(error) || !error.message.startsWith("BUSYGROUP")) throw error;
    });
  for (const consumer of consumers) {
    await staging.run(["XGROUP", "CREATECONSUMER", key, name, consumer.name]);
    for (let at = 0; at < consumer.pending.length; at += CLAIMS_IN_FLIGHT) {
      const claims = consumer.pending
        .slice(at, at + CLAIMS_IN_FLIGHT)
        .map(({ id, deliveredMs, deliveries }) => {
          const options = ["TIME", deliveredMs, "RETRYCOUNT", deliveries, "FORCE", "JUSTID"];
          return staging.run<unknown[]>(["XCLAIM", key, name, consumer.name, 0, formatId(id), ...options]);
        });
      if ((await settled(claims)).every((claimed) => claimed.length === 1)) continue;
      throw new Refusal(
        "a deleted entry is pending, which needs the permission for RESTORE, and groups within its limits",
      );
    }
  }
}
