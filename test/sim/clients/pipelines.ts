/**
 * Random pipelines of mixed sizes whose replies are known in advance. A client reads shared keys that never
 * change, and writes only keys of its own.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { encodeRequest } from "../../../protocol/client/request-codec.ts";
import { decodeResponse } from "../../../protocol/client/response-codec.ts";
import { FrameReader } from "../../../protocol/frame.ts";
import { PEER_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import { ASK_TOPOLOGY, NO_SESSION } from "../../../protocol/messages.ts";
import { encodePreamble } from "../../../protocol/preamble.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import { encodeCommand } from "./redis-connection.ts";

export interface Pipeline {
  readonly bytes: Uint8Array;
  readonly requests: number;
  /** Checks the next bytes of the replies, and throws if they are wrong. */
  receive(bytes: Uint8Array): void;
  /** Describes the first request without a reply. */
  missing(): string | undefined;
}

/** A command and its reply. */
type Exchange = readonly [words: readonly string[], reply: string];
type Form = (tag: string, value: string, counter: string) => Exchange[];

/** With eight shards, each of these hash tags is in another one. */
const TAGS = [..."abcd0123"].map((letter) => `{${letter}}`);
const VALUES = [5, 2000, 20_000, 90_000, 300_000].map((length, i) => `${i}`.repeat(length));
/** Its reply has several parts. */
const LIST = Array<string>(16).fill(VALUES[2]!);
const PIPELINE_BYTES_MAX = 3_000_000;
const OK = "+OK\r\n";
const bulk = (value?: string) => (value === undefined ? "$-1\r\n" : `$${value.length}\r\n${value}\r\n`);
const array = (values: readonly (string | undefined)[]) =>
  `*${values.length}\r\n${values.map(bulk).join("")}`;
const sharedKey = (tag: string, value: string) => `${tag}${value.length}`;

export function sharedKeys(): Pipeline {
  return redisPipeline(
    TAGS.flatMap((tag): Exchange[] => [
      ...VALUES.map((value): Exchange => [["SET", sharedKey(tag, value), value], OK]),
      [["RPUSH", `${tag}list`, ...LIST], `:${LIST.length}\r\n`],
    ]),
  );
}

export function randomRedisPipeline(random: Random, name: string): Pipeline {
  const pick = <Item>(items: readonly Item[]) => items[random.below(items.length)]!;
  const sizes = [VALUES[2]!, pick(VALUES), pick(VALUES)];
  const own = new Map<string, string>();
  const set = (tag: string, value: string) => {
    own.set(tag, value);
    return [tag + name, value];
  };
  const increment = (key: string) => `:${own.set(key, `${Number(own.get(key) ?? 0) + 1}`).get(key)}\r\n`;
  const mget = (tags: string[], value: string): Exchange[] => [
    [["MGET", ...tags.map((tag) => sharedKey(tag, value))], array(tags.map(() => value))],
  ];
  const reads: Form[] = [
    (tag, value) => [[["GET", sharedKey(tag, value)], bulk(value)]],
    (tag) => mget(Array(1 + random.below(200)).fill(tag), VALUES[Number(random.below(4) === 0)]!),
    (tag) => [[["LRANGE", `${tag}list`, "0", "-1"], array(LIST)]],
  ];
  const forms: Form[] = [
    (tag) => [[["GET", tag + name], bulk(own.get(tag))]],
    (_, value) => mget(TAGS.slice(5), value),
    (tag, value) => [[["SET", ...set(tag, value)], OK]],
    (_, value) => [[["MSET", ...TAGS.slice(5).flatMap((tag) => set(tag, value))], OK]],
    (tag, value) => {
      const reply = bulk(own.get(tag));
      return [[["GETSET", ...set(tag, value)], reply]];
    },
    (_, __, counter) => [[["INCR", counter], increment(counter)]],
    (_, __, counter) => [[["EVAL", "return redis.call('incr', KEYS[1])", "1", counter], increment(counter)]],
    (tag, value, counter) => [
      [["MULTI"], OK],
      [["INCR", counter], "+QUEUED\r\n"],
      [["GET", sharedKey(tag, value)], "+QUEUED\r\n"],
      [["PUBLISH", "news", value], "+QUEUED\r\n"],
      [["EXEC"], `*3\r\n${increment(counter)}${bulk(value)}:0\r\n`],
    ],
    (tag, value) => [
      [["RPUSH", `${tag}${name}:jobs`, value], ":1\r\n"],
      [["BLPOP", `${tag}${name}:jobs`, "0"], array([`${tag}${name}:jobs`, value])],
    ],
    (_, value) => [[["PUBLISH", "news", value], ":0\r\n"]],
    (_, value) => [[["ECHO", value], bulk(value)]],
    () => [[["SELECT", "0"], OK]],
  ];
  // A few forms make longer runs of similar commands than all forms would.
  const some = (from: Form[], count: number) => Array.from({ length: count }, () => pick(from));
  const chosen = [reads[0]!, ...some(reads, random.below(4)), ...some(forms, random.below(4))];
  const exchanges: Exchange[] = [];
  for (let left = 1 + random.below(200), bytes = 0; left > 0 && bytes < PIPELINE_BYTES_MAX; left--) {
    const tag = pick(TAGS);
    for (const exchange of pick(chosen)(tag, pick(sizes), `${tag}${name}:count`)) {
      exchanges.push(exchange);
      for (const { length } of exchange.flat()) bytes += length;
    }
  }
  return redisPipeline(exchanges);
}

