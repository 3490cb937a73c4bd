/**
 * `bun run bench soak` runs three nodes for a long time under the steady load of `soak/mixed-load.ts`, and
 * checks that their memory, disk space, open files and p99 level off. The live data and the log's history
 * both grow for five minutes, so the verdict needs a run of at least twenty.
 *
 * The exit code is 1 if a figure keeps growing, a node ends or a request fails. Linux only.
 */
import { Recorder } from "../src/load/recorder.ts";
import type { NodeProcess } from "../test/support/node-process.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { formatNumber, report, reportJson } from "./harness/output.ts";
import { directoryBytes, MIB, openFilesOf, residentMibOf } from "./harness/usage.ts";
import { MixedLoad } from "./soak/mixed-load.ts";
import { SAMPLES_MIN, type Sample, trendsOf } from "./soak/trends.ts";

const NODES = 3;
/** How many lines of a node's output are shown if the node ends. */
const LAST_LINES = 20;

const program = workloadCommand("soak")
  .option("--minutes <n>", "length of the run", positive, 120)
  .option("--interval-seconds <n>", "time between two samples", whole(1, 3600), 60)
  .option("--rate <n>", "requests a second to all nodes together", whole(1, 100_000), 1000)
  .option("--memory-mib <n>", "memory of each node; 0 lets the nodes detect it", whole(0, 1_048_576), 512)
  .parse();
const { minutes, intervalSeconds, rate, memoryMib } =
  program.opts<Record<"minutes" | "intervalSeconds" | "rate" | "memoryMib", number>>();
const intervals = Math.floor((60 * minutes) / intervalSeconds);
if (intervals < SAMPLES_MIN) program.error(`error: a run must last at least ${SAMPLES_MIN} intervals`);

/** A node, the latencies of the requests that were sent to it, and its samples so far. */
interface Subject {
  readonly node: NodeProcess;
  readonly recorder: Recorder;
  readonly samples: Sample[];
}

process.exitCode = (await soak()) ? 0 : 1;

async function soak(): Promise<boolean> {
  const flags = memoryMib === 0 ? [] : ["--memory-mib", String(memoryMib)];
  await using servers = await startFlotilla(NODES, { flags });
  const subjects = servers.processes.map(
    (node): Subject => ({ node, recorder: new Recorder(), samples: [] }),
  );
  using load = new MixedLoad(rate);
  await load.connect(subjects.map(({ node, recorder }) => ({ port: node.port, recorder })));
  for (let interval = 1; interval <= intervals; interval++) {
    await load.sendUntil(interval * intervalSeconds * 1000);
    if (interval === intervals) await load.drain();
    const ended = servers.processes.filter((node) => !node.isRunning);
    for (const { id, lines } of ended) report(`${id} has ended:\n${lines.slice(-LAST_LINES).join("\n")}`);
    if (ended.length > 0) return false;
    for (const subject of subjects) takeSample(subject, (interval * intervalSeconds) / 60);
  }
  report("\nmedians of the second quarter and of the last quarter:");
  return subjects.map(judge).every(Boolean);
}

function takeSample({ node, recorder, samples }: Subject, minute: number): void {
  const { p99, errors } = recorder.look(performance.now());
  const sample: Sample = {
    residentMib: residentMibOf(node),
    diskMib: directoryBytes(node.dataDirectory) / MIB,
    openFiles: openFilesOf(node),
    p99Ms: p99,
  };
  samples.push(sample);
  reportJson({ minute, node: node.id, ...sample, errors });
}

/** Prints the verdict on a node. Returns whether all its figures levelled off and no request failed. */
function judge({ node, recorder, samples }: Subject): boolean {
  const trends = trendsOf(samples);
  for (const { figure, before, after, limit, isLevel } of trends) {
    const verdict = isLevel ? "levelled off" : "DID NOT LEVEL OFF";
    report(
      `${node.id} ${figure}: ${formatNumber(before)} to ${formatNumber(after)}, limit ${formatNumber(limit)}: ${verdict}`,
    );
  }
  recorder.end(performance.now());
  const { succeeded, errors, errorKinds } = recorder.summary();
  report(`${node.id} requests: ${succeeded} succeeded, ${errors} failed`);
  for (const [kind, { count, example }] of errorKinds) report(`  ${kind}: ${count}, first: ${example}`);
  return errors === 0 && trends.every(({ isLevel }) => isLevel);
}
