/** Reads the keys of a moment for an export, as far as a user may read them. */

import { RowWriter } from "../../../protocol/client/backup-rows.ts";
import {
  MOMENT_PAGE_KEYS_MAX,
  type MomentPage,
  type MomentPosition,
  type ReadMoment,
} from "../../../protocol/client/moment-requests.ts";
import { type ShardId, shardId } from "../../../protocol/ids.ts";
import type { CollectionType } from "../../../protocol/key-types.ts";
import { typeOf, usageOf } from "../../data/collection-header.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf, fieldExpiryOf } from "../../data/field-expiry.ts";
import { equalBytes, startsWith } from "../../lib/bytes.ts";
import type { FrozenSpace } from "../../replica/snapshot/frozen-space.ts";
import { pageNumberOf, prefixBytesOf } from "../../replica/state/engine-keys.ts";
import type { Permissions } from "../../security/permissions.ts";
import type { EngineIterator } from "../../storage/engine.ts";

/** A response exceeds this size by at most one key with its value and a page. */
const PAGE_BYTES = 512 * 1024;
/** One slice takes a fraction of a millisecond. */
const SLICE_ROWS = 256;

/**
 * Without DUMP, a user needs one command of each inner list, or SCANDUMP for other types. The request itself
 * needs SCAN and GET.
 */
const READ_COMMANDS: Readonly<Partial<Record<CollectionType, readonly (readonly string[])[]>>> = {
  list: [["lrange"]],
  set: [["sscan", "smembers"]],
  zset: [["zscan", "zrange"]],
  hash: [["hscan", "hgetall"]],
  stream: [["xrange"], ["xinfo|stream"], ["xpending"]],
  json: [["json.get"]],
  bloom: [["bf.scandump", "scandump"]],
};

/**
 * Builds the response to a request, and yields after each slice of that work. Keys that had expired at the
 * log time `nowMs` are left out. Without `permissions`, the user may read everything. Throws as engine
 * iterators do.
 */
export function* readableKeys(
  space: FrozenSpace,
  nowMs: number,
  { from, id: keyspace, prefix }: Pick<ReadMoment, "from" | "id" | "prefix">,
  permissions: Permissions | undefined,
): Generator<void, MomentPage> {
  const writer = new RowWriter();
  const refused: MomentPage["refused"][number][] = [];
  let [hidesKeys, keys, rows, keyBytes] = [false, 0, 0, 0];
  const isFull = (): boolean => writer.byteLength + keyBytes >= PAGE_BYTES;
  const pageUntil = (next?: MomentPosition): MomentPage => ({
    rows: writer.take(),
    refused,
    hidesKeys,
    next,
  });

  /** Returns the number of the first page that does not fit. */
  function* addPages(shard: ShardId, id: number, first: number): Generator<void, number | undefined> {
    using pages = space.pages(shard, keyspace, id, first);
    while (pages.next()) {
      const page = pageNumberOf(pages.key);
      if (isFull()) return page;
      writer.add({ kind: "page", shard, keyspace, id, page, value: pages.value });
      if (++rows % SLICE_ROWS === 0 || pages.shouldYield) yield;
    }
    return undefined;
  }

  for (let { shard } = from; shard < space.shards.end; shard = shardId(shard + 1)) {
    const resumes = shard === from.shard && startsWith(from.key, prefix);
    using values = space.values(shard, keyspace, prefix, resumes ? from.key : prefix);
    while (values.next()) {
      const key = values.key.slice(prefixBytesOf(keyspace));
      // The position may name a hidden key, as SCAN would.
      if (isFull() || keys++ === MOMENT_PAGE_KEYS_MAX) return pageUntil({ shard, key, page: undefined });
      if (++rows % SLICE_ROWS === 0 || values.shouldYield) yield;
      if (hasExpired(endOf(values), nowMs)) continue;
      const command = permissions && missingCommand(permissions, values);
      if (permissions?.mayUseKey(key, "read") === false) hidesKeys = true;
      else if (command !== undefined) {
        refused.push({ key, command });
        keyBytes += key.length;
      } else {
        const { value, expiresAt: deadline, isCollection } = values;
        const firstPage = resumes && equalBytes(key, from.key) ? from.page : undefined;
        if (firstPage === undefined)
          writer.add({ kind: "value", shard, keyspace, key, value, deadline, revision: 0, isCollection });
        const id = isCollection ? usageOf(value).id : 0;
        const page = id === 0 ? undefined : yield* addPages(shard, id, firstPage ?? 0);
        if (page !== undefined) return pageUntil({ shard, key, page });
      }
    }
    yield;
  }
  return pageUntil();
}

/** A command that the user would need in order to read this value and its deadlines, but may not run. */
function missingCommand(permissions: Permissions, entry: EngineIterator): string | undefined {
  const type = typeOf(entry);
  const needs = entry.expiresAt === 0 ? [] : [["pttl", "pexpiretime"]];
  const others =
    type === "string" || permissions.mayRun("dump")
      ? []
      : [
          ...(READ_COMMANDS[type] ?? [["scandump"]]),
          ...(fieldExpiryOf(entry) === undefined ? [] : [["hpexpiretime", "hpttl"]]),
        ];
  return [...needs, ...others].find((commands) => !commands.some((name) => permissions.mayRun(name)))?.[0];
}
