/**
 * A command that copies or compares data may exit with 0 only if both sides are equal. Each case plants at
 * most one fault, runs the real commands, and reads both sides with an independent reader.
 */
import { describe, expect, test } from "bun:test";
import { seededRandom } from "../../src/lib/prng.ts";
import { contentsOf } from "../support/planted/contents.ts";
import { COPIES, type Copy, type Scene } from "../support/planted/copies.ts";
import { FAULTS, type Fault } from "../support/planted/faults.ts";
import { randomData } from "../support/planted/sides.ts";
import { testSeed } from "../support/seed.ts";
import { usualPeer } from "../support/server/redis-peers.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";

const seed = testSeed("planted faults");

describe.skipIf(usualPeer === undefined).each(Object.entries<Copy>(COPIES))("%s", (name, copy) => {
  test("succeeds without a fault", () => check(name, copy));
  for (const fault of FAULTS.filter(({ copies }) => copies.some((each) => each === name)))
    test(`is complete or fails with ${fault.name}`, () => check(name, copy, fault));
});

async function check(name: string, copy: Copy, fault?: Fault): Promise<void> {
  const random = seededRandom(seed, Bun.hash.crc32(`${name} ${fault?.name}`));
  using directory = temporaryDirectory();
  await using source = await copy.startSource();
  await using target = await copy.startTarget();
  const data = randomData(random);
  await data.fill(source);
  if (copy.isFilled) await data.fill(target);
  const victim = data.places[random.below(data.places.length)]!;
  const scene: Scene = { random, data, victim, source, target, directory: directory.path, output: [] };
  try {
    await fault?.plant(scene);
    const code = await copy.run(scene);
    expect(await scene.wasMet?.(), "the commands have met the fault").not.toBe(false);
    expect(fault === undefined ? [0] : [0, 1]).toContain(code!);
    const mustArrive =
      copy.skipsKeys && fault?.sparesData ? data.places.filter((place) => place !== victim) : [];
    // After a failure, a node may refuse to be read.
    if (code !== 0 && mustArrive.length === 0) return;
    const [found, wanted] = [await contentsOf(target.port), await contentsOf(source.port)];
    if (code === 0) expect(found).toEqual(wanted);
    for (const place of mustArrive.map(({ database, key }) => `${database} ${key}`))
      expect(found[place], place).toEqual(wanted[place]);
  } catch (error) {
    console.error(scene.output.join("\n"));
    throw error;
  }
}
