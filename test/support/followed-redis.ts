/**
 * For tests of `import --follow` and `export --follow`: the commands, random writes for its source, and the
 * comparison of the copy.
 */
import { expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RespReplyReader } from "../../protocol/resp/resp-reply.ts";
import type { Random } from "../../src/lib/prng.ts";
import { cli } from "./cli.ts";
import type { TestCluster } from "./cluster.ts";
import { CommandProcess } from "./command-process.ts";
import { eventually } from "./eventually.ts";
import { commandOf } from "./programs.ts";
import { collectionPipelines, HASH_SHAPES, LIST_SHAPES, SET_SHAPES } from "./server/random/collections.ts";
import { GEO_SHAPES } from "./server/random/geo.ts";
import { all, either, maybe, one, type Shape, value, word } from "./server/random/parts.ts";
import { type Command, randomCommand, randomUntaggedPipeline } from "./server/random/pipeline.ts";
import { SORTED_SET_SHAPES } from "./server/random/sorted-sets.ts";
import { streamPipelines } from "./server/random/streams.ts";
import { furtherPeers, type Peer, type PeerProgram, run, startPeer } from "./server/redis-peers.ts";
import type { Word } from "./server/resp-client.ts";

/** Options for a source that sends its snapshot at once, and keeps the stream of a whole test. */
export const SOURCE_OPTIONS = ["--repl-diskless-sync-delay", "0", "--repl-backlog-size", "256mb"];

/**
 * Options for a source like a managed service: it has keyspace notifications, but no replication or CONFIG.
 */
export const MANAGED_OPTIONS = [
  ...["SYNC", "PSYNC", "REPLCONF", "CONFIG"].flatMap((command) => ["--rename-command", command, ""]),
  ...["--notify-keyspace-events", "EA"],
];

class Following extends CommandProcess {
  constructor(cluster: TestCluster, command: string, url: string, flags: readonly string[]) {
    super(
      [...commandOf("cli"), "--addr", cluster.addresses().join(), command, url, "--follow", ...flags],
      tmpdir(),
    );
  }

  /** Waits until the command has caught up. Rejects with its output if it ends before that. */
  async caughtUp(): Promise<void> {
    await eventually(
      "the command catches up",
      () => this.out.includes("caught up") || this.process.exitCode !== null,
    );
    expect(this.out, this.err).toContain("caught up");
  }

  /** Waits until the command has caught up, and presses Ctrl-C. */
  async complete(): Promise<void> {
    await this.caughtUp();
    this.process.kill("SIGINT");
    expect(await this.exitCode(), this.err).toBe(0);
  }

