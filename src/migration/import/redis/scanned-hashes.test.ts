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
  "SCAN 7": page("0", "other", "secret"),
  DUMP: withFooter((writer) => writer.u8(29), 15),
  "PEXPIRETIME small": 5000,
  PEXPIRETIME: -1,
  "HSCAN small 0": page("0", "a", "1", "b", "2"),
  "HPEXPIRETIME small FIELDS 2 a b": [-1, 4000],
  "HSCAN long 0": page("3"),
  "HSCAN long 3": page("4", "c", "3", "expired", "4"),
  "HPEXPIRETIME long FIELDS 2 c expired": [-1, -2],
  "HSCAN long 4": page("0", "d", "5"),
  "HPEXPIRETIME long FIELDS 1 d": new ErrorReply("ERR unknown command"),
  "HSCAN gone 0": page("0"),
  "HSCAN other 0": new ErrorReply("WRONGTYPE"),
  "HSCAN secret 0": page("0", "e", "6"),
  "HPEXPIRETIME secret": new ErrorReply("NOPERM"),
};

test("a server's hashes of an unknown encoding are read with their deadlines", async () => {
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
  for await (const items of scanDatabase(
    new ResumingLink(job, link, async () => link),
    "default",
    true,
    job,
  )) {
    for (const item of items) {
      if (item.kind === "refused") found.push(`${textOf(item.key)}: ${item.reason}`);
      if (item.kind !== "key") continue;
      for await (const { type, elements } of chunksOf(item.value))
        if (type === "hash")
          found.push([item.key, item.expiresAtMs, ...elements.flat()].map(textOf).join(" "));
    }
  }
  expect(found).toEqual([
    "small 5000 a 1 b 2 4000",
    "long undefined c 3 d 5",
    "other: the type 29 is unknown",
    "secret: the type 29 is unknown, and reading the key as a hash failed: NOPERM",
  ]);
});
