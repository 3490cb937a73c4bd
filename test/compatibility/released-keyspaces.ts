/** What the folder `killed` holds. `released/README.md` describes it. */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { RespClient } from "../support/server/resp-client.ts";
import type { ClusterOptions, ReleasedCluster } from "./released-cluster.ts";
import { LATER_MS } from "./released-data.ts";

export const KEYSPACES_CLUSTER: ClusterOptions = { basePort: 17431, hasSecret: true };

/** Checks the leaderless keyspaces, the databases and the user. Each round increments the counter. */
export async function checkKeyspaceData(
  client: Client,
  cluster: ReleasedCluster,
  round: number,
): Promise<void> {
  const bytes = Array.from({ length: 256 }, (_, byte) => byte);
  expect(await client.getMany(bytes.map((byte) => Uint8Array.of(byte, 1)))).toEqual(
    bytes.map((byte) => Uint8Array.of(byte, 0, byte)),
  );
  expect(await (await client.keyspace("lww")).getMany(bytes.map((n) => `q:${n}`))).toEqual(
    bytes.map((n) => (n === 7 ? undefined : utf8(`v${n}`))),
  );
  const { values } = await (await client.keyspace("siblings")).getSiblings("cart");
  expect(values.map(fromUtf8).sort()).toEqual(["apple", "pear"]);
  const counter = await client.keyspace("counter");
  expect(await counter.getText("hits")).toBe(String(42 + round));
  await counter.increment("hits");

  using redis = await RespClient.connect(cluster.portOf(cluster.running[0]!));
  for (const [command, reply] of Object.entries({
    "SELECT 1": "+OK",
    "MGET a b": "*2\r\n$2\r\nxy\r\n$3\r\nlua",
    "PEXPIRETIME b": `:${LATER_MS}`,
    "SELECT 2": "+OK",
    DBSIZE: ":0",
    "AUTH shop wrong": "-WRONGPASS",
    "AUTH shop example": "+OK",
    "GET shop:1": "$-1",
    "GET a": "-NOPERM",
  })) {
    expect(await redis.call(...command.split(" ")), command).toStartWith(reply);
  }
}
