/** The real Sidekiq, Celery and RQ behind a load balancer, with their default settings. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../test/support/eventually.ts";
import { hasJobQueues } from "../../test/support/prerequisites.ts";
import { sharedCluster } from "../../test/support/shared-cluster.ts";
import { TcpProxy } from "../../test/support/tcp-proxy.ts";
import { temporaryDirectory } from "../harness/cleanup.ts";
import { Application } from "./application.ts";
import { installPrograms, LIBRARIES } from "./libraries.ts";

const JOBS = 100;
const cluster = sharedCluster({ shards: "default" });

/** These files replace the manual's settings, which use Sentinel. */
const settingsFor = (url: string): Record<string, string> => ({
  "sidekiq_settings.rb": `ENV["REDIS_URL"] = "${url}"`,
  "celeryconfig.py": `broker_url = result_backend = "${url}"`,
  "rq_settings.py": `REDIS_URL = "${url}"`,
});

test.skipIf(!hasJobQueues).each([...LIBRARIES])("$name runs each job once", async (library) => {
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(temporaryDirectory()).path;
  const ports = cluster().nodes.map(({ port }) => port);
  const proxy = stack.adopt(await TcpProxy.listen(ports), (opened) => opened.close());
  installPrograms(directory, ports);
  for (const [file, text] of Object.entries(
    settingsFor(`redis://127.0.0.1:${proxy.port}/${library.database}`),
  ))
    writeFileSync(join(directory, file), text);
  const application = stack.use(new Application(library, directory));
  for (let i = 0; i < JOBS; i++) application.enqueue(i === 0 ? "idle" : "jobs");
  await eventually("all jobs have run", () => application.events().ran.length >= JOBS, { intervalMs: 100 });
  // After an error, the producer would have skipped an id.
  expect(application.events().ran.toSorted()).toEqual(
    Array.from({ length: JOBS }, (_, i) => `job-${i + 1}`).sort(),
  );
  expect(application.exits).toEqual({ jobs: 0, idle: 0 });
  expect(proxy.connections).toBeGreaterThanOrEqual(ports.length);
});