export function redisPipeline(exchanges: readonly Exchange[]): Pipeline {
  let [index, offset] = [0, 0];
  const missing = () =>
    exchanges[index] && `command ${index} (${exchanges[index]![0].join(" ").slice(0, 40)})`;
  return {
    bytes: utf8(exchanges.map(([words]) => encodeCommand(words)).join("")),
    requests: exchanges.length,
    missing,
    receive(bytes) {
      for (let text = Buffer.from(bytes).toString("latin1"); text.length > 0; ) {
        const reply = exchanges[index]![1];
        const expected = reply.slice(offset, offset + text.length);
        if (!text.startsWith(expected))
          throw new Error(`${missing()} got ${JSON.stringify(text.slice(0, 120))} at byte ${offset}`);
        text = text.slice(expected.length);
        offset += expected.length;
        if (offset === reply.length) [index, offset] = [index + 1, 0];
      }
    },
  };
}

export function randomBinaryPipeline(random: Random, name: string): Pipeline {
  const writer = new ByteWriter();
  writer.append(encodePreamble("client"));
  let preambleBytes = 8;
  encodeRequest(writer, { ...ASK_TOPOLOGY, forward: true }, 1);
  /** By request id: the length of the value, or the kind of another response. */
  const expected = new Map<number, number | string>([[1, "topology"]]);
  for (let id = 2 + random.below(40); id > 1; id--) {
    const [tag, value] = [TAGS[random.below(TAGS.length)]!, VALUES[random.below(VALUES.length)]!];
    const put = {
      stamp: NO_SESSION,
      key: utf8(tag + name),
      value: utf8(value),
      condition: "always",
    } as const;
    const get = { key: utf8(sharedKey(tag, value)), consistency: "linearizable" } as const;
    const writes = random.below(4) === 0;
    encodeRequest(writer, writes ? { kind: "put", ...put } : { kind: "get", ...get }, id);
    expected.set(id, writes ? "boolean" : value.length);
  }
  const reader = new FrameReader(PEER_FRAME_BYTES_MAX);
  return {
    bytes: writer.copy(),
    requests: expected.size,
    missing: () => (expected.size === 0 ? undefined : `binary requests ${[...expected.keys()]}`),
    receive(bytes) {
      reader.push(bytes.subarray(preambleBytes));
      preambleBytes = Math.max(0, preambleBytes - bytes.length);
      for (let frame = reader.next(); frame !== undefined; frame = reader.next()) {
        const response = decodeResponse(frame);
        const found = response.kind === "value" ? response.value?.length : response.kind;
        if (found !== expected.get(frame.requestId))
          throw new Error(
            `request ${frame.requestId} got ${"message" in response ? response.message : found}`,
          );
        expected.delete(frame.requestId);
      }
    },
  };
}
