/** The table of the workload `cost`. */
import type { Sample } from "../harness/meter.ts";
import { type Cell, tableOf } from "../harness/output.ts";
import { medians, sum } from "../harness/statistics.ts";
import type { Measured } from "../harness/turns.ts";

export const REDIS = "redis";

const HEAD = ["what", "a second", "best baseline"];
const TIMES = { "main thread": "mainThreadMicros", CPU: "servingMicros" } as const;
const LEGEND = `Times are microseconds per request, and medians of the rounds.
Main thread: that of the busiest server. CPU: all threads of all servers, without the compiler's.
Ratio: our time divided by that of the baseline, so lower is better. It is the geometric mean of the rounds.
Interval: the ratio's 95% confidence interval, from three rounds on. By chance, one in twenty misses the true ratio.`;

interface Pooled {
  readonly ratio: number;
  readonly interval: string | undefined;
}

export function costTable(results: readonly Measured[]): string {
  const hasRedis = results.some(({ samples }) => REDIS in samples);
  const rows = results.map(({ what, samples: { ours, [REDIS]: redis, ...baselines } }): Cell[] => {
    const [best] = Object.entries(baselines)
      .map(([name, theirs]) => ({ name, theirs, ...pool(ours!, theirs, "servingMicros") }))
      .sort((a, b) => b.ratio - a.ratio);
    const { name, theirs } = best!;
    const times = Object.values(TIMES).flatMap((time) => {
      const { ratio, interval } = pool(ours!, theirs, time);
      return [medians(ours!)[time], medians(theirs)[time], ratio.toFixed(2), interval];
    });
    const ofRedis = redis && medians(redis);
    return [
      ...[what, medians(ours!).opsPerSecond, name, ...times],
      ...(hasRedis ? [ofRedis?.opsPerSecond, ofRedis?.servingMicros] : []),
    ];
  });
  const head = [
    ...HEAD,
    ...Object.keys(TIMES).flatMap((title) => [title, "theirs", "ratio", "interval"]),
    ...(hasRedis ? ["Redis, a second", "its CPU"] : []),
  ];
  return `${tableOf(head, rows)}\n\n${LEGEND}`;
}

/** A disturbance affects all sides of a round, so each round has its own ratio. */
function pool(ours: readonly Sample[], theirs: readonly Sample[], time: keyof Sample): Pooled {
  const logs = ours.map((sample, round) => Math.log(sample[time]! / theirs[round]![time]!));
  const mean = sum(logs) / logs.length;
  const degrees = logs.length - 1;
  const error = Math.sqrt(sum(logs.map((log) => (log - mean) ** 2)) / degrees / logs.length);
  const bounds = [-1, 1].map((sign) => Math.exp(mean + sign * studentT(degrees) * error).toFixed(2));
  return { ratio: Math.exp(mean), interval: degrees < 2 ? undefined : bounds.join(" to ") };
}

/** The 97.5% quantile of Student's t distribution, as a series. It errs by under 1% from two degrees on. */
function studentT(degrees: number): number {
  return sum([1.96, 2.372, 2.823, 2.556, 1.589].map((factor, power) => factor / degrees ** power));
}
