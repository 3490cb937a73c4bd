/**
 * Tests the scenarios themselves: each bug is planted in a copy of this folder and must make a scenario fail.
 * Without the bug, the same scenarios pass with the same seeds.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as scenarios from "../../test/support/gossip/scenarios.ts";

const ROOT = join(import.meta.dir, "../..");
const COPIES = mkdtempSync(join(tmpdir(), "flotilla-gossip-bugs-"));
afterAll(() => rmSync(COPIES, { recursive: true, force: true }));

type Scenarios = typeof scenarios;
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

interface Bug {
  readonly name: string;
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly code: string;
  readonly replacement: string;
  readonly scenario: (suite: Scenarios, seed: number) => unknown;
}

const crashes = (nodes: number) => (suite: Scenarios, seed: number) => suite.detectsCrash({ nodes, seed });
const loss = (suite: Scenarios, seed: number) =>
  suite.toleratesMessageLoss({ nodes: 10, seed, hours: 0.02, lossPercent: 10, latencyMsMax: 20 });
const partitions = (suite: Scenarios, seed: number) => suite.recoversFromPartition({ nodes: 6, seed });
const restarts = (how: scenarios.Return) => (suite: Scenarios, seed: number) =>
  suite.rejoinsAfterRestart({ nodes: 5, seed, ...how });
const pauses = (suite: Scenarios, seed: number) =>
  suite.resumesAfterPause({ nodes: 5, seed, latencyMsMax: 150 });
const brokenLinks = (suite: Scenarios, seed: number) => suite.toleratesBrokenLink({ nodes: 5, seed });
const dissemination = (suite: Scenarios, seed: number) => suite.spreadsFact({ nodes: 60, seed });
const fairness = (suite: Scenarios, seed: number) => suite.spreadsFairly({ nodes: 12, seed, msMax: 3_000 });

const GOSSIP = "src/gossip/gossip.ts";
const BUGS: readonly Bug[] = [
  {
    name: "a suspect does not refute the suspicion",
    file: GOSSIP,
    code: "    if (!isAhead && !isSuspected) return;",
    replacement: "    return;",
    scenario: loss,
  },
  {
    name: "a suspect refutes without raising its incarnation",
    file: GOSSIP,
    code: "    this.#incarnation = incarnation + 1;",
    replacement: "    this.#incarnation = incarnation;",
    scenario: loss,
  },
  {
    name: "a restarted node stays below its old incarnation",
    file: GOSSIP,
    code: "const isAhead = incarnation > this.#incarnation;",
    replacement: "const isAhead = false;",
    scenario: restarts({ absence: "dead", loads: false }),
  },
  {
    name: "a restarted node is not told its last incarnation",
    file: "src/gossip/known-facts.ts",
    code: "    known.hasRestarted = incarnation < known.fact.incarnation;",
    replacement: "",
    scenario: restarts({ absence: "short", together: 3 }),
  },
  {
    name: "loads from before a restart override newer ones",
    file: GOSSIP,
    code: "      if (isNewerLoad(fact, own)) this.#exceedIncarnation(fact.incarnation);",
    replacement: "",
    scenario: restarts({ absence: "short", again: false }),
  },
  {
    name: "a node is suspected without indirect probes",
    file: GOSSIP,
    code: "else if (agoMs >= probeTimeoutMs && probe.indirectProbes < 0) this.#probeIndirectly(probe);",
    replacement: "",
    scenario: brokenLinks,
  },
  {
    name: "helpers do not pass on acks",
    file: GOSSIP,
    code: '    if (relay === undefined) return;\n    this.#send({ kind: "ack"',
    replacement: '    if (relay === undefined || relay) return;\n    this.#send({ kind: "ack"',
    scenario: brokenLinks,
  },
  {
    name: "each fact is sent once",
    file: "src/gossip/options.ts",
    code: "  return Math.ceil(options.transmissions * Math.log2(nodes + 1));",
    replacement: "  return 1;",
    scenario: dissemination,
  },
  {
    name: "the facts sent most often go first",
    file: "src/gossip/broadcast-queue.ts",
    code: "    offering: for (const keys of this.#waiting) {",
    replacement: "    offering: for (const keys of this.#waiting.toReversed()) {",
    scenario: fairness,
  },
  {
    name: "dead nodes are not pinged",
    file: GOSSIP,
    code: "    if (node !== undefined) this.#ping(node, this.#probes.nextSequence());",
    replacement: "",
    scenario: partitions,
  },
  {
    name: "a node that is declared dead does not hear of it",
    file: "src/gossip/known-facts.ts",
    code: 'return known.fact.state !== "alive" || known.hasRestarted ? known.fact : undefined;',
    replacement: "return undefined;",
    scenario: partitions,
  },
  {
    name: "another node's claim of a death is accepted at once",
    file: GOSSIP,
    code: 'if (fact.state !== "dead" || !this.#hasSynced || by === this.#self) return fact;',
    replacement: "return fact;",
    scenario: partitions,
  },
  {
    name: "nodes do not sync after an absence",
    file: GOSSIP,
    code: "if (!this.#hasSynced || (!wasPresent && this.#facts.isPresent(from))) this.#syncWith(from, nowMs);",
    replacement: "",
    scenario: partitions,
  },
  {
    name: "a process that was stopped suspects others",
    file: GOSSIP,
    code: "    this.#probes.shift(lateMs);",
    replacement: "",
    scenario: pauses,
  },
  {
    name: "suspicions of several nodes are not combined",
    file: "src/gossip/known-facts.ts",
    code: "    if (order === 0) return this.#addSuspecting(known, fact.suspectedBy);",
    replacement: "    if (order === 0) return false;",
    scenario: crashes(3),
  },
  {
    name: "nodes are not probed in rounds",
    file: "src/gossip/probe-order.ts",
    code: "      const node = this.#round[this.#next++]!;",
    replacement: "      const node = this.#round[0]!;",
    scenario: crashes(5),
  },
];

/** The scenarios of a copy of the code that has the bug in it. */
async function planted({ file, code, replacement }: Bug, number: number): Promise<Scenarios> {
  const copy = join(COPIES, String(number));
  for (const part of ["src/gossip", "src/lib", "protocol", "test/support"]) {
    cpSync(join(ROOT, part), join(copy, part), { recursive: true });
  }
  const text = readFileSync(join(copy, file), "utf8");
  expect(text.split(code).length - 1).toBe(1);
  writeFileSync(join(copy, file), text.replace(code, replacement));
  return (await import(join(copy, "test/support/gossip/scenarios.ts"))) as Scenarios;
}

function fails(scenario: () => unknown): boolean {
  try {
    scenario();
  } catch {
    return true;
  }
  return false;
}

describe("a scenario fails if", () => {
  for (const [number, bug] of BUGS.entries()) {
    test(bug.name, async () => {
      for (const seed of SEEDS) bug.scenario(scenarios, seed);
      const suite = await planted(bug, number);
      expect(SEEDS.some((seed) => fails(() => bug.scenario(suite, seed)))).toBe(true);
    });
  }
});
