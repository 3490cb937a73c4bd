/** A closed loop of Redis clients in this process, for loads that redis-benchmark cannot send. */
import { RedisClient } from "bun";
import { startCpuMeter } from "./cpu-meter.ts";
import type { Sample } from "./report.ts";
import type { Servers } from "./servers.ts";

export type Words = readonly [name: string, ...args: string[]];

export const REDIS_CLIENTS = 50;
const RETRY_MS = 10;

/**
 * Repeats a command for as long as the node refuses it because its compactions are behind. That wait is part
 * of the result.
 */
export function sendWithRetries(client: RedisClient, words: Words): Promise<unknown> {
  const [name, ...args] = words;
  return client.send(name, args).catch(async (error: Error) => {
    if (!error.message.startsWith("TRYAGAIN")) throw error;
    await Bun.sleep(RETRY_MS);
    return sendWithRetries(client, words);
  });
}

/**
 * `next` returns the commands of one operation, which a client sends as a pipeline. Rejects if a command
 * fails.
 */
export async function loadRedis(
  servers: Servers,
  port: number,
  seconds: number,
  next: () => readonly Words[],
): Promise<Sample> {
  const clients = Array.from(
    { length: REDIS_CLIENTS },
    () => new RedisClient(`redis://127.0.0.1:${port}`, { autoReconnect: false }),
  );
  try {
    await Promise.all(clients.map((client) => client.connect()));
    const cpuPer = startCpuMeter(servers);
    const startMs = performance.now();
    let operations = 0;
    let sample: Sample | undefined;
    const loop = async (client: RedisClient): Promise<void> => {
      for (; performance.now() < startMs + seconds * 1000; operations++)
        await Promise.all(next().map((words) => sendWithRetries(client, words)));
      // The first client to stop ends the measurement. Without further writes, the last WAITAOF can take a
      // second.
      sample ??= { opsPerSecond: (operations * 1000) / (performance.now() - startMs), ...cpuPer(operations) };
    };
    await Promise.all(clients.map(loop));
    return sample!;
  } finally {
    for (const client of clients) client.close();
  }
}