  /** Waits until the command has failed. */
  async fails(message: RegExp): Promise<void> {
    expect(await this.exitCode().finally(() => this.kill()), this.err).toBe(1);
    expect(this.err).toMatch(message);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}

export class FollowProcess extends Following {
  constructor(cluster: TestCluster, url: string, ...flags: string[]) {
    super(cluster, "import", url, flags);
  }
}

export class ExportProcess extends Following {
  constructor(cluster: TestCluster, url: string, ...flags: string[]) {
    super(cluster, "export", url, flags);
  }
}

const brief = one("brief:0", "brief:1", "brief:2");
const briefHash = one("briefs:0", "briefs:1");
const field = all(word("FIELDS", "1"), one("a", "b", "c"));
const lifetime = one("1", "5", "30", "200");
const database = one("0", "1", "7");
const anyKey = either(brief, one("hash:0", "list:1", "zset:2", "ka"));

/**
 * Deadlines that pass during a test, or are extended just before, and commands that a source propagates in
 * another form.
 */
const TIMED_SHAPES: readonly Shape[] = [
  ["INCR", brief],
  ["INCR", brief],
  ["PEXPIRE", brief, lifetime],
  ["SET", brief, word("0", "PX"), lifetime, maybe(word("NX"))],
  ["RENAME", brief, brief],
  ["XADD", word("capped", "MAXLEN", "~", "20", "LIMIT", "500", "*", "f"), value],
  ["HINCRBY", briefHash, one("a", "b", "c"), word("1")],
  ["HINCRBYFLOAT", briefHash, one("a", "b", "c"), word("1")],
  ["HPEXPIRE", briefHash, lifetime, maybe(one("NX", "GT")), field],
  ["HSETEX", briefHash, either(word("KEEPTTL"), all(word("PX"), lifetime)), field, word("0")],
  ["HPEXPIREAT", one("hash:0", "hash:1"), word("4000000000123", "FIELDS", "2", "e1", "e2")],
  ["SPOP", one("set:0", "set:1"), maybe(word("2"))],
];

/** Each of these needs several round trips of its own, so they are rare. */
const SERIAL_SHAPES: readonly Shape[] = [
  ["MOVE", brief, database],
  ["COPY", anyKey, word("copy", "DB"), database, word("REPLACE")],
  // Not BY: the key may hold a sorted set, whose members of equal weight each Redis process orders
  // differently.
  ["SORT", word("list:0", "ALPHA", "GET", "#", "GET", "brief:*", "STORE", "sorted")],
];

/** Returns a source of pipelines for all types. No pipeline leaves a transaction open. */
export function randomWrites({ version }: PeerProgram): (random: Random) => Word[][] {
  const timed = collectionPipelines("hash", TIMED_SHAPES);
  const families = [
    randomUntaggedPipeline,
    randomUntaggedPipeline,
    timed,
    timed,
    collectionPipelines("hash", HASH_SHAPES),
    collectionPipelines("list", LIST_SHAPES),
    collectionPipelines("set", SET_SHAPES),
    collectionPipelines("zset", SORTED_SET_SHAPES),
    collectionPipelines("zset", GEO_SHAPES),
    streamPipelines(),
  ];
  const acrossDatabases = (random: Random): Command[] => [
    ["MULTI"],
    ...[0, 1, 2].flatMap(() => [["SELECT", ...database(random)], randomCommand(random, TIMED_SHAPES)]),
    randomCommand(random, SERIAL_SHAPES),
    randomCommand(random, TIMED_SHAPES),
    ["EXEC"],
  ];
  return (random) => {
    const commands =
      random.below(60) === 0 ? acrossDatabases(random) : families[random.below(families.length)]!(random);
    // A blocking command would stall the test, and frequent flushes would hide the faults before them.
    const isKept = (words: Command): boolean =>
      !words.some((text) => /^(B[LRZ][A-Z]+|BLOCK|FLUSH(DB|ALL)|SWAPDB|QUIT|RESET|HELLO)$/.test(text));
    // In Redis 6.2, ZRANGESTORE can crash the server, and a failed HINCRBYFLOAT leaves an empty hash that no
    // replica learns of. It also keeps the sign of the score -0, unlike later versions and Flotilla.
    const isSafe = (words: Command): boolean =>
      version >= 7 || !words.some((text) => /^(ZRANGESTORE|HINCRBYFLOAT|-0)$/.test(text));
    const select = ["SELECT", ...(random.below(3) > 0 ? ["0"] : database(random))];
    return [select, ...commands.filter(isKept).filter(isSafe), ["DISCARD"], ["UNWATCH"]].map((words) =>
      words.map((text) => Buffer.from(text, "latin1")),
    );
  };
}

/** Removes the short deadlines of `randomWrites`, so that the data stays as it is. */
export async function endExpiry({ client }: Peer): Promise<void> {
  const commands = ["1", "7", "0"].flatMap((number) => [
    ["SELECT", number],
    ...["brief:0", "brief:1", "brief:2", "copy"].map((key) => ["PERSIST", key]),
    ...["briefs:0", "briefs:1"].map((key) => ["HPERSIST", key, "FIELDS", "3", "a", "b", "c"]),
  ]);
  await client.pipeline(commands);
}

/**
 * Loads an export of the cluster into Redis, and compares it with the primaries of the source. `lateMs`: by
 * how much a deadline may be later, because Redis 6.2 propagates lifetimes. `prepare` runs on each server
 * before the comparison.
 */
export async function expectCopyOf(
  program: PeerProgram,
  primaries: readonly Peer[],
  cluster: TestCluster,
  lateMs = 0,
  prepare: (server: Peer) => Promise<void> = async () => undefined,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-follow-"));
  try {
    const exported = await cli(cluster.addresses(), "export", join(directory, "dump.rdb"));
    expect(exported.code, exported.errors).toBe(0);
    // Valkey cannot load the deadlines of fields in an export.
    const isValkey = program.name.startsWith("Valkey");
    const loader = isValkey ? furtherPeers().find(({ name }) => name.startsWith("Redis 8"))! : program;
    await using copy = await startPeer(loader, "--dir", directory);
    for (const server of [copy, ...primaries]) await prepare(server);
    const [found, ...parts] = await Promise.all([copy, ...primaries].map(keysOf));
    const wanted = new Map(parts.flatMap((part) => [...part]));
    expect([...found!.keys()].sort()).toEqual([...wanted.keys()].sort());
    for (const [name, { deadlineMs, ...details }] of wanted) {
      const { deadlineMs: copiedMs, ...copied } = found!.get(name)!;
      expect(copied, name).toEqual(details);
      expect(copiedMs, name).toBeWithin(deadlineMs, deadlineMs + lateMs + 1);
    }
    // Only Redis includes in its digest whether a field has a deadline.
    for (const [name, { fields }] of isValkey ? wanted : []) {
      const [number, key] = placeOf(name);
      await copy.client.pipeline([
        ["SELECT", number],
        ...fields.map(([text]) => ["HPERSIST", key, "FIELDS", "1", Buffer.from(text, "latin1")]),
      ]);
    }
    const digests = await digestsOf(copy, found!.keys());
    for (const [at, primary] of primaries.entries())
      for (const [name, digest] of await digestsOf(primary, parts[at]!.keys()))
        expect(digests.get(name), name).toBe(digest);
    if (primaries.length === 1)
      expect(await copy.client.call("DEBUG", "DIGEST")).toBe(
        await primaries[0]!.client.call("DEBUG", "DIGEST"),
      );
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/**
 * What `DEBUG DIGEST` leaves out. Redis does not replicate all changes of delivery counts and idle consumers,
 * so these are left out too.
 */
interface KeyDetails {
  readonly deadlineMs: number;
  readonly fields: readonly (readonly [field: string, deadlineMs: number])[];
  /** Of a stream: its last id, the largest deleted id, and the number of added entries. */
  readonly counters: readonly unknown[];
  readonly groups: readonly unknown[];
}

async function ask<Reply>({ client }: Peer, ...words: Word[]): Promise<Reply> {
  const reply = await client.call(...words);
  if (/^[$*]-1$/.test(reply)) return null as Reply;
  const reader = new RespReplyReader((bulk) => Buffer.from(bulk).toString("latin1"));
  return reader.read(Buffer.from(`${reply.replaceAll("\r\n$-1", "\r\n_")}\r\n`, "latin1"))[0] as Reply;
}

function placeOf(name: string): [database: string, key: Buffer] {
  const space = name.indexOf(" ");
  return [name.slice(0, space), Buffer.from(name.slice(space + 1), "latin1")];
}

/** By database and key. */
async function keysOf(peer: Peer): Promise<Map<string, KeyDetails>> {
  const keys = new Map<string, KeyDetails>();
  for (const [, number] of (await peer.client.call("INFO", "keyspace")).matchAll(/^db(\d+):/gm)) {
    await peer.client.call("SELECT", number!);
    for (const name of await ask<string[]>(peer, "KEYS", "*"))
      keys.set(`${number} ${name}`, await detailsOf(peer, Buffer.from(name, "latin1")));
  }
  return keys;
}

async function detailsOf(peer: Peer, key: Buffer): Promise<KeyDetails> {
  const deadlineMs = await ask<number | bigint>(peer, "PEXPIRETIME", key);
  const type = await ask(peer, "TYPE", key);
  const fields: [string, number][] = [];
  const groups: unknown[] = [];
  const counters: unknown[] = [];
  if (type === "hash") {
    const names = (await ask<string[]>(peer, "HKEYS", key)).sort();
    const times = await ask<number[] | Error>(
      peer,
      "HPEXPIRETIME",
      key,
      "FIELDS",
      `${names.length}`,
      ...names.map((name) => Buffer.from(name, "latin1")),
    );
    if (Array.isArray(times))
      for (const [at, time] of times.entries()) if (time >= 0) fields.push([names[at]!, time]);
  } else if (type === "stream") {
    const stream = await ask<unknown[]>(peer, "XINFO", "STREAM", key);
    for (const name of ["last-generated-id", "max-deleted-entry-id", "entries-added"])
      counters.push(stream[stream.indexOf(name) + 1]);
    for (const info of await ask<string[][]>(peer, "XINFO", "GROUPS", key)) {
      const pending = await ask<unknown[][]>(
        peer,
        "XPENDING",
        key,
        Buffer.from(info[1]!, "latin1"),
        "-",
        "+",
        "1000000",
      );
      groups.push(
        info[1],
        info[7],
        pending.map((entry) => entry.slice(0, 2)),
      );
    }
  }
  // Flotilla lowers later deadlines, which no test needs to tell apart.
  return { deadlineMs: Math.min(Number(deadlineMs), 2 ** 52), fields, counters, groups };
}

async function digestsOf({ client }: Peer, names: Iterable<string>): Promise<Map<string, string>> {
  const digests = new Map<string, string>();
  for (const name of names) {
    const [number, key] = placeOf(name);
    digests.set(
      name,
      (
        await run(client, [
          ["SELECT", number],
          ["DEBUG", "DIGEST-VALUE", key],
        ])
      )[1]!,
    );
  }
  return digests;
}
