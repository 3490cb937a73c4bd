/** The commands that read and write keys. */
import { type Client, FlotillaError, type ReadOptions } from "../../client/client.ts";
import { compareBytes, fromUtf8, prefixEnd } from "../../lib/bytes.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { quoteIfNeeded } from "../quoting.ts";
import { collectionReply } from "../redis/collection-reply.ts";
import { redisReply } from "../redis/redis-reply.ts";
import { integerReply, type Reply, textReply, valueReply } from "../reply.ts";
import { scanReply } from "../scan-pages.ts";
import {
  bytesOf,
  integerOf,
  KEY,
  READ_OPTIONS,
  readOptionsOf,
  WRITE_OPTIONS,
  writeOptionsOf,
} from "./arguments.ts";
import { DELETE_COMMAND } from "./delete.ts";
import { parseDuration, warnOfPoint } from "./duration.ts";

/** Entries that a scan shows on a terminal without `--limit`. */
const SCAN_LIMIT = 1000;
/** Elements of a collection that `get` shows on a terminal without `--limit`. */
const ELEMENTS_LIMIT = 100;
const UNLIMITED = Number.POSITIVE_INFINITY;

export const KEY_COMMANDS: readonly Command[] = [
  {
    name: "get",
    arguments: [KEY],
    options: [
      ...READ_OPTIONS,
      {
        flags: "--limit <n>",
        summary: `print at most this many elements; by default ${ELEMENTS_LIMIT} on a terminal, and otherwise all`,
      },
      {
        flags: "--siblings",
        summary: "in a leaderless keyspace, print all concurrent values, with the newest one last",
      },
    ],
    summary: "print the value of a key",
    details: [
      "If the key does not exist, the command prints (nil) and exits with code 1. For a",
      "hash, list, set, sorted set or stream, it prints the length and the",
      "elements. It prints a JSON document as text, and describes a Bloom filter.",
    ],
    examples: ["get user:1", "get user:1 --stale"],
    takesKeys: true,
    plan: ([key], options) => {
      const read = readOptionsOf(options);
      const limit = limitOf(options);
      return async ({ client, isOnTerminal }) => {
        if (options.siblings === true) return siblingsReply(client, key!, read);
        try {
          return valueReply(await client.get(key!, read));
        } catch (error) {
          if (!(error instanceof FlotillaError) || error.code !== "WRONG_TYPE") throw error;
          return collectionReply(client, key!, limit ?? (isOnTerminal ? ELEMENTS_LIMIT : UNLIMITED));
        }
      };
    },
  },
  {
    name: "put",
    alias: "set",
    arguments: [
      KEY,
      { syntax: "<value>", summary: 'the value; "-" is standard input, except in the prompt' },
    ],
    options: [
      { flags: "--if-absent", summary: "write only if the key does not exist" },
      { flags: "--if-present", summary: "write only if the key exists" },
      { flags: "--ttl <time>", summary: "the key expires after this time: 500ms, 10s, 5m, 2h, 1d" },
      ...WRITE_OPTIONS,
    ],
    summary: "set the value of a key",
    examples: ["put user:1 Ada", 'put "a key" "line\\nbreak"', "put lock me --if-absent --ttl 10s"],
    takesKeys: true,
    plan: planPut,
  },
  DELETE_COMMAND,
  {
    name: "exists",
    arguments: [KEY],
    options: READ_OPTIONS,
    summary: "print whether a key exists",
    examples: ["exists user:1"],
    takesKeys: true,
    plan: ([key], options) => {
      const read = readOptionsOf(options);
      return async ({ client }) => {
        const exists = await client.exists(key!, read);
        return textReply(exists, String(exists), { exists });
      };
    },
  },
  {
    name: "scan",
    arguments: [{ syntax: "[prefix]", summary: "include only the keys that begin with this prefix" }],
    options: [
      { flags: "--from <key>", summary: "start at this key" },
      { flags: "--to <key>", summary: "stop before this key" },
      {
        flags: "--limit <n>",
        summary: `print at most this many entries; by default ${SCAN_LIMIT} on a terminal, and otherwise all`,
      },
      { flags: "--keys-only", summary: "leave out the values" },
      { flags: "--snapshot", summary: "read each shard as it is when the scan begins" },
      ...READ_OPTIONS,
    ],
    summary: "print keys and values, ordered by key",
    details: [
      "For a hash, list, set, sorted set or stream, the command prints the type instead",
      "of the value.",
    ],
    examples: ["scan user:", "scan --from a --to b --limit 10", "scan user: --keys-only"],
    takesKeys: true,
    plan: planScan,
  },
  {
    name: "incr",
    arguments: [KEY, { syntax: "[by]", summary: "the number to add, default 1; may be negative" }],
    options: WRITE_OPTIONS,
    summary: "add to an integer, and print the result",
    details: ["A key that does not exist counts as 0."],
    examples: ["incr visits", "incr visits 10", "incr visits -1"],
    takesKeys: true,
    plan: ([key, by], options) => {
      const delta = by === undefined ? 1n : integerOf(by, "the number to add");
      const write = writeOptionsOf(options);
      return async ({ client }) => integerReply(await client.increment(key!, delta, write));
    },
  },
  {
    name: "cas",
    arguments: [
      KEY,
      {
        syntax: "[expected]",
        summary: "the value that the key must have; omit this argument if you pass --if-absent",
      },
      { syntax: "[new]", summary: "the new value; omit this argument if you pass --delete" },
    ],
    options: [
      { flags: "--if-absent", summary: "set the key only if it does not exist" },
      { flags: "--delete", summary: "delete the key instead of setting it" },
    ],
    summary: "set a key only if it has an expected value",
    examples: ["cas state idle busy", "cas state --if-absent idle", "cas state busy --delete"],
    takesKeys: true,
    plan: planCompareAndSet,
  },
  {
    name: "mput",
    alias: "mset",
    arguments: [{ syntax: "<pairs...>", summary: "key, value, key, value, ..." }],
    options: [
      {
        flags: "--atomic",
        summary: "fail in a leaderless keyspace, which writes each key separately",
      },
    ],
    summary: "set several keys, all or none",
    details: ["With several Raft groups, this is fastest if the keys have the same {hash tag}."],
    examples: ["mput a 1 b 2 c 3", "mput {cart}:1 apple {cart}:2 pear"],
    takesKeys: true,
    plan: planManyPuts,
  },
];

