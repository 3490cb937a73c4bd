/** The commands of a queue on a list, a sorted set or a stream. */
import type { Reply } from "./redis-replies.ts";

type Words = readonly string[];

export interface Pop {
  /** See `QueueOperation.kind`. */
  readonly kind: "take" | "keep";
  /** `timeoutMs` 0: no limit. */
  command(key: string, timeoutMs: number): Words;
}

export interface QueueForm {
  /** Commands that must take effect together. Later elements have higher numbers. */
  push(key: string, numbers: readonly number[], paddings: readonly string[]): readonly Words[];
  readonly pops: readonly Pop[];
  /** Whether its pops of the kind `take` store receipts. */
  readonly redelivers: boolean;
  /** Must succeed before the first push or pop. May be repeated. */
  readonly create?: (key: string) => Words;
  /** Two reads, whose replies have the queued and the kept elements. Reading may consume them. */
  contents(key: string): readonly [queued: Words, kept: Words];
}

const ELEMENT = /^\.*(e\d+)$/;
/** XGROUP CREATE fails if the group exists, and `pcall` ignores that. */
const CREATE_GROUP =
  "for _, key in ipairs(KEYS) do redis.pcall('XGROUP', 'CREATE', key, 'g', '0', 'MKSTREAM') end return redis.call('XPENDING', KEYS[1], 'g')";

const seconds = (timeoutMs: number): string => String(timeoutMs / 1000);
const readGroup = (keys: Words, options: Words, id: string): Words => [
  ...["XREADGROUP", "GROUP", "g", "c", ...options],
  ...["STREAMS", ...keys, ...keys.map(() => id)],
];

const LIST: QueueForm = {
  redelivers: true,
  push: (key, numbers, paddings) => [
    ["RPUSH", key, ...numbers.map((number, at) => `${paddings[at]}e${number}`)],
  ],
  pops: [
    { kind: "take", command: (key, timeoutMs) => ["BLPOP", `${key}.empty`, key, seconds(timeoutMs)] },
    { kind: "take", command: (key, timeoutMs) => ["BLMPOP", seconds(timeoutMs), "1", key, "LEFT"] },
    {
      kind: "keep",
      command: (key, timeoutMs) => ["BLMOVE", key, `${key}.kept`, "LEFT", "RIGHT", seconds(timeoutMs)],
    },
  ],
  contents: (key) => [
    ["LRANGE", key, "0", "-1"],
    ["LRANGE", `${key}.kept`, "0", "-1"],
  ],
};

const SORTED_SET: QueueForm = {
  redelivers: true,
  push: (key, numbers, paddings) => [
    ["ZADD", key, ...numbers.flatMap((number, at) => [String(number), `${paddings[at]}e${number}`])],
  ],
  pops: [
    { kind: "take", command: (key, timeoutMs) => ["BZPOPMIN", key, `${key}.empty`, seconds(timeoutMs)] },
    { kind: "take", command: (key, timeoutMs) => ["BZMPOP", seconds(timeoutMs), "1", key, "MIN"] },
  ],
  contents: (key) => [
    ["ZRANGE", key, "0", "-1"],
    ["ZRANGE", `${key}.kept`, "0", "-1"],
  ],
};

const STREAM: QueueForm = {
  redelivers: false,
  push: (key, numbers, paddings) =>
    numbers.map((number, at) => ["XADD", key, "*", "f", `${paddings[at]}e${number}`]),
  pops: [
    {
      kind: "keep",
      command: (key, timeoutMs) =>
        readGroup([`${key}.empty`, key], ["COUNT", "1", "BLOCK", `${timeoutMs}`], ">"),
    },
    {
      kind: "take",
      command: (key, timeoutMs) => readGroup([key], ["COUNT", "1", "BLOCK", `${timeoutMs}`, "NOACK"], ">"),
    },
  ],
  create: (key) => ["EVAL", CREATE_GROUP, "2", key, `${key}.empty`],
  // MULTI undoes nothing, so the group is copied: a read whose reply is lost can then be repeated.
  contents: (key) => [
    [
      "EVAL",
      "redis.call('COPY', KEYS[1], KEYS[2], 'REPLACE') return redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', KEYS[2], '>')",
      ...["2", key, `${key}.copy`],
    ],
    readGroup([key], [], "0"),
  ],
};

export const QUEUE_FORMS: readonly QueueForm[] = [LIST, LIST, SORTED_SET, STREAM];

/** The elements anywhere in a reply, without their padding. */
export function elementsOf(reply: Reply): string[] {
  if (typeof reply === "string") return ELEMENT.exec(reply)?.slice(1) ?? [];
  return Array.isArray(reply) ? reply.flatMap(elementsOf) : [];
}
