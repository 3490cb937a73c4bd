import { tmpdir } from "node:os";
import { jobHost } from "../../src/bin/job-host.ts";
import { Source } from "../../src/migration/import/follow/source.ts";
import { connectorOf } from "../../src/migration/import/redis/connector.ts";
import { parseRedisUrl } from "../../src/migration/import/redis/redis-url.ts";
import type { Job } from "../../src/migration/job.ts";
import { Omissions } from "../../src/migration/omissions.ts";

export interface TestJob extends Job {
  readonly warnings: string[];
  readonly stop: AbortController;
}

/** A job in the real environment that shows no progress. */
export function testJob(): TestJob {
  const warnings: string[] = [];
  const stop = new AbortController();
  const ignore = (): void => {};
  return {
    env: jobHost().env,
    progress: { begin: ignore, advance: ignore, setTotal: ignore, end: ignore },
    signal: stop.signal,
    omissions: new Omissions((text) => void warnings.push(text)),
    warn: (text) => void warnings.push(text),
    warnings,
    stop,
  };
}

/** The options with which a command that follows finds the Redis server at `location`. */
export function serverAt(location: string) {
  const url = parseRedisUrl(location);
  const options = { password: undefined, tls: undefined, temporaryDirectory: tmpdir(), hasKeyspace: false };
  const openServer = (job: Job) => Source.open(job.env.clock, url.address, connectorOf(url, job, options));
  return { temporaryDirectory: tmpdir(), openServer };
}
