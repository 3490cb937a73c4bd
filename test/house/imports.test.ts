/**
 * Checks which folder may import which, and what the pure parts may not use. The rules apply to released
 * code, not to tests.
 */
import { describe, expect, test } from "bun:test";
import { type Import, importsOf, isTest, places, type SourceFile, sourceFiles } from "./source-files.ts";

/** The interfaces of the outside world, without their implementations. */
const ENV = "src/env/env.ts";
const LIB = "src/lib/";
const PROTOCOL = "protocol/";

/** From top to bottom: a folder may import only from folders below it. */
const LAYERS = [
  "src/console/",
  "src/bin/",
  "src/demo/",
  "src/node/",
  "src/load/",
  "src/cli/",
  "src/server/",
  "src/routing/",
  "src/coordinator/",
  "src/cluster/",
  "src/peers/",
  "src/replica/",
  "src/backup/",
  "src/migration/",
  "src/client/",
  "src/watch/",
  "src/net/",
  "src/redis/",
  "src/health/",
  "src/settings/",
  "src/leaderless/",
  "src/leaderless/core/",
  "src/search/",
  "src/data/",
  "src/raft/",
  "src/gossip/",
  "src/placement/",
  "src/security/",
  "src/storage/",
  "src/memory/",
  "src/time/",
  "src/env/",
  PROTOCOL,
  LIB,
] as const;

/** Folders with stricter rules. */
const ONLY: Readonly<Record<string, readonly string[]>> = {
  "src/console/": ["src/demo/demo-state.ts", "src/cli/quoting.ts", "src/health/", PROTOCOL, LIB],
  "src/health/": [PROTOCOL, LIB],
  "src/cli/": [
    "src/health/",
    "src/backup/",
    "src/migration/",
    "src/client/",
    PROTOCOL,
    LIB,
    ENV,
    "src/env/text-file.ts",
    "src/env/home-path.ts",
  ],
  "src/watch/": [PROTOCOL, LIB],
  "src/client/": ["src/watch/", PROTOCOL, LIB, ENV, "src/env/text-file.ts", "src/env/home-path.ts"],
  "src/memory/": [LIB, ENV],
  "src/time/": [PROTOCOL, LIB, ENV],
  "src/server/": [
    "src/net/",
    "src/memory/",
    "src/time/",
    "src/health/",
    "src/watch/",
    "src/redis/",
    "src/search/",
    "src/data/",
    "src/security/",
    PROTOCOL,
    LIB,
    ENV,
  ],
  "src/redis/": ["src/data/", "src/security/", "src/memory/", "src/time/", PROTOCOL, LIB, ENV],
  "src/search/": ["src/data/", "src/time/background-work.ts", "src/time/time-budget.ts", PROTOCOL, LIB],
  "src/data/": [PROTOCOL, LIB],
  "src/security/": [PROTOCOL, LIB],
  "src/leaderless/core/": ["src/data/deadlines.ts", PROTOCOL, LIB],
  "src/leaderless/": ["src/data/", "src/storage/", "src/time/", PROTOCOL, LIB, ENV],
  "src/raft/": [PROTOCOL, LIB],
  "src/gossip/": [PROTOCOL, LIB],
  "src/placement/": ["protocol/ids.ts", "protocol/shard-range.ts", "protocol/slots.ts", LIB],
  "src/storage/": [LIB, ENV],
  "src/env/": [LIB],
};

/** Released code must not depend on code for tests, benchmarks and builds. */
const NOT_SHIPPED = ["test/", "bench/", "scripts/"];

/** The real outside world, and the files that may choose it instead of a simulated one. */
const REAL_ENV = /^src\/env\/(bun-|net-|system-|console-log)/;
const MAY_IMPORT_REAL_ENV = /^src\/(bin|env)\/|^src\/(storage\/open|client\/connect)\.ts$/;

const MAY_EXIT = /^src\/bin\/|^src\/cli\/terminal\.ts$|^(bench|scripts)\//;

/** Code that depends on its inputs alone. */
const PURE =
  /^src\/(data|search|raft|leaderless\/core|gossip|placement|security)\/|^protocol\/|^src\/storage\/compaction\/compaction-policy\.ts$/;
const IMPURE_WORDS =
  /\b(Date|performance|setTimeout|setInterval|setImmediate|queueMicrotask|async|await|Promise|fetch)\b|\bMath\.random\b|\bBun\.(?!hash\b)/;
