/** A short run of the benchmark: the real Sidekiq, Celery and RQ under faults, at night of each kind. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasJobQueues } from "../../test/support/prerequisites.ts";
import { rounds } from "../../test/support/rounds.ts";
import { testSeed } from "../../test/support/seed.ts";
import { FAULTS } from "./faults.ts";
import { runQueues } from "./run.ts";
import { startFlotillaStore } from "./stores.ts";

const FAULT_COUNT = rounds(2, FAULTS.length);
const JOBS = 40 * FAULT_COUNT;

test.skipIf(!hasJobQueues)(
  "with the settings of the manual, no job is lost before it reaches a worker, and no idle worker exits",
  async () => {
    await using store = await startFlotillaStore();
    const directory = mkdtempSync(join(tmpdir(), "flotilla-queues-"));
    const plan = { seed: testSeed("job queues"), jobs: JOBS, faults: FAULT_COUNT, lingerMs: 0 };
    const results = await runQueues(store, { ...plan, directory });
    expect(results, `the logs are in ${directory}`).toMatchObject(
      ["sidekiq", "celery", "rq"].map((library) => ({
        library,
        acknowledged: JOBS + 3,
        lost: [],
        idleExits: 0,
      })),
    );
    rmSync(directory, { recursive: true });
  },
);