function planPut(args: readonly Uint8Array[], options: Options): Action {
  const [key, value] = args;
  if (options.ifAbsent === true && options.ifPresent === true) {
    throw new UsageError("--if-absent and --if-present exclude each other.");
  }
  const condition =
    options.ifAbsent === true ? "ifAbsent" : options.ifPresent === true ? "ifPresent" : "always";
  const ttl = bytesOf(options.ttl);
  const ttlMs = ttl === undefined ? undefined : parseDuration(ttl, "--ttl");
  const write = writeOptionsOf(options);
  return async ({ client, readInput, warn }) => {
    const isInput = readInput !== undefined && fromUtf8(value!) === "-";
    const written = await client.put(key!, isInput ? await readInput() : value!, {
      condition,
      ttlMs,
      ...write,
    });
    if (written && ttlMs !== undefined) warnOfPoint(warn, ttl!, ttlMs);
    const refusal = condition === "ifAbsent" ? "(the key exists)" : "(no such key)";
    return textReply(written, written ? "OK" : refusal, { written });
  };
}

function planScan(args: readonly Uint8Array[], options: Options): Action {
  const [prefix] = args;
  const from = bytesOf(options.from);
  const to = bytesOf(options.to);
  const given = limitOf(options);
  const keysOnly = options.keysOnly === true;
  const read = readOptionsOf(options);
  // A prefix and a range together select what both allow.
  const start = later(prefix, from);
  const end = earlier(prefix === undefined ? undefined : prefixEnd(prefix), to);
  return async ({ client, isOnTerminal }) => {
    const limit = given ?? (isOnTerminal ? SCAN_LIMIT : UNLIMITED);
    const scan = client.scan({
      ...(start === undefined ? {} : { start }),
      ...(end === undefined ? {} : { end }),
      // One more than is shown tells whether there is more.
      ...(limit === UNLIMITED ? {} : { limit: limit + 1 }),
      keysOnly,
      snapshot: options.snapshot === true,
      ...read,
    });
    return scanReply(scan, limit, keysOnly, prefix && redisScanHint(prefix));
  };
}