/** All other code gets time and randomness through `env`. */
const MAY_ASK_THE_SYSTEM = /^src\/(env|bin|console|cli)\//;
const SYSTEM_WORDS =
  /\bDate(\(\)|\.now)|\bperformance\b|\b(setTimeout|setInterval|setImmediate)\(|\bMath\.random\b/;

const shipped = sourceFiles(["src", "protocol"]).filter(({ path }) => !isTest(path));

/** Why a file may not import something, or `undefined` if it may. */
function brokenRule(path: string, { target, isOurs }: Import): string | undefined {
  if (!isOurs) return undefined;
  if (isTest(target)) return "released code must not import tests";
  if (NOT_SHIPPED.some((folder) => target.startsWith(folder)))
    return "released code must not import test, bench or scripts";
  if (REAL_ENV.test(target)) {
    const composes = MAY_IMPORT_REAL_ENV.test(path);
    return composes
      ? undefined
      : "use the interfaces of src/env/env.ts; only entry files choose the real implementations";
  }
  if (target === "package.json") return undefined;
  const own = LAYERS.findLastIndex((layer) => path.startsWith(layer));
  if (own < 0) return "the file is in none of the folders in `LAYERS`";
  const folder = LAYERS[own]!;
  const allowed = [...(ONLY[folder] ?? LAYERS.slice(own + 1)), folder];
  const fine = allowed.some((name) => (name.endsWith("/") ? target.startsWith(name) : target === name));
  return fine ? undefined : `${folder} may import only ${allowed.join(", ")}`;
}

function violations(files: readonly SourceFile[]): string[] {
  return files.flatMap(({ path, text }) =>
    importsOf(path, text).flatMap((found) => {
      const rule = brokenRule(path, found);
      return rule === undefined ? [] : [`${path} imports ${found.target}: ${rule}`];
    }),
  );
}

/**
 * Groups of files of which each imports all others, directly or through them: Tarjan's strongly connected
 * components.
 */
function importCycles(files: readonly Pick<SourceFile, "path" | "text">[]): string[][] {
  const targets = new Map(
    files.map(({ path, text }) => [path, importsOf(path, text).map(({ target }) => target)]),
  );
  const cycles: string[][] = [];
  const order = new Map<string, number>();
  const stack: string[] = [];
  /** Returns the lowest order on the stack that `path` reaches. */
  const visit = (path: string): number => {
    const own = order.size;
    let lowest = own;
    order.set(path, own);
    stack.push(path);
    for (const target of targets.get(path)!) {
      if (!targets.has(target)) continue;
      if (!order.has(target)) lowest = Math.min(lowest, visit(target));
      else if (stack.includes(target)) lowest = Math.min(lowest, order.get(target)!);
    }
    if (lowest === own) {
      const group = stack.splice(stack.indexOf(path));
      if (group.length > 1) cycles.push(group.sort());
    }
    return lowest;
  };
  for (const path of targets.keys()) if (!order.has(path)) visit(path);
  return cycles;
}

describe("imports", () => {
  test("there are files to look at", () => {
    expect(shipped.length).toBeGreaterThan(50);
  });

  test("each folder imports only what it may", () => {
    expect(violations(shipped)).toEqual([]);
  });

  test("files do not import each other in a cycle, types included", () => {
    expect(importCycles(shipped)).toEqual([]);
    const files = [
      { path: "src/server/a.ts", text: 'import type { B } from "./b.ts";' },
      { path: "src/server/b.ts", text: 'import { c } from "./c.ts";' },
      { path: "src/server/c.ts", text: 'export { a } from "./a.ts";' },
      { path: "src/server/d.ts", text: 'import { a } from "./a.ts";' },
    ];
    expect(importCycles(files)).toEqual([["src/server/a.ts", "src/server/b.ts", "src/server/c.ts"]]);
  });

  test("in storage only open.ts uses the real outside world", () => {
    const importers = shipped.filter(
      ({ path, text }) =>
        path.startsWith("src/storage/") && importsOf(path, text).some(({ target }) => REAL_ENV.test(target)),
    );
    expect(importers.map(({ path }) => path).filter((path) => path !== "src/storage/open.ts")).toEqual([]);
  });

  test.each([
    ["src/raft/x.ts", 'import type { Env } from "../env/env.ts";'],
    ["src/placement/x.ts", 'import { majority } from "../raft/quorum.ts";'],
    ["src/gossip/x.ts", 'import type { Clock } from "../env/env.ts";'],
    ["src/raft/x.ts", 'export { LogStore } from "../replica/log-store.ts";'],
    ["src/storage/x.ts", 'import {\n  nodeId,\n} from "../../protocol/ids.ts";'],
    ["src/server/x.ts", 'const { createRaft } = await import("../raft/raft.ts");'],
    ["src/server/x.ts", 'import "../storage/lsm.ts";'],
    ["src/migration/x.ts", 'import { findBackup } from "../backup/format/backups.ts";'],
    ["src/client/x.ts", 'import { Router } from "../router.ts";'],
    ["src/replica/x.ts", 'import { bunFileSystem } from "../env/bun-fs.ts";'],
    ["src/node/x.ts", 'import { systemClock } from "../env/system-clock.ts";'],
    ["src/lib/x.ts", 'import { nodeId } from "../../protocol/ids.ts";'],
    ["protocol/x.ts", 'import type { Log } from "../src/env/env.ts";'],
    ["src/routing/x.ts", 'import { seed } from "../../test/support/seed.ts";'],
  ])("%s may not contain %s", (path, text) => {
    expect(violations([{ path, text, code: text }])).toHaveLength(1);
  });

  test.each([
    ["src/raft/x.ts", 'import { assert } from "../lib/assert.ts";\n// import { x } from "../env/env.ts";'],
    ["src/replica/x.ts", 'import type { Env } from "../env/env.ts";\nimport { x } from "../raft/raft.ts";'],
    ["src/server/x.ts", 'import { Command } from "commander";\nimport { x } from "./y.ts";'],
  ])("%s may contain %s", (path, text) => {
    expect(violations([{ path, text, code: text }])).toEqual([]);
  });
});

describe("purity", () => {
  test("pure code uses no clock, randomness, promise or system call", () => {
    const pure = shipped.filter(({ path }) => PURE.test(path));
    expect(pure.length).toBeGreaterThan(10);
    expect(pure.flatMap((file) => places(file, IMPURE_WORDS))).toEqual([]);
  });

  test("other code gets time and randomness from env", () => {
    const others = shipped.filter(({ path }) => !MAY_ASK_THE_SYSTEM.test(path));
    expect(others.flatMap((file) => places(file, SYSTEM_WORDS))).toEqual([]);
  });

  test("only entry files end the process", () => {
    const all = sourceFiles(["src", "protocol", "bench", "test", "scripts"]);
    const others = all.filter(({ path }) => !MAY_EXIT.test(path));
    expect(others.flatMap((file) => places(file, /\bprocess\.(exit|abort)\b/))).toEqual([]);
  });
});
