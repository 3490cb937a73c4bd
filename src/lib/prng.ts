/**
 * A source of randomness that the simulator can seed, so that a run can be replayed. A real node uses
 * `systemRandom`, which is suitable for secrets.
 */
export interface Random {
  /** A random integer in [0, bound), for 1 ≤ bound ≤ 2^32. */
  below(bound: number): number;
  /** A random number in [0, 1). */
  float(): number;
}

/**
 * A small seeded generator (sfc32 state, seeding like splitmix). The same seed gives the same sequence on
 * every machine. It is not suitable for secrets. Only the low 32 bits of `seed` count; `high` adds more.
 */
export function seededRandom(seed: number, high = 0): Random {
  let a = seed >>> 0;
  let b = (seed ^ 0x9e3779b9) >>> 0;
  let c = (seed ^ high ^ 0x85ebca6b) >>> 0;
  let counter = 1;
  const next = (): number => {
    const sum = (((a + b) >>> 0) + counter) >>> 0;
    counter = (counter + 1) >>> 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) >>> 0;
    c = (((c << 21) | (c >>> 11)) + sum) >>> 0;
    return sum;
  };
  // The first outputs still resemble the seed, so they are dropped.
  for (let i = 0; i < 15; i++) next();
  return {
    below: (bound) => Math.floor((next() / 0x1_0000_0000) * bound),
    float: () => next() / 0x1_0000_0000,
  };
}
