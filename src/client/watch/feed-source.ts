import type { ChangePage, Changes, WatchStart } from "../../../protocol/client/feed-messages.ts";
import { SLOTS } from "../../../protocol/limits.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { slotOfKeyspace } from "../../../protocol/slots.ts";
import type { FeedSource } from "../../watch/feed-source.ts";
import { CHANGES } from "../answers.ts";
import { FlotillaError } from "../errors.ts";
import type { RequestRunner } from "../request-runner.ts";
import { RequestMerger } from "./request-merger.ts";

export type FeedSources = (keyspace?: Keyspace) => FeedSource;

/** Each failure has taken the client's whole timeout, unless the node refused at once. */
const RETRY_MS = 100;

/**
 * Makes the sources for the watches of one client, which share their requests. Watches retry until the client
 * is closed.
 */
export function feedSources(runner: RequestRunner): FeedSources {
  const run = (request: WatchStart | Changes, shard: number): Promise<ChangePage> =>
    runner.run(request, CHANGES, { slot: (shard * SLOTS) / runner.shards });
  const merger = new RequestMerger(
    (request) => run(request, request.from.shards.first),
    (callback) => runner.endOfTurn(callback),
  );
  return (keyspace) => ({
    get groups() {
      return runner.scanRanges;
    },
    keyspaceSlot: keyspace?.colocated ? slotOfKeyspace(keyspace.id) : undefined,
    waitMs: Math.ceil(Math.min(runner.requestTimeoutMs / 2, Number.MAX_SAFE_INTEGER)),
    wantsProgress: false,
    start: (request) => run({ ...request, keyspace: keyspace?.id }, request.shard),
    changes: (request, isBusy) => merger.run({ ...request, keyspace: keyspace?.id }, isBusy),
    backOff: async () => {
      if (!runner.isClosed) await runner.pause(RETRY_MS);
      return !runner.isClosed;
    },
    errorOf: (code, message) => new FlotillaError(code, message, "notDone"),
  });
}
