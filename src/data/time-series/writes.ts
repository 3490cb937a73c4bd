/** Adds and deletes samples, and keeps the destinations of the rules current in the same transaction. */
import type { EventName } from "../events.ts";
import type { Transaction } from "../transaction.ts";
import { Accumulator, bucketEnd, bucketStart, earlier, NO_TIME, type Sample } from "./accumulator.ts";
import { destinationOf } from "./links.ts";
import { advance, newRule, type Rule, resultOf } from "./rule.ts";
import type { Policy, Series } from "./series.ts";

/** Why a sample is not stored. An ignored one is too close to the last. */
export type Rejection = "expired" | "duplicate" | "ignored";

/** Saves the series, unless the sample is rejected. */
export function addSample(
  transaction: Transaction,
  series: Series,
  sample: Sample,
  policy: Policy,
  event: EventName,
): Rejection | undefined {
  const { lastTime } = series;
  const rejection = store(series, sample, policy);
  if (rejection !== undefined) return rejection;
  updateRules(series, (rule) => {
    if (sample.time <= lastTime) return recompute(transaction, series, rule, sample.time, lastTime);
    const closed = advance(rule, sample);
    if (closed === undefined) return true;
    const destination = destinationOf(transaction, series, rule);
    if (destination !== undefined && store(destination, closed, "last") === undefined)
      destination.save("ts.add:dest");
    return destination !== undefined;
  });
  series.save(event);
  return undefined;
}

/** Includes both ends, and returns the number of deleted samples. */
export function deleteSamples(transaction: Transaction, series: Series, from: bigint, to: bigint): number {
  const { lastTime } = series;
  const count = series.count(from, to);
  if (from > to || from > lastTime) return count;
  series.remove(from, to);
  updateRules(series, (rule) => {
    const destination = destinationOf(transaction, series, rule);
    if (destination === undefined) return false;
    const open = series.lastTime === NO_TIME ? NO_TIME : bucketStart(rule, series.lastTime);
    const [first, last] = [bucketStart(rule, from), bucketStart(rule, earlier(to, lastTime))];
    destination.remove(first, last);
    // If the open bucket has become empty, that of the last sample opens again.
    if (open !== NO_TIME && last > open) destination.remove(open, open);
    for (const start of new Set([first, last])) if (start < open) rewrite(series, rule, start, destination);
    if (last >= open) Object.assign(rule, reopened(series, rule, open));
    destination.save("ts.recompute");
    return true;
  });
  series.save("ts.del");
  return count;
}

function store(series: Series, sample: Sample, policy: Policy): Rejection | undefined {
  const { time, value } = sample;
  const { lastTime, settings } = series;
  if (
    policy === "last" &&
    lastTime !== NO_TIME &&
    time >= lastTime &&
    time - lastTime <= settings.ignoredTime
  )
    if (Math.abs(value - series.valueAt(lastTime)!) <= settings.ignoredValue) return "ignored";
  if (time > lastTime) return void series.set(sample);
  if (time < series.oldestTime) return "expired";
  const old = series.valueAt(time);
  const merged = old === undefined ? value : merge(old, value, policy);
  return merged === undefined ? "duplicate" : void series.set({ time, value: merged });
}

function merge(old: number, value: number, policy: Policy): number | undefined {
  if (policy === "block") return undefined;
  if (policy === "first") return Number.isNaN(old) ? value : old;
  if (policy === "last") return Number.isNaN(value) ? old : value;
  if (Number.isNaN(old) !== Number.isNaN(value)) return undefined;
  return policy === "sum" ? old + value : Math[policy](old, value);
}

/** `update` returns `false` if it finds the rule dead, which removes the rule. */
function updateRules(series: Series, update: (rule: Rule) => boolean): void {
  if (series.mayHaveRules) series.setRules(series.links.rules.filter(update));
}

/** Follows a late sample. Returns `false` if the rule is dead. */
function recompute(
  transaction: Transaction,
  series: Series,
  rule: Rule,
  time: bigint,
  lastTime: bigint,
): boolean {
  const start = bucketStart(rule, time);
  if (start === bucketStart(rule, lastTime)) {
    // The counts differ if samples have expired, or are older than the rule.
    const taken = rule.earlier.count + rule.earlier.nans;
    if (time === lastTime && taken > 0 && taken === series.count(start, time - 1n)) {
      rule.bucket = rule.earlier;
      advance(rule, { time, value: series.valueAt(time)! });
    } else Object.assign(rule, reopened(series, rule, start));
    return true;
  }
  const destination = destinationOf(transaction, series, rule);
  if (destination === undefined) return false;
  rewrite(series, rule, start, destination);
  destination.save("ts.recompute");
  return true;
}

/** Computes a closed bucket again. */
function rewrite(series: Series, rule: Rule, start: bigint, destination: Series): void {
  const next = rule.aggregator === "twa" ? series.neighbor(bucketEnd(rule, start), false) : undefined;
  const result = resultOf(reopened(series, rule, start), next);
  if (result === undefined) destination.remove(start, start);
  else destination.set(result);
}

/** A copy of the rule whose open bucket begins at `start`, and has the stored samples. */
function reopened(series: Series, rule: Rule, start: bigint): Rule {
  if (start === NO_TIME) return newRule(rule.destination, rule.aggregator, rule);
  const bucket = new Accumulator(
    rule.aggregator === "twa" ? series.neighbor(start - 1n, true) : undefined,
    start,
  );
  const result = { ...rule, start, bucket };
  for (const sample of series.samples(start, bucketEnd(rule, start) - 1n)) {
    if (sample.time === series.lastTime) result.earlier = bucket.copy();
    bucket.add(sample);
  }
  return result;
}
