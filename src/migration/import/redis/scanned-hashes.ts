/** Reads hashes with HSCAN if their DUMP has an unknown encoding, as those of HIMPORT in Redis 8.10 do. */
import { shorten } from "../../../lib/printable-text.ts";
import type { RdbField } from "../../../redis/rdb/value.ts";
import { unknownType } from "../../../redis/rdb/value-skipper.ts";
import { type Collection, type Item, type KeyItem, Refusal } from "../../items.ts";
import { ErrorReply, type RedisLink, type RedisReply } from "./redis-link.ts";
import { listOf, textOf } from "./redis-server.ts";
import type { ResumingLink } from "./resuming-link.ts";

/** A key whose RDB type is unknown. */
export interface NewerKey extends Pick<KeyItem, "keyspace" | "key" | "expiresAtMs"> {
  readonly type: number;
}

interface Part {
  readonly key: Uint8Array;
  /** The cursor of the next part, or "0". */
  readonly cursor: string;
  readonly fields: readonly RdbField[];
}

const PART_FIELDS = "1000";
const NO_FIELD = -2;

/** Refuses the keys that are no hashes. The link must stay idle until the caller has read the items. */
export async function scanHashes(reads: ResumingLink, keys: readonly NewerKey[]): Promise<Item[]> {
  const parts = await readParts(
    reads,
    keys.map(({ key }) => key),
    "0",
  );
  return keys.flatMap(({ type, keyspace, key, expiresAtMs }, at): Item[] => {
    const first = parts[at]!;
    if (typeof first === "string") {
      const cause = first.startsWith("WRONGTYPE") ? "" : `, and reading the key as a hash failed: ${first}`;
      return [{ kind: "refused", keyspace, key, reason: unknownType(type).message + cause }];
    }
    if (first.cursor === "0" && first.fields.length === 0) return [];
    return [
      { kind: "key", keyspace, key, expiresAtMs, value: { type: "parts", parts: allParts(reads, first) } },
    ];
  });
}

async function* allParts(reads: ResumingLink, first: Part): AsyncGenerator<Collection, void> {
  for (let part = first; ; ) {
    yield {
      type: "hash",
      elements: part.fields,
      hasDeadlines: part.fields.some(({ length }) => length === 3),
    };
    if (part.cursor === "0") return;
    const next = (await readParts(reads, [part.key], part.cursor))[0]!;
    if (typeof next === "string") throw new Refusal(next);
    part = next;
  }
}

/** Reads one part of each hash, in two round trips for all of them. A string is an error. */
async function readParts(
  reads: ResumingLink,
  keys: readonly Uint8Array[],
  cursor: string,
): Promise<(Part | string)[]> {
  reads.send(keys.map((key) => ["HSCAN", key, cursor, "COUNT", PART_FIELDS]));
  const parts = (await reads.receive(keys.length)).map((reply, at) => partOf(reads.link, keys[at]!, reply));
  const hasFields = (part: Part | string): part is Part => typeof part !== "string" && part.fields.length > 0;
  const commands = parts
    .filter(hasFields)
    .map(({ key, fields }) => [
      "HPEXPIRETIME",
      key,
      "FIELDS",
      `${fields.length}`,
      ...fields.map(([name]) => name),
    ]);
  reads.send(commands);
  const replies = await reads.receive(commands.length);
  return parts.map((part) => (hasFields(part) ? withDeadlines(reads.link, part, replies.shift()!) : part));
}

function partOf(link: RedisLink, key: Uint8Array, reply: RedisReply): Part | string {
  if (reply instanceof ErrorReply) return shorten(reply.text);
  const [cursor, list] = listOf(link, reply);
  const strings = listOf(link, list);
  if (!strings.every((string) => string instanceof Uint8Array)) return "a field is too long";
  const fields = Array.from(
    { length: strings.length / 2 },
    (_, at): RdbField => [strings[2 * at]!, strings[2 * at + 1]!],
  );
  return { key, cursor: textOf(link, cursor), fields };
}

function withDeadlines(link: RedisLink, part: Part, reply: RedisReply): Part | string {
  // A server without the command has no fields that expire.
  if (reply instanceof ErrorReply)
    return reply.text.startsWith("ERR unknown command") ? part : shorten(reply.text);
  const deadlines = listOf(link, reply);
  const fields = part.fields.flatMap(([name, value], at): RdbField[] => {
    const deadlineMs = deadlines[at];
    if (typeof deadlineMs !== "number") throw link.unexpected();
    return deadlineMs === NO_FIELD ? [] : [deadlineMs < 0 ? [name, value] : [name, value, deadlineMs]];
  });
  return { ...part, fields };
}
