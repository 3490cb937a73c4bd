/**
 * Replays the log commands of feature levels 1 and 2. No node writes them any more, but a stored log may
 * still hold them.
 *
 * Such a command is a write as its client sent it. Every replica executes it, and detects retries by itself.
 * For example, `increment n by 1` reads `n`, becomes the mutation `put n 5`, and leaves the response 5 in the
 * client's session.
 *
 * **This folder is frozen.** One replica may have applied an entry under version 0.1.0, and another may
 * replay it today, so the results must never change. The folder therefore has its own decoder
 * (`old-commands.ts`) and its own operations on strings (`old-writes.ts`), and shares none with the request
 * path.
 *
 * A log cannot be converted on disk instead. A node alone does not know which entries are committed, and a
 * lagging follower receives old entries from its leader.
 */

import { errorResponse } from "../../../protocol/errors.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import { broken } from "../../lib/assert.ts";
import type { GroupData } from "../state/group-data.ts";
import type { GroupSessions } from "../state/group-sessions.ts";
import type { KeyspaceGate } from "../state/keyspace-gate.ts";
import { decodeOldCommands, type OldWrite } from "./old-commands.ts";
import { executeOldWrite, type OldKeys } from "./old-writes.ts";

interface Machine {
  readonly data: GroupData;
  readonly sessions: GroupSessions;
  readonly gate: KeyspaceGate;
}

/** At these levels, a session keeps no longer reply. */
const REPLY_BYTES_MAX = 16 * 1024;
const REPLY_LOST = errorResponse(
  "INTERNAL",
  "the write was done, but its reply was lost, and is too long to be kept for a retry",
);

/**
 * Replays the commands in `bytes`, which are the rest of an entry with the log time `timeMs`. `apply` gets
 * the mutations of each command, and must apply them at once, at revision 0.
 */
export function replayOldCommands(
  bytes: Uint8Array,
  { data, sessions, gate }: Machine,
  timeMs: number,
  apply: (mutations: readonly Mutation[]) => void,
): void {
  if (data.revision > 0) broken(`${formatRange(data.shards)}: an old command follows a record of effects`);
  // The keys of these commands expire without a mutation, so no count of keys would stay correct.
  data.counters.restore();
  // A group of these levels has one shard.
  const shard = data.shards.first;
  const table = sessions.of(shard);
  let skipped = 0;
  for (const command of decodeOldCommands(bytes)) {
    if (command.kind === "openSession") sessions.open(shard, timeMs);
    else if (command.kind !== "results" || command.skipped === skipped) {
      const remembered = table.lookup(command.stamp);
      const known = remembered ?? gate.validate(command.keyspace);
      if (known !== undefined) skipped++;
      const mutations: Mutation[] = [];
      const response = known ?? executeOldWrite(command, keysOf(data, command, timeMs, mutations), timeMs);
      if (remembered === undefined)
        table.remember(command.stamp, timeMs, storable(response), REPLY_BYTES_MAX);
      apply(mutations);
    }
  }
}

function storable(response: WriteResponse): WriteResponse {
  return response.kind === "value" && (response.value?.length ?? 0) > REPLY_BYTES_MAX ? REPLY_LOST : response;
}

/** The keys of the command's keyspace. Changes are added to `mutations`, and `get` does not see them. */
function keysOf(data: GroupData, { keyspace }: OldWrite, timeMs: number, mutations: Mutation[]): OldKeys {
  const place = { shard: data.shards.first, keyspace };
  const unannounced = { ...place, event: "", indexedDeadline: 0 };
  return {
    get: (key) => {
      const entry = data.get(place.shard, keyspace, key);
      if (entry === undefined || (entry.expiresAt !== 0 && entry.expiresAt <= timeMs)) return undefined;
      return { value: new Uint8Array(entry.value), deadline: entry.expiresAt };
    },
    set: (key, value, deadline) => {
      if (value === undefined) mutations.push({ kind: "delete", ...unannounced, key });
      else mutations.push({ kind: "put", ...unannounced, key, value, deadline, isCollection: false });
    },
    clear: () => void mutations.push({ kind: "clear", ...place }),
  };
}
