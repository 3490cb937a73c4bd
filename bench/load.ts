/**
 * `bun run load` puts a load on a cluster and reports the results. It supports Flotilla's binary protocol, RESP and
 * etcd's gRPC, so all these servers are measured by the same tool.
 *
 * It usually shares its machine with the servers, so it uses little processor time itself: a few microseconds per
 * operation. `load/runner.ts` has the clients and the two kinds of loops, and the drivers have the protocols.
 *
 * The exit code is 1 if no operation succeeded, and 2 for invalid arguments.
 */
import { readFileSync } from "node:fs";
import { CommanderError } from "commander";
import { BinaryDriver } from "../src/bench/binary-driver.ts";
import { type Driver, REQUEST_TIMEOUT_MS } from "../src/bench/driver.ts";
import { makeValues } from "../src/bench/keys.ts";
import { type LoadOptions, parseOptions } from "../src/bench/options.ts";
import { createProgress, type Progress } from "../src/bench/progress.ts";
import { Recorder } from "../src/bench/recorder.ts";
import { jsonLine, progressLine, textReport } from "../src/bench/report.ts";
import { RespDriver } from "../src/bench/resp-driver.ts";
import { Runner } from "../src/bench/runner.ts";
import { KeySpace, LoadSource, Workload } from "../src/bench/workload.ts";
import { bunTransport } from "../src/env/bun-transport.ts";
import type { Clock } from "../src/env/env.ts";
import { systemClock } from "../src/env/system-clock.ts";
import { seededRandom } from "../src/lib/prng.ts";
import { EtcdDriver } from "./load/etcd-driver.ts";

const PROGRESS_MS = 1000;

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  let options: LoadOptions;
  try {
    options = parseOptions(args);
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const clock = systemClock();
  const driver = createDriver(options, clock);
  const runner = new Runner({ driver, clock, clients: options.clients });
  try {
    await driver.open(runner);
  } catch (error) {
    console.error(`load: ${(error as Error).message}`);
    return 1;
  }
  const progress = createProgress(process.stderr);
  if (options.loadKeys && !(await loadKeys(options, runner, clock, progress))) return 1;
  const { summary, resends } = await measure(options, runner, driver, clock, progress);
  driver.close();
  console.log(textReport(options, summary, resends));
  if (options.json) console.log(jsonLine(options, summary, resends));
  return summary.succeeded > 0 ? 0 : 1;
}

function createDriver(options: LoadOptions, clock: Clock): Driver {
  const { addresses, clients, connections } = options;
  const values = makeValues(options.valueBytes, seededRandom(options.seed).below);
  const tls = options.tlsCa === undefined ? undefined : readFileSync(options.tlsCa, "utf8");
  const transport = bunTransport(
    undefined,
    tls === undefined ? tls : { texts: { ca: tls }, isDefault: true },
  );
  const parts = { transport, clock, addresses, clients, values };
  if (options.protocol === "resp") return new RespDriver({ ...parts, connections });
  if (options.protocol === "etcd") return new EtcdDriver({ ...parts, connections });
  return new BinaryDriver({
    ...parts,
    connectionsPerNode: connections,
    keyspace: options.keyspace,
    level: options.level,
  });
}

/** Writes every key once. Resolves to false if that fails. */
async function loadKeys(
  { keys }: LoadOptions,
  runner: Runner,
  clock: Clock,
  progress: Progress,
): Promise<boolean> {
  const recorder = new Recorder();
  const source = new LoadSource(keys);
  recorder.begin(clock.nowMs());
  let progressAtMs = clock.nowMs();
  const timer = setInterval(() => {
    const now = clock.nowMs();
    if (recorder.look(now).opsPerSecond > 0) progressAtMs = now;
    // A retried request fails only after its timeout, so the source would take minutes to give up.
    else if (now - progressAtMs > REQUEST_TIMEOUT_MS) runner.stop();
    progress.show(
      `loading keys: ${source.stored.toLocaleString("en-US")} of ${keys.toLocaleString("en-US")}`,
    );
  }, PROGRESS_MS);
  await runner.start({ source, recorder }).done;
  clearInterval(timer);
  progress.finish();
  if (source.stored === keys) return true;
  recorder.end(clock.nowMs());
  console.error(`load: could not load the keys; ${source.stored} of ${keys} are stored`);
  for (const [name, { count, example }] of recorder.summary().errorKinds) {
    console.error(`  ${name}: ${count}, the first: ${example}`);
  }
  return false;
}

async function measure(
  options: LoadOptions,
  runner: Runner,
  driver: Driver,
  clock: Clock,
  progress: Progress,
) {
  const recorder = new Recorder();
  const source = new Workload(
    options.workload,
    new KeySpace(options.keys),
    seededRandom(options.seed + 1),
    options.distribution,
  );
  const { done } = runner.start({ source, recorder, rate: options.rate });
  await Bun.sleep(options.warmupSeconds * 1000);
  const beginMs = clock.nowMs();
  recorder.begin(beginMs);
  const { redirects, retries } = driver;
  const timer = setInterval(() => {
    const now = clock.nowMs();
    progress.show(progressLine((now - beginMs) / 1000, recorder.look(now)));
  }, PROGRESS_MS);
  await Bun.sleep(options.seconds * 1000);
  clearInterval(timer);
  recorder.end(clock.nowMs());
  runner.stop();
  await done;
  progress.finish();
  const resends = { redirects: driver.redirects - redirects, retries: driver.retries - retries };
  return { summary: recorder.summary(), resends };
}
