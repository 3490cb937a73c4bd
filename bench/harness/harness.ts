/**
 * The harness starts nodes (`nodes.ts`) and other stores (`peers.ts`), lets them take turns (`turns.ts`),
 * reads their CPU time and memory (`meter.ts`, `usage.ts`), and prints tables (`output.ts`, `comparison.ts`).
 *
 * This file combines those steps for a suite, which is a list of loads on the same servers:
 *
 *     const sides = { ...flotillaSides(1, effort), redis: startRedis };
 *     const rows = [redisRow({ name: "SET" })];
 *     report(comparisonTable(await runSuite({ sides, rows, turnSeconds: 1 }, effort)));
 */
import type { Sample } from "./meter.ts";
import { type NodeOptions, Nodes, startFlotilla } from "./nodes.ts";
import { tell } from "./output.ts";
import type { Servers } from "./servers.ts";
import { type Measured, takeTurns } from "./turns.ts";

export interface Suite {
  readonly sides: Sides;
  readonly rows: readonly Row[];
  readonly turnSeconds: number;
  /** Precedes the name of each row. */
  readonly title?: string;
}

/** The functions that start the servers, by the name of the side. A side that is `undefined` is left out. */
export type Sides = Readonly<Record<string, (() => Promise<Servers>) | undefined>>;

export interface Row {
  readonly what: string;
  /** The sides that do not run this load. */
  readonly except?: readonly string[];
  /** Runs once on each side, before the warm-up. */
  prepare?(servers: Servers): Promise<unknown>;
  measure(servers: Servers, seconds: number): Promise<Sample>;
}

export interface Effort {
  readonly rounds: number;
  /** Multiplies the length of a turn. */
  readonly scale: number;
  /** The seconds for which each load runs on Flotilla beforehand, so that Bun compiles its code paths. */
  readonly warmup: number;
  /** Selects rows by name. */
  readonly rows?: RegExp | undefined;
  /** The source directory of the baseline. */
  readonly checkout?: string | undefined;
}

/** Measures the selected rows. Starts only the servers that they need. */
export async function runSuite(
  { sides, rows, turnSeconds, title }: Suite,
  effort: Effort,
): Promise<Measured[]> {
  await using stack = new AsyncDisposableStack();
  const started: Record<string, Servers> = {};
  const seconds = turnSeconds * effort.scale;
  const results: Measured[] = [];
  for (const row of rows) {
    const what = title === undefined ? row.what : `${title}: ${row.what}`;
    if (!isSelected(what, effort)) continue;
    const ready: Record<string, Servers> = {};
    for (const [name, start] of Object.entries(sides)) {
      if (start === undefined || row.except?.includes(name)) continue;
      tell(`${what}: warming up ${name}`);
      started[name] ??= stack.use(await start());
      ready[name] = started[name];
      await row.prepare?.(ready[name]);
      // The other stores are compiled ahead of time, so one turn suffices to warm them up.
      await row.measure(ready[name], ready[name] instanceof Nodes ? effort.warmup : seconds);
    }
    results.push(await takeTurns(what, ready, effort, (servers) => row.measure(servers, seconds)));
  }
  return results;
}

export function isSelected(what: string, { rows }: Pick<Effort, "rows">): boolean {
  return rows?.test(what) ?? true;
}

/** `count` nodes of this checkout, and as many of the baseline if there is one. */
export function flotillaSides(count: number, { checkout }: Effort, options: NodeOptions = {}): Sides {
  return {
    ours: () => startFlotilla(count, options),
    baseline: checkout === undefined ? undefined : () => startFlotilla(count, { ...options, checkout }),
  };
}
