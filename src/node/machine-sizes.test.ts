import { expect, test } from "bun:test";
import { DEFAULT_SERVER_LIMITS } from "../net/limits.ts";
import { LSM_DEFAULTS, lsmOptions } from "../storage/lsm-options.ts";
import { faultOfMachine, machineSizes, OPEN_FILES_MIN } from "./machine-sizes.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;
/** Bun's own descriptors, logs, and the tables of a compaction. */
const OWN_FILES = 72;

test("on a large machine all sizes are the defaults, and more tables stay open", () => {
  for (const openFilesMax of [20_000, Number.POSITIVE_INFINITY]) {
    const { engine, server } = machineSizes({ openFilesMax, memoryBytes: 8 * GIB });
    const { openTables, ...caches } = engine;
    expect(LSM_DEFAULTS).toMatchObject(caches);
    expect(openTables).toBe(openFilesMax === 20_000 ? 4000 : 32_768);
    expect(DEFAULT_SERVER_LIMITS).toMatchObject(server);
  }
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
