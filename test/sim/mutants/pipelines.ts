/** Bugs in the order of a Redis connection's commands and messages. */
import { type Mutant, mutant } from "./mutant.ts";

const SCHEDULER = "src/server/redis/connection/scheduler.ts";
const BATCHES = "src/server/redis/connection/batches.ts";
const DISPATCHER = "src/server/redis/connection/dispatcher.ts";
const POPS = "src/server/redis/connection/pipelined-pops.ts";
const RUNNER = "src/redis/runner/runner.ts";

const ENQUEUE = 'if (timing === "queued")';
const EXCLUDE = "isExclusive ||= isSpanning || pending.mayLeaveGroup;";

export const PIPELINE_MUTANTS: readonly Mutant[] = [
  mutant("read-skips-the-queue", DISPATCHER, ENQUEUE, 'if (timing === "queued" && command.name !== "get")'),
  {
    name: "second-batch-leaves-before-the-first-replies",
    file: SCHEDULER,
    edits: [
      { find: ' && (this.#inFlight === 0 || this.#order !== "connection")', replace: "" },
      {
        find: "batchesByGroup(queue, rules)",
        replace: 'batchesByGroup(queue.filter(({ stage }) => stage !== "sent"), rules)',
      },
    ],
  },
  mutant(
    "rest-of-a-batch-loses-its-place",
    SCHEDULER,
    "for (const pending of rest) {",
    "for (const pending of rest) {\nthis.#queue.push(...this.#queue.splice(this.#queue.indexOf(pending), 1));",
  ),
  mutant(
    "query-continues-after-a-paused-step",
    RUNNER,
    "commands.length - 1 || execution.paused !== undefined;",
    "commands.length - 1;",
  ),
  mutant(
    "lanes-change-with-batches-in-flight",
    SCHEDULER,
    "if (this.#inFlight === 0) this.#chooseLanes(groups);",
    "if (this.#inFlight === 0) this.#chooseLanes(groups);\nthis.#groups = groups;",
  ),
  mutant(
    "lane-passes-a-command-across-groups",
    BATCHES,
    EXCLUDE,
    'isExclusive ||= (isSpanning && pending.plan !== "coordinated") || pending.mayLeaveGroup;',
  ),
  mutant(
    "read-overtakes-a-double-read",
    BATCHES,
    EXCLUDE,
    'isExclusive ||= (isSpanning && pending.plan !== "doubleRead") || pending.mayLeaveGroup;',
  ),
  mutant("write-overtakes-an-undeclared-key", BATCHES, EXCLUDE, "isExclusive ||= isSpanning;"),
  mutant("group-keeps-only-the-order-per-key", SCHEDULER, "if (!sendsPipelines(client))", "if (true)"),
  mutant("pipeline-order-is-ignored", SCHEDULER, 'server.pipelineOrder === "connection"', "false"),
  mutant("publish-skips-the-queue", DISPATCHER, ENQUEUE, 'if (timing === "queued" && !pending.isPublish)'),
  mutant(
    "publish-follows-a-failed-write",
    SCHEDULER,
    "!pending.writes && !pending.mayPublish",
    "!pending.writes",
  ),
  mutant(
    "message-of-a-script-overtakes-publish",
    DISPATCHER,
    "if (pending === this.#barrier) this.publish(pending);",
    "for (const step of pipeline) {\nthis.publish(step);\nstep.messages = undefined;\n}",
  ),
  mutant("pipeline-continues-behind-a-blocked-pop", RUNNER, "if (execution.wait !== undefined) break;", ""),
  mutant(
    "later-pop-blocks-within-its-batch",
    RUNNER,
    "if (execution.wait !== undefined && !isFirst) return SEND_AGAIN;",
    "",
  ),
  mutant("lane-passes-a-blocked-pop", POPS, "pop.mayLeaveGroup = true;", ""),
  mutant(
    "pops-of-a-batch-share-a-receipt",
    "protocol/client/call-codec.ts",
    "receipt === undefined || step === 0 ?",
    "true ?",
  ),
];