/** What a Redis user may have meant by a prefix that no key has. */
function redisScanHint(prefix: Uint8Array): string | undefined {
  const [text, word] = [fromUtf8(prefix), quoteIfNeeded(prefix)];
  if (/^\d+$/.test(text)) return `(${word} is a prefix here; for Redis' cursor, type redis scan ${word})`;
  return /[*?[]/.test(text) ? `(${word} is a prefix here; for a pattern, type keys ${word})` : undefined;
}

async function siblingsReply(client: Client, key: Uint8Array, read: ReadOptions): Promise<Reply> {
  const { values } = await client.getSiblings(key, read).catch((error: Error) => {
    if (!error.message.startsWith("getSiblings:")) throw error;
    throw new UsageError("--siblings needs a keyspace that was created with --conflicts siblings.");
  });
  const found = values.length > 0;
  return {
    ...redisReply(found ? [...values] : null),
    json: () => ({ found, values: values.map(bytesAsJson) }),
  };
}

function limitOf(options: Options): number | undefined {
  const text = bytesOf(options.limit);
  if (text === undefined) return undefined;
  const limit = Number(integerOf(text, "--limit"));
  if (limit < 1) throw new UsageError(`--limit is ${limit}: it must be at least 1.`);
  return limit;
}

function planCompareAndSet(args: readonly Uint8Array[], options: Options): Action {
  const [key, ...values] = args;
  const expectsAbsent = options.ifAbsent === true;
  const deletes = options.delete === true;
  if (expectsAbsent && deletes) {
    throw new UsageError("cas with --if-absent and --delete would change nothing.");
  }
  const missing = [...(expectsAbsent ? [] : ["the expected value"]), ...(deletes ? [] : ["the new value"])];
  if (values.length !== missing.length) {
    throw new UsageError(`With these options cas takes the key and ${missing.join(" and ")}: see help cas.`);
  }
  const expected = expectsAbsent ? undefined : values[0];
  const value = deletes ? undefined : values.at(-1);
  return async ({ client }) => {
    const swapped = await client.compareAndSet(key!, expected, value);
    return textReply(swapped, swapped ? "OK" : "(the key has another value)", { swapped });
  };
}

function planManyPuts(args: readonly Uint8Array[], options: Options): Action {
  if (args.length % 2 !== 0) {
    throw new UsageError("mput takes pairs of a key and a value: the last key has no value.");
  }
  const entries: [Uint8Array, Uint8Array][] = [];
  for (let i = 0; i < args.length; i += 2) entries.push([args[i]!, args[i + 1]!]);
  return async ({ client }) => {
    await client.batch(entries, options.atomic === true ? { atomic: true } : {});
    return textReply(true, "OK", { written: entries.length });
  };
}

const later = (a: Uint8Array | undefined, b: Uint8Array | undefined): Uint8Array | undefined =>
  a !== undefined && (b === undefined || compareBytes(a, b) > 0) ? a : b;

const earlier = (a: Uint8Array | undefined, b: Uint8Array | undefined): Uint8Array | undefined =>
  a !== undefined && (b === undefined || compareBytes(a, b) < 0) ? a : b;
