import { WORK, WORK_NAMES } from "../../time/kinds.ts";
import { by, counter, gauge, histogram, type Metric, seconds } from "./metric.ts";

export const LOAD_METRICS: readonly Metric[] = [
  counter(
    "flotilla_work_seconds_total",
    "Time that the main thread has spent on each kind of work. The sum of the rates is how busy the node " +
      "is, from 0 to 1.",
    by(["work"], ({ components }) =>
      Object.entries(components.eventLoop.workMs()).map(([work, ms]) => [{ work }, seconds(ms)]),
    ),
  ),
  counter(
    "flotilla_saturated_seconds_total",
    "Time in which the node had more work from clients than it could do at once, so that some had to wait.",
    ({ services }) => seconds(services.time.saturatedMs),
  ),
  gauge(
    "flotilla_work_waiting",
    "Tasks that wait for the main thread, such as connections with further requests.",
    by(["work"], ({ services }) => WORK_NAMES.map((work) => [{ work }, services.time.waiting(WORK[work])])),
  ),
  histogram(
    "flotilla_work_wait_duration_seconds",
    "How long requests and published messages waited for this node's main thread or for a busy leader. " +
      "Those that did not wait are not counted.",
    ({ services }) => services.time.waits,
  ),
  gauge(
    "flotilla_backlog_batches",
    "Batches of Redis commands that wait on this node for a busy leader. Each is from one connection.",
    ({ status }) => status.eventLoop.backlog,
  ),
  gauge(
    "flotilla_backlog_age_seconds",
    "How long the oldest batch in the backlog has waited, or 0 if there is none.",
    ({ status }) => seconds(status.eventLoop.backlogAgeMs),
  ),
  counter(
    "flotilla_cancellations_total",
    "Times that the node cancelled the waiting requests of a client, because that client had given up.",
    ({ services }) => services.server.cancellations,
  ),
  counter(
    "flotilla_undone_steps_total",
    "Redis commands, transactions and scripts that this node undid because they reached a limit on time, " +
      "size or memory.",
    ({ services }) => services.server.commandRunner.failingSteps.total,
  ),
  gauge(
    "flotilla_failing_step_failures",
    "The failures of each step that keeps reaching a limit. A step disappears 10 minutes after its last one.",
    by(["step"], ({ status }) =>
      (status.failingSteps ?? []).map(({ name, failures }) => [{ step: name }, failures]),
    ),
  ),
  counter(
    "flotilla_compiled_script_runs_total",
    "Runs of Lua scripts that finished as compiled JavaScript on this node.",
    ({ services }) => services.server.commandRunner.compilations.runs,
  ),
  counter(
    "flotilla_compiled_script_bailouts_total",
    "Runs of compiled scripts that this node undid and interpreted instead. The reason is error for a Lua " +
      "error, unsupported for a construct without a translation, or budget for too much work.",
    by(["reason"], ({ services }) =>
      Object.entries(services.server.commandRunner.compilations.bailOuts).map(([reason, count]) => [
        { reason },
        count,
      ]),
    ),
  ),
  counter(
    "flotilla_missed_messages_total",
    "Messages, published by this node's clients, that another node may have missed because it was " +
      "unreachable.",
    by(["peer"], ({ services: { server }, peers }) => {
      const missed = server.missedMessages;
      return peers.map((peer) => [{ peer }, missed.get(peer) ?? 0]);
    }),
  ),
];
