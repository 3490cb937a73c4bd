/** What the clusters with old log commands hold. `released/README.md` describes them. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type KeyspaceId, shardId } from "../../protocol/ids.ts";
import type { Client } from "../../src/client/client.ts";
import { assert } from "../../src/lib/assert.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { RawConnection } from "../support/raw-connection.ts";
import type { ReleasedCluster } from "./released-cluster.ts";

export const TAILS_PORT = 17531;
const SHARDS = 4;
/** One batch writes these keys. Only `n1` has it, so a new leader may commit it or replace it. */
const UNDECIDED = ["{b}undecided:a", "{b}undecided:b"];

type Row = readonly [key: string, value: string, deadline: number | null];

/** Checks that the replicas on each running node have exactly the keys that the release has answered with. */
export async function checkAnswers(client: Client, cluster: ReleasedCluster): Promise<void> {
  const answers: Record<string, Row[]> = JSON.parse(
    readFileSync(join(cluster.directory, "answers.json"), "utf8"),
  );
  const keyspaces = [{ name: "default", id: undefined }, ...(await client.listKeyspaces())];
  expect(keyspaces.map(({ name }) => name).sort()).toEqual(Object.keys(answers).sort());
  const [first, second] = await client.getMany(UNDECIDED);
  expect(first).toEqual(second);
  if (first !== undefined) answers.default!.push(...UNDECIDED.map((key): Row => [key, "v", null]));

  await cluster.untilCaughtUp();
  for (const index of cluster.running)
    for (const { name, id } of keyspaces)
      expect(sorted(await rowsAt(cluster.portOf(index), id)), `${name} on n${index + 1}`).toEqual(
        sorted(answers[name]!),
      );
}

/** The node's own copy of a keyspace, without the keys of `checkAndWrite`. */
async function rowsAt(port: number, keyspace: KeyspaceId | undefined): Promise<Row[]> {
  const connection = await RawConnection.open(port);
  using _ = { [Symbol.dispose]: () => connection.close() };
  await connection.handshake();
  const stale = { keyspace, consistency: "stale" } as const;
  const all = { start: new Uint8Array(0), end: undefined, limit: 1000, keysOnly: false };
  const rows: Row[] = [];
  for (let shard = 0; shard < SHARDS; shard++) {
    const page = await connection.request({ kind: "scan", shard: shardId(shard), ...all, ...stale });
    assert(page.kind === "entries" && !page.more, `one page has all keys: ${Bun.inspect(page)}`);
    for (const { key, value } of page.entries) {
      if (fromUtf8(key).startsWith("round:")) continue;
      const deadline = await connection.request({ kind: "ttl", key, form: "at", ...stale });
      assert(deadline.kind === "integer", "the key has a deadline or none");
      rows.push([fromUtf8(key), fromUtf8(value), deadline.value < 0n ? null : Number(deadline.value)]);
    }
  }
  return rows;
}

function sorted(rows: readonly Row[]): Row[] {
  return rows.toSorted(([a], [b]) => (a < b ? -1 : 1));
}
