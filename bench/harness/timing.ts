export function secondsSince(startMs: number): number {
  return (performance.now() - startMs) / 1000;
}

export async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Repeats `request` until `end` settles, and at least once. Returns the milliseconds of each request. */
export async function latenciesUntil(
  end: Promise<unknown>,
  request: () => Promise<unknown>,
  pauseMs = 0,
): Promise<number[]> {
  const latencies: number[] = [];
  const probe = async (): Promise<void> => {
    do {
      latencies.push(await timeMs(request));
      if (pauseMs > 0) await Bun.sleep(pauseMs);
    } while (Bun.peek.status(end) === "pending");
  };
  await Promise.all([end, probe()]);
  return latencies;
}

/** Runs `count` calls of `work` at the same time. */
export function concurrently<Result>(
  count: number,
  work: (index: number) => Promise<Result>,
): Promise<Result[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => work(index)));
}
