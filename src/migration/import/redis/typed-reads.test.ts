import { expect, test } from "bun:test";
import { testJob } from "../../../../test/support/test-job.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { withFooter } from "../../../redis/rdb/dump-payload.ts";
import { chunksOf } from "../../values.ts";
import { scanDatabase } from "./database-scan.ts";
import { ErrorReply, type RedisCommand, type RedisLink, type RedisReply } from "./redis-link.ts";
import { ResumingLink } from "./resuming-link.ts";

const page = (cursor: string, ...words: string[]): RedisReply => [cursor, words.map(utf8)];
const textOf = (part: string | number | Uint8Array | undefined): string =>
  part instanceof Uint8Array ? fromUtf8(part) : `${part}`;

/** The replies of a server whose keys all have the RDB type 29, by the start of the command. */
const REPLIES: Readonly<Record<string, RedisReply>> = {
  "SCAN 0": page("7", "small", "long", "gone"),
  "SCAN 7": page("0", "other", "secret", "text", "list", "scores"),
  "DUMP text": new ErrorReply("ERR unknown command"),
  DUMP: withFooter((writer) => writer.u8(29), 15),
  "PEXPIRETIME small": 5000,
  PEXPIRETIME: -1,
  "TYPE other": "array",
  "TYPE text": "string",
  "TYPE list": "list",
  "TYPE scores": "zset",
  TYPE: "hash",
  "GET text": utf8("hello"),
  "LRANGE list 0": ["x", "x"].map(utf8),
  "ZSCAN scores 0": page("1", "m", "-inf"),
  "ZSCAN scores 1": page("0", "m", "-inf", "n", "1.5"),
  "HSCAN small 0": page("0", "a", "1", "b", "2"),
  "HPEXPIRETIME small FIELDS 2 a b": [-1, 4000],
  "HSCAN long 0": page("3"),
  "HSCAN long 3": page("4", "c", "3", "expired", "4"),
  "HPEXPIRETIME long FIELDS 2 c expired": [-1, -2],
  "HSCAN long 4": page("0", "d", "5"),
  "HPEXPIRETIME long FIELDS 1 d": new ErrorReply("ERR unknown command"),
  "HSCAN gone 0": page("0"),
  "HSCAN secret 0": page("0", "e", "6"),
  "HPEXPIRETIME secret": new ErrorReply("NOPERM"),
};

test("keys without a readable payload are read with the commands of their types", async () => {
  const sent: RedisCommand[] = [];
  const link = {
    send: (commands: readonly RedisCommand[]) => void sent.push(...commands),
    receive: async () => {
      const line = sent.shift()!.map(textOf).join(" ");
      return Object.entries(REPLIES).find(([start]) => line.startsWith(start))![1];
    },
  } as unknown as RedisLink;
  const job = testJob();
  const found: string[] = [];
  const reads = new ResumingLink(job, link, async () => link);
  for await (const items of scanDatabase({ job, reads, keyspace: "default", hasExactDeadlines: true })) {
    for (const item of items) {
      if (item.kind === "refused") found.push(`${textOf(item.key)}: ${item.reason}`);
      if (item.kind !== "key") continue;
      const words: Parameters<typeof textOf>[0][] = [item.key, item.expiresAtMs];
      if (item.value.type === "string") words.push(item.value.bytes);
      else
        for await (const { elements } of chunksOf(item.value))
          words.push(...elements.flatMap((one) => (one instanceof Uint8Array ? [one] : Object.values(one))));
      found.push(words.map(textOf).join(" "));
    }
  }
  expect(found).toEqual([
    "small 5000 a 1 b 2 4000",
    "long undefined c 3 d 5",
    "other: cannot read a key of the type array: the type 29 is unknown",
    "secret: the type 29 is unknown, and the commands of the key's type failed too: NOPERM",
    "text undefined hello",
    "list undefined x x",
    "scores undefined m -Infinity n 1.5",
  ]);
});
