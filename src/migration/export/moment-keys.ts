/** Reads the keys of one keyspace from the snapshots of a moment. */
import { CborReader } from "../../../protocol/cbor.ts";
import { decodeRows, type ValueRow } from "../../../protocol/client/backup-rows.ts";
import {
  MOMENT_PAGE,
  type Moment,
  type MomentGroup,
  type MomentPage,
  type MomentPosition,
} from "../../../protocol/client/moment-requests.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { VALUE } from "../../client/answers.ts";
import { Client } from "../../client/cluster-client.ts";
import { deadlineOnWall } from "../../data/deadlines.ts";
import type { Job } from "../job.ts";
import { keyRunnerOf } from "../key-runner.ts";
import { askKeeper, routeTo } from "../moment.ts";
import type { CollectionPages } from "./collection-pages.ts";
import type { ExportedKey } from "./output.ts";
import { valueOfStored } from "./stored-value.ts";

export interface MomentReading {
  readonly job: Job;
  readonly client: Client;
  readonly moment: Moment;
  /** The name in the file. */
  readonly keyspace: string;
  /** `undefined`: the default keyspace. */
  readonly settings: Keyspace | undefined;
  readonly prefix: Uint8Array;
  readonly pages: CollectionPages;
}

export const HIDDEN_KEYS =
  "the user may read only some keys; to export just those, pass --prefix, such as app: for the pattern ~app:*";

/**
 * Yields the keys of one response at a time. The caller must have read a key's value before it takes the next
 * key. Keys that the user may not read are reported as omissions.
 */
export async function* momentKeys(reading: MomentReading): AsyncGenerator<Iterable<ExportedKey>, void> {
  const { job, client, moment, keyspace, settings, pages } = reading;
  const only = settings?.colocated ? keyRunnerOf(client, settings).scanRanges[0]!.first : undefined;
  let hidesKeys = false;
  for (const group of moment.groups) {
    if (only !== undefined && !hasShard(group.shards, only)) continue;
    /** The latest key. More of its pages may follow. */
    let last: ValueRow | undefined;
    function* keysIn({ rows, next }: MomentPage): Generator<ExportedKey, void> {
      for (const row of decodeRows(rows)) {
        if (row.kind === "page") pages.add(row.page, row.value);
        else {
          if (last !== undefined) yield keyOf(reading, group, last);
          last = row;
          pages.clear();
        }
      }
      if (next === undefined && last !== undefined) yield keyOf(reading, group, last);
    }
    for await (const page of responses(reading, group, only ?? group.shards.first)) {
      hidesKeys ||= page.hidesKeys;
      for (const { key, command } of page.refused)
        job.omissions.add("skipped", { keyspace, key }, `the user has no permission for ${command}`);
      yield keysIn(page);
    }
  }
  if (hidesKeys) job.omissions.add("skipped", { keyspace, isPart: true }, HIDDEN_KEYS);
}

/** The node builds the next response while the caller writes the current one. */
async function* responses(
  { job, client, moment, settings, prefix }: MomentReading,
  { node, shards }: MomentGroup,
  firstShard: MomentPosition["shard"],
): AsyncGenerator<MomentPage, void> {
  const runner = Client.runnerOf(client);
  const read = (from: MomentPosition): Promise<MomentPage> => {
    const request = { kind: "readMoment", node, moment: moment.id, id: settings?.id, prefix, from } as const;
    const page = askKeeper(job, () => runner.run(request, VALUE, routeTo(runner, shards.first))).then(
      (bytes) => MOMENT_PAGE.decode(new CborReader(bytes!)),
    );
    // The loop below throws the error, unless the caller has stopped.
    page.catch(() => {});
    return page;
  };
  let next: Promise<MomentPage> | undefined = read({ shard: firstShard, key: prefix, page: undefined });
  while (next !== undefined) {
    const page: MomentPage = await next;
    next = page.next && read(page.next);
    yield page;
  }
}

function keyOf(
  { keyspace, pages }: MomentReading,
  { clockMs: nowMs, wallMs }: MomentGroup,
  { shard, key, value: bytes, deadline: expiresAt, isCollection }: ValueRow,
): ExportedKey {
  const value = isCollection
    ? valueOfStored(
        {
          shard,
          key,
          entry: { value: bytes, expiresAt, isCollection },
          page: (_id, page) => pages.get(page),
        },
        { nowMs, wallMs, expiredMs: nowMs },
      )
    : ({ type: "string", bytes } as const);
  const expiresAtMs = expiresAt === 0 ? undefined : deadlineOnWall(expiresAt, nowMs, wallMs);
  return { kind: "key", keyspace, key, value, expiresAtMs };
}
