/**
 * A whole node with its log store and engine, on a disk that loses power at random writes, syncs, renames and
 * removals, and then forgets unsynced data. Tiny memtables and segments make flushes, compactions and deleted
 * segments part of every run. After each power loss, acknowledged writes are there, other writes are there
 * completely or not at all, and no write was applied twice. That includes the pages of lists, which reach the
 * engine later than their keys.
 */
import { expect, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { decodeResult, encodePipeline } from "../../protocol/client/call-codec.ts";
import { nodeId } from "../../protocol/ids.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { NO_SESSION } from "../../protocol/messages.ts";
import { type Env, FileError, type FileSystem } from "../../src/env/env.ts";
import { systemMemoryUse } from "../../src/env/system-limits.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import { createNode, type FlotillaNode } from "../../src/node/node.ts";
import { memberAt } from "../../src/settings/config.ts";
import { inlineBackground } from "../support/inline-background.ts";
import { MemoryFileSystem } from "../support/memory-fs.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { VirtualClock } from "../support/virtual-clock.ts";

const RUNS = rounds(40, 150);
const LOSSES = 4;
const KEYS = 12;
const LISTS = 2;
const LIST_LENGTH_MAX = 40;
/**
 * Appends the next number to a list, and drops its oldest element. Elements differ in length, so an edit of
 * an outdated page damages it.
 */
const PUSH = `
local next = tonumber(string.match(redis.call('lindex', KEYS[1], -1) or '0', '%d+')) + 1
if redis.call('rpush', KEYS[1], next .. string.rep('.', next * 37 % 400)) > ${LIST_LENGTH_MAX} then redis.call('lpop', KEYS[1]) end`;
const silent = () => {};

test(`a node keeps its promises through ${LOSSES} power losses, ${RUNS} times`, async () => {
  const seed = testSeed("node-power-loss");
  for (let run = 0; run < RUNS; run++) await runOnce(seed + run);
});

async function runOnce(seed: number): Promise<void> {
  const random = seededRandom(seed);
  const expected = new Expectations();
  let disk = new MemoryFileSystem();
  for (let loss = 0; loss < LOSSES; loss++) {
    disk = await liveUntilPowerLoss(disk, random, expected, `seed ${seed}, life ${loss}`);
  }
  const node = await boot(disk, random);
  await expected.check(node, `seed ${seed}, last life`);
}

/**
 * Boots the node, checks the data of its earlier runs, and writes until the power fails. Resolves to the disk
 * for the next boot.
 */
async function liveUntilPowerLoss(
  disk: MemoryFileSystem,
  random: Random,
  expected: Expectations,
  life: string,
) {
  let next: MemoryFileSystem | undefined;
  let operationsLeft = Number.POSITIVE_INFINITY;
  disk.onOperation = () => {
    if (operationsLeft-- > 0) return;
    next ??= disk.crash(random);
    throw new FileError("EIO", "the power failed");
  };
  const node = await boot(disk, random);
  await expected.check(node, life);
  operationsLeft = random.below(random.below(2) === 0 ? 60 : 900);
  for (let i = 0; next === undefined && i < 2000; i++) {
    for (let j = random.below(6); j >= 0; j--) expected.submit(node, random);
    await node.clock.step();
    node.clock.advance(random.below(100));
  }
  return next ?? disk.crash(random);
}

type Booted = FlotillaNode & { readonly clock: VirtualClock };

async function boot(fs: MemoryFileSystem, random: Random): Promise<Booted> {
  const clock = new VirtualClock();
  const env: Env = {
    clock,
    random,
    fs: withSlowSyncs(fs, clock, random),
    transport: {
      listen: async (host, port) => ({ host, port, close: silent }),
      connect: () => {
        throw new Error("a single node has no connections");
      },
      resolve: async (host) => [host],
    },
    background: inlineBackground(fs),
    log: { debug: silent, info: silent, warn: silent, error: silent },
    memoryUse: systemMemoryUse,
  };
  const id = nodeId("n1");
  const member = memberAt(id, "127.0.0.1", 7001);
  const config = {
    id,
    host: member.host,
    port: member.port,
    dataDirectory: "/data",
    members: [member],
    shards: 2,
    groups: 2,
    logLevel: "error",
  } as const;
  const node = createNode(env, config, {
    onFatal: silent,
    engine: { memtableBytes: 2048 << (2 * random.below(4)), blockBytes: 256 },
    pageCacheBytes: 4096 << (2 * random.below(4)),
    // Writes are padded only in segments of several pages.
    log: { segmentBytes: 4096 << random.below(3), cacheBytes: 1024 },
  });
  let started = false;
  const start = node.start().then(() => {
    started = true;
  });
  // Otherwise a failed start would show only as a timeout.
  await Promise.race([start, clock.until(() => started)]);
  await start;
  return Object.assign(node, { clock });
}

/** The disk with syncs that take up to a few milliseconds, so that more requests arrive meanwhile. */
function withSlowSyncs(fs: MemoryFileSystem, clock: VirtualClock, random: Random): FileSystem {
  return {
    exists: (path) => fs.exists(path),
    list: (directory) => fs.list(directory),
    makeDirectory: (directory) => fs.makeDirectory(directory),
    removeDirectory: (directory) => fs.removeDirectory(directory),
    rename: (from, to) => fs.rename(from, to),
    link: (from, to) => fs.link(from, to),
    remove: (path) => fs.remove(path),
    holdDirectory: () => fs.holdDirectory(),
    syncDirectory: (directory) => fs.syncDirectory(directory),
    syncDirectorySync: (directory) => fs.syncDirectorySync(directory),
    lock: (path) => fs.lock(path),
    lockHolder: () => undefined,
    open: (path, mode) => {
      const file = fs.open(path, mode);
      return {
        path,
        size: () => file.size(),
        read: (...place) => file.read(...place),
        write: (...place) => file.write(...place),
        truncate: (length) => file.truncate(length),
        syncNow: () => file.syncNow(),
        close: () => file.close(),
        sync: async () => {
          await new Promise<void>((resolve) => clock.timer(random.below(8), resolve));
          await file.sync();
        },
      };
    },
  };
}

/** Executes a request and advances the clock until it is answered. */
async function ask(node: Booted, request: ClientRequest): Promise<ClientResponse> {
  let answer: ClientResponse | undefined;
  const sink = {
    reply: (_id: number, response: ClientResponse) => {
      // The bytes of a response are borrowed.
      answer = response.kind === "value" ? { ...response, value: response.value?.slice() } : response;
    },
  };
  for (;;) {
    answer = undefined;
    node.execute(request, sink, 1, "redirect");
    await node.clock.until(() => answer !== undefined);
    const answered = answer as unknown as ClientResponse;
    if (answered.kind !== "error" || answered.error !== "UNAVAILABLE") return answered;
    await node.clock.step();
  }
}

function callOf(key: string, words: readonly string[]): ClientRequest {
  const pipeline = { database: "0", scripts: [], steps: [words.map(utf8)] };
  const commands = encodePipeline(new ByteWriter(), pipeline);
  return { kind: "call", stamp: NO_SESSION, key: utf8(key), commands, protocolVersion: 2 };
}

/** The allowed results of reads: the possible values of each register, and the bounds of each counter. */
class Expectations {
  readonly #registers = new Map<string, Set<string | undefined>>();
  readonly #counters = new Map<string, { acknowledged: number; submitted: number }>();
  /** Registers with a write in flight. Each has at most one, so that the order is known. */
  readonly #busy = new Set<string>();
  /** By key: the number of pushes that a list must have, and may have. */
  readonly #lists = new Map<string, { acknowledged: number; submitted: number }>();
  #unique = 0;

  submit(node: Booted, random: Random): void {
    const number = random.below(KEYS);
    if (random.below(4) === 0) this.#push(node, `{list}-${number % LISTS}`);
    else if (random.below(2) === 0) this.#increment(node, `counter-${number}`);
    else this.#write(node, `register-${number}`, random);
  }

  async check(node: Booted, life: string): Promise<void> {
    this.#busy.clear();
    for (const [key, possible] of this.#registers) {
      const value = await this.#read(node, key);
      if (!possible.has(value))
        expect(`${life}: ${key} is ${value}`).toBe(`one of ${[...possible].join(", ")}`);
      this.#registers.set(key, new Set([value]));
    }
    for (const [key, counter] of this.#counters) {
      const value = Number((await this.#read(node, key)) ?? 0);
      if (value < counter.acknowledged || value > counter.submitted) {
        expect(`${life}: ${key} is ${value}`).toBe(
          `between ${counter.acknowledged} and ${counter.submitted}`,
        );
      }
      this.#counters.set(key, { acknowledged: value, submitted: value });
    }
    for (const [key, { acknowledged, submitted }] of this.#lists) {
      const response = await ask(node, callOf(key, ["LRANGE", key, "0", "-1"]));
      if (response.kind !== "value") throw new Error(`a read was answered with ${JSON.stringify(response)}`);
      const lines = fromUtf8(decodeResult(response.value!).replies[0]!).split("\r\n");
      const elements = lines.filter((line) => /^\d/.test(line));
      const last = Number.parseInt(elements.at(-1) ?? "0", 10);
      const numbers = Array.from({ length: Math.min(last, LIST_LENGTH_MAX) }, (_, i) => last - i).reverse();
      expect(elements, `${life}: ${key}`).toEqual(numbers.map((n) => n + ".".repeat((n * 37) % 400)));
      expect(last, `${life}: ${key}`).toBeWithin(acknowledged, submitted + 1);
      this.#lists.set(key, { acknowledged: last, submitted: last });
    }
  }

  #push(node: Booted, key: string): void {
    const list = this.#lists.get(key) ?? { acknowledged: 0, submitted: 0 };
    this.#lists.set(key, list);
    list.submitted++;
    const reply = (_id: number, response: ClientResponse) => {
      if (response.kind === "value") list.acknowledged++;
    };
    node.execute(callOf(key, ["EVAL", PUSH, "1", key]), { reply }, 1, "redirect");
  }

  #increment(node: Booted, key: string): void {
    const counter = this.#counters.get(key) ?? { acknowledged: 0, submitted: 0 };
    this.#counters.set(key, counter);
    counter.submitted++;
    const sink = {
      reply: (_id: number, response: ClientResponse) => {
        if (response.kind === "integer") counter.acknowledged++;
        else if (response.kind === "error" && response.error !== "TIMEOUT") counter.submitted--;
      },
    };
    node.execute({ kind: "increment", stamp: NO_SESSION, key: utf8(key), delta: 1n }, sink, 1, "redirect");
  }

  #write(node: Booted, key: string, random: Random): void {
    if (this.#busy.has(key)) return;
    this.#busy.add(key);
    const before = this.#registers.get(key) ?? new Set([undefined]);
    const value = random.below(4) === 0 ? undefined : `${this.#unique++}`.padEnd(random.below(200), ".");
    this.#registers.set(key, new Set([...before, value]));
    const sink = {
      reply: (_id: number, response: ClientResponse) => {
        if (response.kind === "boolean") this.#registers.set(key, new Set([value]));
        else if (response.kind === "error" && response.error !== "TIMEOUT") this.#registers.set(key, before);
        this.#busy.delete(key);
      },
    };
    const stamp = NO_SESSION;
    const request: ClientRequest =
      value === undefined
        ? { kind: "delete", stamp, key: utf8(key) }
        : { kind: "put", stamp, key: utf8(key), value: utf8(value), condition: "always" };
    node.execute(request, sink, 1, "redirect");
  }

  async #read(node: Booted, key: string): Promise<string | undefined> {
    const response = await ask(node, { kind: "get", key: utf8(key), consistency: "linearizable" });
    if (response.kind !== "value") throw new Error(`a read was answered with ${JSON.stringify(response)}`);
    return response.value && fromUtf8(response.value);
  }
}
