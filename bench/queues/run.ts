/** Runs all libraries at the same time on one store, and injects faults. */
import { seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../../test/support/eventually.ts";
import { tell } from "../harness/output.ts";
import { callRedis } from "../harness/servers.ts";
import { Application } from "./application.ts";
import { FAULTS } from "./faults.ts";
import { installPrograms, LIBRARIES, type Library } from "./libraries.ts";
import { missingJobs, type Outcome, outcomeOf } from "./outcome.ts";
import type { Store } from "./stores.ts";

/** The jobs of one fault are requested at this interval, and the fault begins during their middle third. */
const JOB_INTERVAL_MS = 18;
/** How long to wait for the next job to run. It exceeds the time of a redelivery. */
const STALL_MS = 60_000;
const LOOK_EVERY_MS = 500;
const READS: Readonly<Record<string, (key: string) => [string, ...string[]]>> = {
  list: (key) => ["LRANGE", key, "0", "-1"],
  zset: (key) => ["ZRANGE", key, "0", "-1"],
  hash: (key) => ["HVALS", key],
};

export interface Plan {
  readonly seed: number;
  /** For each library, without the three that show that its workers are ready. */
  readonly jobs: number;
  readonly faults: number;
  /** How long the workers continue after the last fault at least, so that late repetitions are counted. */
  readonly lingerMs: number;
  /** An empty directory for the programs, their events and their logs. */
  readonly directory: string;
}

export interface Result extends Outcome {
  readonly library: string;
  readonly busyExits: number;
  readonly idleExits: number;
}

export async function runQueues(store: Store, plan: Plan): Promise<Result[]> {
  await store.healthy();
  installPrograms(plan.directory, store.sentinelPorts);
  await using stack = new AsyncDisposableStack();
  const applications = LIBRARIES.map((library) => stack.use(new Application(library, plan.directory)));
  for (const application of applications)
    for (const queue of ["jobs", "idle"] as const) application.enqueue(queue);
  await eventually("the workers run jobs", () => backlogOf(applications) === 0, {
    intervalMs: LOOK_EVERY_MS,
  });

  await injectFaults(store, applications, plan);
  tell("waiting for the remaining jobs");
  // A worker that has not exited may still have stopped fetching.
  for (const application of applications) application.enqueue("idle");
  await Promise.all([drain(applications, 0), Bun.sleep(plan.lingerMs)]);

  const { leader } = await store.healthy();
  return await Promise.all(
    applications.map(async (application) => {
      const { library, exits } = application;
      const contents = await contentsOf(library, leader.port);
      const outcome = outcomeOf(application.events(), contents);
      return { library: library.name, ...outcome, busyExits: exits.jobs, idleExits: exits.idle };
    }),
  );
}

async function injectFaults(
  store: Store,
  applications: readonly Application[],
  { seed, jobs, faults }: Plan,
): Promise<void> {
  const random = seededRandom(seed);
  for (let i = 0; i < faults; i++) {
    const [name, inject] = FAULTS[i % FAULTS.length]!;
    const share = Math.floor((jobs * (i + 1)) / faults) - Math.floor((jobs * i) / faults);
    // Otherwise the slower libraries would run most of their jobs after the last fault.
    await drain(applications, share / 2);
    const roles = await store.healthy();
    tell(`fault ${i + 1} of ${faults}: ${name}`);
    const delayMs = (share * JOB_INTERVAL_MS * (1 + random.float())) / 3;
    await Promise.all([feed(applications, share), Bun.sleep(delayMs).then(() => inject(roles, random))]);
  }
}

async function feed(applications: readonly Application[], jobs: number): Promise<void> {
  for (let i = 0; i < jobs; i++) {
    for (const application of applications) application.enqueue("jobs");
    await Bun.sleep(JOB_INTERVAL_MS);
  }
}

/** The number of requested jobs that have not run. */
function backlogOf(applications: readonly Application[]): number {
  return applications.reduce((sum, application) => {
    const events = application.events();
    return sum + application.requested - events.acknowledged.length + missingJobs(events).length;
  }, 0);
}

/** Waits until at most `backlogMax` jobs are left, or the backlog has stopped shrinking. */
async function drain(applications: readonly Application[], backlogMax: number): Promise<void> {
  let [smallest, shrankAtMs] = [backlogOf(applications), performance.now()];
  while (smallest > backlogMax && performance.now() - shrankAtMs < STALL_MS) {
    await Bun.sleep(LOOK_EVERY_MS);
    const backlog = backlogOf(applications);
    if (backlog < smallest) [smallest, shrankAtMs] = [backlog, performance.now()];
  }
}

async function contentsOf({ database, keys }: Library, port: number): Promise<Map<string, string>> {
  const contents = new Map<string, string>();
  for (const key of keys) {
    await eventually(`${key} is read`, async () => {
      const read = READS[await callRedis<string>(port, ["TYPE", key], { database })];
      return contents.set(key, read ? String(await callRedis(port, read(key), { database })) : "");
    });
  }
  return contents;
}
