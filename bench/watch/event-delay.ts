import { utf8 } from "../../src/lib/bytes.ts";
import { within } from "../../test/support/eventually.ts";
import { tableOf } from "../harness/output.ts";
import { percentile } from "../harness/statistics.ts";
import type { Store } from "./store.ts";

const KEY = utf8("watched");
const LATE_MS = 10_000;

/**
 * Writes a watched key, one write at a time. Returns the milliseconds from the start of each write to its
 * event.
 */
export async function eventDelays(store: Store, seconds: number): Promise<number[]> {
  let arrived = Promise.withResolvers<number>();
  using _watch = await store.watch(KEY, () => arrived.resolve(performance.now()));
  const delays: number[] = [];
  const write = async (untilMs: number): Promise<void> => {
    for (let startMs = performance.now(); startMs < untilMs; startMs = performance.now()) {
      const [eventMs] = await Promise.all([arrived.promise, store.put(KEY)]);
      delays.push(eventMs - startMs);
      arrived = Promise.withResolvers();
    }
  };
  await within("the event of each write", write(performance.now() + seconds * 1000), {
    deadlineMs: seconds * 1000 + LATE_MS,
  });
  return delays;
}

export function latencyTable(ours: readonly number[], etcds: readonly number[]): string {
  const rows = [50, 99].map((percent) => {
    const [own, theirs] = [percentile(ours, percent), percentile(etcds, percent)];
    return [`p${percent}`, own, theirs, own / theirs];
  });
  const head = ["from a write to its event", "ours, ms", "etcd", "ours / etcd"];
  return `${tableOf(head, rows)}\n${ours.length} and ${etcds.length} writes.`;
}
