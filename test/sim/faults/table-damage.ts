/** Damage to the tables of running and stopped nodes. The cluster must repair it without an operator. */
import { FileError } from "../../../src/env/env.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { MemoryFileSystem } from "../../support/memory-fs.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";

const ENGINE = "/data/engine";
const LEADERLESS = "/data/quorum";
const ZEROED_BYTES = 512;

/** What can happen to a file of the engine. */
const HARMS = {
  "flips a bit of": (disk, path, random) =>
    disk.flip(path, random.below(disk.readFile(path).length), 1 << random.below(8)),
  "zeroes a block of": (disk, path, random) => {
    const bytes = disk.readFile(path);
    const drawn = random.below(bytes.length);
    // A block inside a value of zeros would stay intact.
    const isZero = bytes.subarray(drawn, drawn + ZEROED_BYTES).every((byte) => byte === 0);
    const start = isZero ? bytes.findLastIndex((byte) => byte !== 0) : drawn;
    for (let at = Math.max(0, start); at < Math.min(bytes.length, start + ZEROED_BYTES); at++)
      disk.flip(path, at, bytes[at]!);
  },
  "cannot read": () => {},
  loses: (disk, path) => disk.lose(path),
} satisfies Record<string, (disk: MemoryFileSystem, path: string, random: Random) => void>;

export type Harm = keyof typeof HARMS;

/** The damaged files of one machine's engines. */
export class DamagedTables {
  /** By path: whether reads fail. */
  readonly #paths = new Map<string, boolean>();

  has(path: string): boolean {
    return this.#paths.has(path);
  }

  add(disk: MemoryFileSystem, path: string, harm: Harm, random: Random): void {
    HARMS[harm](disk, path, random);
    this.#paths.set(path, harm === "cannot read" || this.#paths.get(path) === true);
  }

  /** A new engine uses the names of the old one again. */
  created(path: string): void {
    this.#paths.delete(path);
  }

  /** So does the leaderless engine that takes the place of a renamed one. */
  renamed(directory: string): void {
    if (directory !== LEADERLESS) return;
    for (const path of this.#paths.keys()) if (path.startsWith(`${LEADERLESS}/`)) this.#paths.delete(path);
  }

  beforeRead(path: string): void {
    if (this.#paths.get(path)) throw new FileError("EIO", `${path}: input/output error`);
  }
}

interface Options {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly victims: readonly SimulatedMachine[];
  /**
   * The victim whose leaderless engine is damaged too. If all other copies are intact, no write at a majority
   * is lost, so the checks need no excuse.
   */
  readonly leaderlessVictim: SimulatedMachine | undefined;
  readonly untilMs: number;
}

/** Harms the victims now and then, so that later damage also meets their rebuilds. Returns the counts. */
export function damageTables({ clock, random, victims, leaderlessVictim, untilMs }: Options): {
  damagedFiles: number;
} {
  const counts = { damagedFiles: 0 };
  const harms = Object.keys(HARMS) as Harm[];
  const harmNext = (): void => {
    if (clock.nowMs() >= untilMs) return;
    clock.timer(50 + random.below(random.below(2) === 0 ? 300 : 3000), harmNext);
    const victim = victims[random.below(victims.length)]!;
    // Without log bases, a node that cannot open its engine must exit.
    if (!victim.hasLogBases) return;
    const leaderless = victim === leaderlessVictim ? victim.filesIn(LEADERLESS) : [];
    const files = leaderless.length > 0 && random.below(2) === 0 ? leaderless : victim.filesIn(ENGINE);
    const choice = random.below(12);
    const kind = choice === 0 ? ".manifest" : ".table";
    const chosen = files.filter((path) => path.endsWith(kind));
    if (chosen.length === 0) return;
    if (choice === 1) victim.end("killed");
    const paths = choice === 1 ? files : choice === 2 ? chosen : [chosen[random.below(chosen.length)]!];
    const harm =
      choice === 0 ? "flips a bit of" : choice === 1 ? "loses" : harms[random.below(harms.length)]!;
    for (const path of paths) victim.harm(path, harm, random);
    counts.damagedFiles += paths.length;
    if (choice === 1) victim.boot();
  };
  clock.timer(random.below(1500), harmNext);
  return counts;
}
