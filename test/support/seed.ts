/** The seed of this process: `SEED` from the environment, or a random one. */
const SEED = Number(process.env.SEED ?? Math.floor(Math.random() * 2 ** 31));

/** The seed for the randomness of a test. It is printed after `name`, so that a run can be repeated. */
export function testSeed(name: string): number {
  console.log(`${name}: SEED=${SEED}`);
  return SEED;
}
