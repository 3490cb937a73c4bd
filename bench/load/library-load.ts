/** Large data sets and a steady load on them, through the client library. */

import { randomInt } from "node:crypto";
import type { Client } from "../../src/client/client.ts";
import { percentile } from "../harness/statistics.ts";
import { concurrently, latenciesUntil, secondsSince } from "../harness/timing.ts";
import { MIB } from "../harness/usage.ts";
import { PAYLOAD_BYTES, valueAt } from "./payloads.ts";
import { numbered } from "./redis-load.ts";

const LOADERS = 128;

export interface LibraryLoad {
  readonly keys: number;
  readonly clients: number;
  /** The fraction of requests that are gets. The others are puts. */
  readonly readShare: number;
}

export type Latencies = Readonly<
  Record<"seconds" | "p50Ms" | "p99Ms" | "maxMs" | "requests" | "errors", number>
>;

/** Runs a closed loop of clients on random keys until `event` ends, and waits for the requests in flight. */
export async function loadDuring(
  client: Client,
  { keys, clients, readShare }: LibraryLoad,
  event: Promise<unknown>,
): Promise<Latencies> {
  const startMs = performance.now();
  let errors = 0;
  const request = (): Promise<unknown> => {
    const index = randomInt(keys);
    const key = numbered("key:", index);
    return (Math.random() < readShare ? client.get(key) : client.put(key, valueAt(index))).catch(
      () => errors++,
    );
  };
  const all = (await concurrently(clients, () => latenciesUntil(event, request))).flat();
  const latencies = { p50Ms: percentile(all, 50), p99Ms: percentile(all, 99), maxMs: percentile(all, 100) };
  return { seconds: secondsSince(startMs), ...latencies, requests: all.length - errors, errors };
}

/** Writes `mib` MiB of values. */
export async function fillMib(client: Client, mib: number): Promise<{ keys: number; seconds: number }> {
  const keys = Math.ceil((mib * MIB) / PAYLOAD_BYTES);
  const startMs = performance.now();
  let next = 0;
  await concurrently(LOADERS, async () => {
    for (let index = next++; index < keys; index = next++)
      await client.put(numbered("key:", index), valueAt(index));
  });
  return { keys, seconds: secondsSince(startMs) };
}
