import { expect, test } from "bun:test";
import { type Busiest, clusterBusiest } from "../../health/busiest.ts";
import { utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { nodeBusiest } from "./node-busiest.ts";
import { RequestSampler } from "./request-sampler.ts";

type Request = (n: number) => readonly Uint8Array[];

/** Sends `perSecond(second)` requests in each of `seconds`. `request` returns the keys of the n-th one. */
function sampled(seconds: number, perSecond: (second: number) => number, request: Request): RequestSampler {
  const sampler = new RequestSampler(seededRandom(1), 0);
  for (let second = 0, n = 0; second < seconds; second++) {
    sampler.tick(1000 * second);
    for (const end = n + perSecond(second); n < end; n++) {
      if (sampler.isDue()) sampler.record("redis", "GET", undefined, request(n));
    }
  }
  return sampler;
}

const busiestOf = ({ samples }: RequestSampler): Busiest =>
  clusterBusiest([nodeBusiest(samples, undefined, String)]);

function expectNear(found: number, expected: number, tolerance: number): void {
  expect(Math.abs(found / expected - 1), `${found} is near ${expected}`).toBeLessThan(tolerance);
}

test("a quiet node counts exactly, and forgets requests after a minute", () => {
  const sampler = sampled(
    90,
    () => 5,
    (n) => [utf8(n % 5 < 3 ? "a" : "b")],
  );
  expect(busiestOf(sampler).keys).toMatchObject([
    { key: "a", requests: 180, variance: 0, commands: { GET: 180 } },
    { key: "b", requests: 120, variance: 0 },
  ]);
  sampler.tick(150_000);
  expect(busiestOf(sampler)).toEqual({ commands: [], keys: [] });
});

test("the number of samples follows the load, and counting is exact again after a burst", () => {
  const samplesAt = (perSecond: number): number =>
    sampled(
      120,
      () => perSecond,
      () => [],
    ).samples.length;
  expect(samplesAt(60)).toBeWithin(400, 800);
  expect(samplesAt(30_000)).toBeWithin(2500, 4000);
  const { commands } = busiestOf(
    sampled(
      150,
      (second) => (second === 0 ? 100_000 : 1),
      () => [],
    ),
  );
  expect(commands).toMatchObject([{ requests: 60, variance: 0 }]);
});

test.each([2, 3, 4, 8])("each key of a loop over %d keys gets its share", (period) => {
  const { keys } = busiestOf(
    sampled(
      80,
      () => 16_384,
      (n) => [utf8(`${n % period}`)],
    ),
  );
  expect(keys).toHaveLength(period);
  for (const { requests } of keys) expectNear(requests, (60 * 16_384) / period, 0.25);
});

test("a hot key stands out among millions of others, which are not listed", () => {
  const sampler = sampled(
    80,
    () => 50_000,
    (n) => [utf8(n % 20 === 0 ? "hot" : `${n}`)],
  );
  const { keys, commands } = busiestOf(sampler);
  expect(keys.map(({ key }) => key)).toEqual(["hot"]);
  expectNear(keys[0]!.requests, 150_000, 0.25);
  expectNear(commands[0]!.requests, 3_000_000, 0.08);
});

test("the keys of the quiet moment before a load are not listed", () => {
  // After a longer load, these keys would not be among those that a node reports.
  const sampler = sampled(
    1,
    () => 500,
    (n) => [utf8(n % 2 === 0 ? "hot" : `${n}`)],
  );
  expect(busiestOf(sampler).keys.map(({ key }) => key)).toEqual(["hot"]);
});

test("a key in a fixed position of large requests gets its share", () => {
  const keys = Array.from({ length: 64 }, (_, at) => utf8(`${at}`));
  const { samples } = sampled(
    80,
    () => 1000,
    () => keys,
  );
  const found = nodeBusiest(samples, undefined, String).keys;
  expect(found).toHaveLength(64);
  for (const { requests } of found) expectNear(requests, 60_000, 0.6);
});

test.each<[string, (second: number) => number]>([
  ["steady", () => 20_000],
  ["bursty", (second) => (second % 2 === 0 ? 40_000 : 0)],
  ["rare, high", (second) => (second % 15 === 0 ? 300_000 : 0)],
])("under %s load, the samples of many long keys take less than 4 MiB", (_name, perSecond) => {
  const keys = Array.from({ length: 100 }, (_, at) => new Uint8Array(65_535).fill(at));
  for (const count of [1, 100]) {
    const { samples } = sampled(120, perSecond, () => keys.slice(0, count));
    const bytes = samples.flatMap((sample) => sample.keys).reduce((sum, { name }) => sum + name.length, 0);
    expect(bytes).toBeWithin(1, 4 * 1024 * 1024);
  }
});

test("long keys with the same beginning count separately", () => {
  const { keys } = busiestOf(
    sampled(
      1,
      () => 3,
      (n) => [utf8(`${"k".repeat(600)}${n % 2}`)],
    ),
  );
  expect(keys.map(({ key, requests }) => [key, requests])).toEqual([
    ["k".repeat(512), 2],
    ["k".repeat(512), 1],
  ]);
});
