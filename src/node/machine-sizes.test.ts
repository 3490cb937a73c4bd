import { expect, test } from "bun:test";
import { STEP_BYTES_MAX } from "../../protocol/limits.ts";
import { backlogLimits, MEMORY_BYTES_MIN } from "../memory/memory-shares.ts";
import { CONNECTION_BYTES } from "../net/connection-memory.ts";
import { DEFAULT_SERVER_LIMITS } from "../net/limits.ts";
import { LSM_DEFAULTS, lsmOptions } from "../storage/lsm-options.ts";
import {
  faultOfMachine,
  faultOfSettings,
  machineSizes,
  memoryWarning,
  OPEN_FILES_MIN,
  ownLimits,
} from "./machine-sizes.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;
/** Bun's own descriptors, logs, and the tables of a compaction. */
const OWN_FILES = 72;

test("on a large machine all sizes are the defaults, except for open tables and large steps", () => {
  for (const openFilesMax of [20_000, Number.POSITIVE_INFINITY]) {
    const { engine, server } = machineSizes({ openFilesMax, memoryBytes: 8 * GIB });
    const { openTables, ...caches } = engine;
    expect(LSM_DEFAULTS).toMatchObject(caches);
    expect(openTables).toBe(openFilesMax === 20_000 ? 4000 : 32_768);
    const { accountBytes, gatherBytesMax, replyBytesMax, writeFrameBytesMax, ...limits } = server;
    expect(DEFAULT_SERVER_LIMITS).toMatchObject(limits);
    expect(accountBytes).toBeGreaterThan(DEFAULT_SERVER_LIMITS.accountBytes);
    expect([gatherBytesMax, replyBytesMax, writeFrameBytesMax]).toEqual([129 * MIB, 256 * MIB, 128 * MIB]);
  }
});

test.each([
  [256, 17],
  [512, 17],
  [2048, 65],
  [4096, 129],
  [65_536, 129],
])("with %d MiB, a step may have %d MiB, unless the setting says otherwise", (memory, stepMib) => {
  const machine = { openFilesMax: 20_000, memoryBytes: memory * MIB };
  expect(machineSizes(machine).stepMib).toBe(stepMib);
  expect(machineSizes(machine, { stepMib: 300 }).stepMib).toBe(300);
});

test.each([
  [256, 64, 16],
  [512, 64, 32],
  [8192, 128, 64],
])("with %d MiB, queues refuse at %d MiB, and writes wait at %d MiB", (memory, queued, pending) => {
  const { shares } = machineSizes({ openFilesMax: 20_000, memoryBytes: memory * MIB });
  expect(backlogLimits(shares)).toEqual({ queuedBytesMax: queued * MIB, pendingBytesMax: pending * MIB });
});

test("clients, peers and open tables together leave descriptors for everything else", () => {
  for (let openFilesMax = OPEN_FILES_MIN; openFilesMax < 20_000; openFilesMax += 97) {
    const { engine, server } = machineSizes({ openFilesMax, memoryBytes: GIB });
    const { connectionsMax, handshakesMax, refusalsMax } = server;
    expect(connectionsMax).toBeGreaterThan(10);
    expect(handshakesMax).toBeGreaterThan(10);
    expect(connectionsMax + handshakesMax + refusalsMax + engine.openTables + OWN_FILES).toBeLessThan(
      openFilesMax,
    );
  }
});

test("caches and memtables fit into little memory", () => {
  for (const memoryBytes of [128 * MIB, 256 * MIB, GIB]) {
    const { engine, log } = machineSizes({ openFilesMax: 1024, memoryBytes });
    expect(() => lsmOptions(engine)).not.toThrow();
    // Two memtables are slow writers' limit, and four stop them.
    const memtables = LSM_DEFAULTS.sealedMemtablesStop + 1;
    const bytes = engine.blockCacheBytes + log.cacheBytes + memtables * engine.memtableBytes;
    expect(bytes).toBeLessThan(memoryBytes / 5);
  }
});

test("a limit that is too low for a node is refused with what to do", () => {
  expect(faultOfMachine({ openFilesMax: OPEN_FILES_MIN, memoryBytes: GIB })).toBeUndefined();
  expect(faultOfMachine({ openFilesMax: 64, memoryBytes: GIB })).toStartWith(
    "this process may open only 64 files and connections, and a node needs at least 160; raise the limit with `ulimit -n`",
  );
});

test("the block cache has the size of its setting, or else a sixteenth of the memory and at most 512 MiB", () => {
  const cacheMib = (memoryBytes: number, blockCacheMib?: number): number =>
    machineSizes({ openFilesMax: 1024, memoryBytes }, { blockCacheMib }).engine.blockCacheBytes / MIB;
  expect([cacheMib(2 * GIB), cacheMib(64 * GIB)]).toEqual([128, 512]);
  expect([cacheMib(2 * GIB, 1), cacheMib(64 * GIB, 4096)]).toEqual([1, 4096]);
});

test("a block cache of more than a quarter of the memory is refused with the possible range", () => {
  const machine = { openFilesMax: 1024, memoryBytes: 2 * GIB };
  expect(faultOfSettings(machine, { blockCacheMib: 512 })).toBeUndefined();
  expect(faultOfSettings(machine, { blockCacheMib: 513 })).toBe(
    "--block-cache-mib must be a number from 1 to 512 here, found 513: the cache may take a quarter of the 2048 MiB of memory that this node may use (see --memory-mib)",
  );
});

test("from the documented minimum on, the shares fit into the memory, and leave room for the largest requests", () => {
  for (
    let memoryBytes = MEMORY_BYTES_MIN;
    memoryBytes < 1024 * GIB;
    memoryBytes = Math.ceil(1.07 * memoryBytes)
  ) {
    const { shares, server } = machineSizes({ openFilesMax: Number.POSITIVE_INFINITY, memoryBytes });
    expect(Object.values(shares).reduce((sum, bytes) => sum + bytes)).toBeLessThanOrEqual(memoryBytes);
    expect(shares.account).toBeGreaterThan(4 * STEP_BYTES_MAX);
    expect(shares.largestRequest).toBeGreaterThan(DEFAULT_SERVER_LIMITS.gatherBytesMax);
    expect(server.connectionsMax * CONNECTION_BYTES).toBeLessThan(shares.account);
  }
});

test("--memory-mib lowers the memory but never raises it, and the node warns of too little or too much", () => {
  const machine = { openFilesMax: 1024, memoryBytes: GIB };
  const outcome = (memoryMib?: number) => {
    const own = ownLimits(machine, { memoryMib });
    return [own.memoryBytes / MIB, memoryWarning(own, { memoryMib })];
  };
  expect([undefined, 512, 511, 2048].map(outcome)).toEqual([
    [1024, undefined],
    [512, undefined],
    [511, "this node has 511 MiB of memory, and may exceed that under load; give it at least 512 MiB"],
    [1024, "--memory-mib is 2048, but this process may use only 1024 MiB; the node keeps to that"],
  ]);
});
