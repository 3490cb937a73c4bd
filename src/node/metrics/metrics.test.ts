import { expect, test } from "bun:test";
import { DurationHistogram } from "../../lib/duration-histogram.ts";
import { DAMAGE_METRICS } from "./damage-metrics.ts";
import { gauge, histogram } from "./metric.ts";
import { ElectionCounter } from "./raft-metrics.ts";

test("histogram buckets are cumulative, include their bound, and take durations of any length", () => {
  const durations = new DurationHistogram();
  for (const microseconds of [0, 64, 65, 128, 2 ** 32 + 2]) durations.record(microseconds);
  const values = histogram("x", "", () => durations).read({});
  expect(
    Object.fromEntries(values.map(({ labels, metricName, value }) => [labels.le ?? metricName, value])),
  ).toMatchObject({
    "0.000064": 2,
    "0.000128": 4,
    "8.388608": 4,
    "+Inf": 5,
    x_count: 5,
    x_sum: 4294.967555,
  });
});

test("unknown values are left out, and zero and false are not", () => {
  const values = [undefined, null, 0, false].map((reading) =>
    gauge("x", "", () => reading)
      .read({})
      .map(({ value }) => value),
  );
  expect(values).toEqual([[], [], [0], [0]]);
});

test("replicas that come and go do not count as elections", () => {
  const elections = new ElectionCounter();
  const count = (...terms: number[]): number =>
    elections.count(terms.map((term, shard) => ({ shard, term })));
  expect([count(5), count(7, 0), count(7, 40), count(7, 41), count(7)]).toEqual([0, 2, 2, 3, 3]);
});

test("a scrub that could not read files does not look like one without damage", () => {
  const metric = DAMAGE_METRICS.find(({ name }) => name === "flotilla_scrub_unchecked_files")!;
  const read = (scrub: object): number => metric.read({ status: { scrub } } as never)[0]!.value;
  expect([read({}), read({ last: { damagedFiles: 0, uncheckedFiles: 2 } })]).toEqual([0, 2]);
});
