import { keyAfter } from "../../../protocol/key-after.ts";
import type { Keyspace, KeyValue } from "../../../protocol/messages.ts";
import { shardRange, shardsIn } from "../../../protocol/shard-range.ts";
import type { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import { ShardScan } from "../../client/shard-scan.ts";
import { prefixEnd } from "../../lib/bytes.ts";
import type { Job } from "../job.ts";
import { keyRunnerOf } from "../key-runner.ts";
import { retrying } from "../retries.ts";

export interface ScannedKeys {
  readonly job: Job;
  readonly client: Client;
  /** `undefined`: the default keyspace. */
  readonly settings: Keyspace | undefined;
  readonly prefix: Uint8Array;
}

/**
 * Reads a keyspace one Raft group after another, and continues behind the last key after a failover or split.
 * The client's own scan merges all groups, and would hold megabytes for each.
 */
export async function* scanPages(
  { job, client, settings, prefix }: ScannedKeys,
  pageKeys: number,
  keysOnly = false,
): AsyncGenerator<KeyValue[], void> {
  const runner = keyRunnerOf(client, settings);
  const request = {
    end: prefixEnd(prefix),
    keysOnly,
    withTypes: true,
    consistency: "linearizable",
    snapshot: undefined,
  } as const;
  const parts = runner.scanRanges.map((shards) => ({ shards, start: prefix }));
  for (const part of parts) {
    const open = () =>
      new ShardScan(runner, part.shards, part.start, pageKeys, Number.POSITIVE_INFINITY, request);
    let scan = open();
    const next = async (isRepeated: boolean): Promise<KeyValue[]> => {
      if (isRepeated) scan = open();
      const page: KeyValue[] = [];
      await scan.ready();
      for (; scan.current !== undefined && page.length < pageKeys; scan.advance()) page.push(scan.current);
      return page;
    };
    try {
      for (let page = await retrying(job, next); page.length > 0; page = await retrying(job, next)) {
        yield page;
        const start = keyAfter(page.at(-1)!.key);
        if (start === undefined) break;
        part.start = start;
      }
    } catch (error) {
      const singles = shardsIn(part.shards);
      const hasSplit = error instanceof FlotillaError && error.code === "CROSS_SHARD" && singles.length > 1;
      if (!hasSplit) throw error;
      parts.push(...singles.map((shard) => ({ shards: shardRange(shard), start: part.start })));
    }
  }
}
