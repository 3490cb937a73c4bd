/**
 * The runner executes Redis commands on the leader of a group. The shard passes it a `call` (a write) or a
 * `query` (a read) together with a transaction, and treats the commands and the result as opaque bytes.
 *
 * A request holds a pipeline of steps. A step is a command, a script or a MULTI block. It is atomic and has
 * one reply. For example, the call `[INCR a], [HSET a f v], [INCR a]` has the replies `:1`, `-WRONGTYPE ...`
 * and `:2`, and its writes become one log record. For each step:
 *
 * 1. `enterStep` checks that the group holds the keys.
 * 2. `Execution` checks arguments and permissions, and calls the command's function in `../commands`, within
 *    the limits of work.
 * 3. If the step exceeds a limit, the runner rolls it back and replies with an error. The other steps keep
 *    their writes.
 * 4. If the step meets a lock, a key of another group or data that is not in memory, the runner rolls it back
 *    and ends the pipeline before it. If it is the first step, the request fails with that obstacle: the
 *    shard then waits for the lock or the disk, or the client's node sends the step to the coordinator.
 *
 * The runner may end a pipeline after any step, and the client's node then sends the rest again. The runner
 * never waits: a blocking command is registered with `Waiters`, a long read is kept in `PausedReads`, and
 * both continue with a new request.
 */

import { ByteWriter } from "../../../protocol/cbor.ts";
import {
  type Blocked,
  encodeResult,
  isMultiBlock,
  type Part,
  type Pipeline,
  type ScriptKeys,
  type Step,
  type Ticket,
} from "../../../protocol/client/call-codec.ts";
import { pipelineOf } from "../../../protocol/client/local-pipeline.ts";
import { decodeStep } from "../../../protocol/client/single-step-codec.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { Call, ErrorResponse, Query } from "../../../protocol/messages.ts";
import { RespWriter } from "../../../protocol/resp/resp.ts";
import type { CommandRunner, DeclaredKey, Trial } from "../../data/command-runner.ts";
import { TransactionAborted } from "../../data/errors.ts";
import type { ShardScope, Transaction } from "../../data/transaction.ts";
import type { Work, WorkMeter } from "../../data/work-meter.ts";
import { bytesOfName, fromUtf8 } from "../../lib/bytes.ts";
import type { Random } from "../../lib/prng.ts";
import { ignoresValues } from "../command.ts";
import { errorText } from "../errors.ts";
import { findKeys } from "../key-specs.ts";
import { LuaHost } from "../lua/lua-host.ts";
import type { Script } from "../lua/script.ts";
import { ScriptCache } from "../lua/script-cache.ts";
import { withDeferredReports, withoutReports } from "./deferred-reports.ts";
import { commandOf, type RunnerDependencies } from "./dependencies.ts";
import { Execution } from "./execution.ts";
import { type PausedRead, PausedReads } from "./paused-reads.ts";
import { prefetchElements } from "./prefetch-elements.ts";
import { ScriptKeyLog } from "./script-keys.ts";
import { type Outcome, runSingleStep } from "./single-step.ts";
import { enterStep, keysOfStep } from "./step-scope.ts";
import { Waiters } from "./waiters.ts";

/** A pipeline ends after this time, so that other clients get their turn. */
const PIPELINE_MS_MAX = 5;
/**
 * The limit is higher at the coordinator. There the rest of a pipeline would have to wait for the next batch,
 * which takes several commits in several groups.
 */
const COORDINATED_PIPELINE_MS_MAX = 50;
/** The log stores the replies of a call. A read with a longer reply is left for a request of its own. */
const LOGGED_READ_BYTES_MAX = 16 * 1024;
/** A pipeline ends when its replies reach this size. */
const PIPELINE_REPLY_BYTES = 256 * 1024;
/**
 * A MULTI block continues after a miss, so that the pages of its commands are fetched together, up to this
 * many.
 */
const MULTI_MISSES_MAX = 128;
const MUST_DIVIDE = errorResponse(
  "CROSS_SHARD",
  "the keys of the first command belong to several groups; nothing was done",
);

export class RedisRunner implements CommandRunner {
  readonly waiters: Waiters;
  readonly #paused: PausedReads;
  readonly #node: RunnerDependencies;
  /**
   * What the current step will report to statistics, MONITOR and the like. If a step may meet an obstacle and
   * run again, its reports are held back here, so that it counts only once.
   */
  readonly #reports: (() => void)[] = [];
  /**
   * The random numbers of the current request. The coordinator supplies its own, so that a repeated run gets
   * the same ones.
   */
  #random: Random;
  #lua: LuaHost | undefined;
  /**
   * The leader's cache of scripts, which the client's node has already validated. Only that node's cache
   * decides whether a client gets NOSCRIPT, so SCRIPT FLUSH need not clear this one.
   */
  readonly #scripts = new ScriptCache(() => undefined);
  readonly #reply = new ByteWriter(undefined, (bytes) => this.#checkReply(bytes));
  readonly #writer = new RespWriter(this.#reply);
  readonly #result = new ByteWriter();

  constructor(node: RunnerDependencies) {
    this.#node = node;
    this.#random = node.random;
    this.waiters = new Waiters(node);
    this.#paused = new PausedReads(node.clock, node.random, node.pausedBytesMax);
  }

  run(
    request: Call | Query,
    transaction: Transaction,
    work: WorkMeter,
    trial?: Trial,
  ): Uint8Array | ErrorResponse {
    const result = this.#result;
    result.reset();
    let error: ErrorResponse | undefined;
    if (request.isPipeline) {
      const outcome = this.#execute(request, pipelineOf(request), transaction, work, trial);
      if ("error" in outcome) error = outcome;
      else encodeResult(result, outcome);
    } else {
      error = runSingleStep(request, this.#node, result, (pipeline) =>
        this.#execute(request, pipeline, transaction, work, trial),
      );
    }
    const lua = this.#lua;
    if (lua?.hasTentativeCalls && trial?.isInDoubt()) trial.undoLater(() => lua.endTentativeCalls(true));
    else lua?.endTentativeCalls(trial === undefined);
    this.#reply.reset();
    this.#reports.length = 0;
    return error ?? result.view();
  }

  declaredKeys(request: Call | Query, work: Work): readonly DeclaredKey[] {
    const declared: DeclaredKey[] = [];
    for (const step of stepsOf(request)) {
      for (const args of isMultiBlock(step) ? step.commands : [step]) {
        work.charge();
        const command = commandOf(this.#node, args);
        for (const spec of command?.row.keys ?? []) {
          const isBlind = ignoresValues(command!, spec, args);
          for (const key of findKeys(spec, args)) declared.push({ key, isBlind });
        }
      }
      for (const { key, token } of isMultiBlock(step) ? step.watched : [])
        declared.push({ key, token: fromUtf8(token), isBlind: true });
    }
    return declared;
  }

  beginsByAdding(request: Call): boolean {
    return this.#mayAddData(stepsOf(request)[0]!);
  }

  #mayAddData(step: Step): boolean {
    return (isMultiBlock(step) ? step.commands : [step]).some((args) => {
      const command = commandOf(this.#node, args);
      return command?.mayAddData || command?.isScript;
    });
  }

  /** Executes the steps of a pipeline. The last reply is borrowed from `#reply`. */
  #execute(
    request: Call | Query,
    pipeline: Pipeline,
    transaction: Transaction,
    work: WorkMeter,
    trial: Trial | undefined,
  ): Outcome | ErrorResponse {
    this.#random = trial?.random ?? this.#node.random;
    this.#lua ??= new LuaHost(
      work,
      {
        below: (bound) => this.#random.below(bound),
        float: () => this.#random.float(),
      },
      this.#node.scriptLimits,
    );
    const scripts = this.#findScripts(pipeline);
    if (scripts === undefined) return { replies: [], messages: [] };
    this.#writer.protocolVersion = request.protocolVersion;
    const { ticket, cursor, steps } = pipeline;
    const { scope } = transaction;
    const input = { request, pipeline, transaction, work, scripts };
    const execution = new Execution(this.#nodeFor(pipeline, scope, trial), this.#lua, this.#writer, input);
    if (ticket !== undefined && trial === undefined)
      this.waiters.returned(execution.user, ticket, transaction);
    const resumed =
      cursor && trial === undefined ? this.#paused.take(cursor, execution.user, transaction) : undefined;
    execution.paused = resumed?.resumable;
    const partBytes =
      cursor === undefined || request.kind === "call" || trial !== undefined || !this.#paused.makeRoom()
        ? undefined
        : this.#node.partBytes;
    const { clock } = this.#node;
    const msMax = trial === undefined ? PIPELINE_MS_MAX : COORDINATED_PIPELINE_MS_MAX;
    const endMs = steps.length > 1 ? clock.nowMs() + msMax : 0;
    const replies: Uint8Array[] = [];
    const scriptKeys: ScriptKeys[] | undefined = pipeline.wantsScriptKeys ? [] : undefined;
    let replyBytes = 0;
    let heldBytes = resumed?.heldBytes ?? 0;
    let abort: ErrorResponse | undefined;
    const { errors } = this.#writer;
    for (const step of steps) {
      if (replies.length > 0 && transaction.lacksRoom && this.#mayAddData(step)) break;
      this.#reply.reset();
      this.#reports.length = 0;
      execution.savepoint();
      execution.scriptKeys = scriptKeys && new ScriptKeyLog();
      try {
        if (!enterStep(scope, step, replies.length === 0, this.#node)) {
          if (replies.length > 0) break;
          resumed?.snapshot.release();
          return MUST_DIVIDE;
        }
        const mayLeave = replies.length > 0 && request.kind === "call";
        execution.discardRisk = trial !== undefined ? "high" : scope.mayMeetObstacle ? "low" : undefined;
        const heldBefore = heldBytes;
        heldBytes = work.measure(() => {
          work.hold(heldBefore);
          scope.allowMisses(true);
          try {
            this.#runStep(step, execution, transaction, mayLeave ? LOGGED_READ_BYTES_MAX : partBytes);
            if (scope.misses > 0)
              prefetchElements(
                step,
                this.#node,
                () => new Execution(withoutReports(this.#node), this.#lua!, this.#writer, input),
                scope,
              );
          } finally {
            scope.allowMisses(false);
          }
          return execution.paused === undefined ? 0 : work.heldBytes;
        });
        if (heldBytes > heldBefore && !mayLeave) this.#paused.admit(heldBytes);
        const isLongRead = execution.paused !== undefined || this.#reply.length > LOGGED_READ_BYTES_MAX;
        if (mayLeave && execution.isRead && isLongRead) break;
        transaction.reserve(this.#reply.length + (execution.scriptKeys?.bytes ?? 0));
      } catch (error) {
        abort = this.#node.failureResponse(error);
        execution.paused = undefined;
        execution.endStep();
        execution.rollBack();
        // The sender may have chosen the coordinator only to keep the order of its commands. The step's own
        // group has higher limits.
        if (
          abort.error === "TOO_LARGE" &&
          trial !== undefined &&
          this.#node.features.isActive("stepRefusals")
        ) {
          if (replies.length > 0) break;
          return abort;
        }
        execution.scriptKeys &&= new ScriptKeyLog();
        this.#reply.reset();
        this.#writer.error(errorText(abort));
      }
      const obstacle = scope.takeObstacle();
      if (obstacle !== undefined) {
        execution.rollBack();
        if (replies.length > 0) break;
        resumed?.snapshot.release();
        return obstacle;
      }
      // The calls of a step that has ended the pipeline above are undone in `run`.
      if (trial === undefined) this.#lua.endTentativeCalls(false);
      for (const report of this.#reports)
        if (trial === undefined) report();
        else trial.reports.push(report);
      trial?.stepEnded(!isMultiBlock(step) && commandOf(this.#node, step)?.isDivisible === true);
      const isLast = replies.length === steps.length - 1;
      replies.push(isLast ? this.#reply.view() : this.#reply.copy(replies.at(-1)));
      scriptKeys?.push(execution.scriptKeys!.keys);
      if (isLast) break;
      replyBytes += this.#reply.length + (execution.scriptKeys?.bytes ?? 0);
      if (replyBytes >= PIPELINE_REPLY_BYTES || transaction.isFull || clock.nowMs() >= endMs) break;
    }
    const blocked = ticket && this.#block(execution, ticket, transaction, steps, trial);
    const hasFailed = this.#writer.errors > errors;
    const part =
      request.kind === "query"
        ? this.#pause(execution, transaction, resumed, heldBytes, hasFailed)
        : undefined;
    // A step at the coordinator names no log record, because the records of the participants also hold the
    // writes of other clients.
    const record = scriptKeys && trial === undefined ? transaction.record : undefined;
    return { replies, messages: execution.messages, blocked, part, scriptKeys, record, abort };
  }

  /**
   * The dependencies for the steps, with deferred reports if a step may run again. A single command in a
   * group needs no deferral, because it meets its obstacles before it reports anything, unless it reads
   * several keys from the disk. That keeps the most frequent request cheap.
   */
  #nodeFor({ steps, isRepeat }: Pipeline, scope: ShardScope, trial: Trial | undefined): RunnerDependencies {
    const node = isRepeat ? withoutReports(this.#node) : this.#node;
    if (trial !== undefined) {
      const { clock } = this.#node;
      const replayed = { nowMs: () => clock.nowMs(), timer: clock.timer.bind(clock), wallMs: trial.wallMs };
      return { ...withDeferredReports(node, this.#reports, trial.random), clock: replayed };
    }
    if (!scope.mayMeetObstacle && !scope.mayMiss) return node;
    const mayRepeat = steps.some((step) => {
      if (isMultiBlock(step)) return true;
      const command = commandOf(this.#node, step);
      return command?.isScript || (command?.isRead && command.hasSeveralKeys && step.length > 2);
    });
    if (!mayRepeat) return node;
    // A very long step waits for the disk instead of holding its reports in memory.
    const isFinal = (): boolean => {
      if (scope.misses > 0) this.#reports.length = 0;
      if (scope.mayMeetObstacle || scope.misses > 0) return false;
      scope.allowMisses(false);
      return true;
    };
    return withDeferredReports(node, this.#reports, this.#random, isFinal);
  }

  #block(
    { wait, user }: Execution,
    sent: Ticket,
    { keyspace, nowMs }: Transaction,
    steps: readonly Step[],
    trial: Trial | undefined,
  ): Blocked | undefined {
    const ticket = wait === undefined ? sent : { ...sent, order: this.waiters.orderOf(sent, nowMs) };
    const timeoutMs = Math.min(wait?.timeoutMs ?? 0, Number.MAX_SAFE_INTEGER);
    if (trial !== undefined && (wait !== undefined || sent.order !== 0)) {
      const queue = wait?.consumer && bytesOfName(wait.consumer.queue);
      for (const key of wait?.keys ?? keysOfStep(steps[0]!, this.#node))
        trial.waits.push({
          keyspace,
          key: new Uint8Array(key),
          user,
          ticket,
          wait: wait && { timeoutMs, queue },
        });
    } else if (wait !== undefined) this.waiters.add(user, ticket, keyspace, wait);
    return wait && { order: ticket.order, timeoutMs, args: wait.args ?? [] };
  }

  /**
   * Stores a read that has paused, and returns which part of its reply this is. `undefined`: the reply is not
   * in parts, or it is an error, which replaces the earlier parts.
   */
  #pause(
    { paused, user }: Execution,
    transaction: Transaction,
    resumed: PausedRead | undefined,
    heldBytes: number,
    hasFailed: boolean,
  ): Part | undefined {
    if (paused !== undefined && !hasFailed) {
      const cursor = this.#paused.add({
        resumable: paused,
        user,
        heldBytes,
        snapshot: resumed?.snapshot ?? transaction.snapshot(),
      });
      return { isFirst: resumed === undefined, cursor };
    }
    resumed?.snapshot.release();
    return resumed === undefined || hasFailed ? undefined : { isFirst: false, cursor: 0 };
  }

  #runStep(step: Step, execution: Execution, transaction: Transaction, pauseBytes: number | undefined): void {
    if (!isMultiBlock(step)) execution.run(step, undefined, pauseBytes);
    else if (step.watched.every(({ key, token }) => transaction.isUnchanged(key, fromUtf8(token)))) {
      this.#writer.arrayHeader(step.commands.length);
      for (const args of step.commands) {
        execution.run(args, "multi");
        if (transaction.scope.misses >= MULTI_MISSES_MAX) break;
      }
    } else this.#writer.nullArray();
    const failure = execution.endStep();
    if (failure !== undefined) throw new TransactionAborted("BAD_REQUEST", failure);
    this.#checkReply(this.#reply.length);
  }

  #checkReply(bytes: number): void {
    const { replyBytesMax } = this.#node;
    if (bytes <= replyBytesMax) return;
    throw new TransactionAborted(
      "TOO_LARGE",
      `the replies are larger than ${replyBytesMax} bytes; nothing was changed`,
    );
  }

  /** `undefined`: the text of a script is missing. */
  #findScripts(pipeline: Pipeline): Script[] | undefined {
    const scripts: Script[] = [];
    for (const { sha, text } of pipeline.scripts) {
      const script = this.#scripts.find(sha) ?? (text && this.#scripts.add(text));
      if (typeof script !== "object") return undefined;
      scripts.push(script);
    }
    return scripts;
  }
}

function stepsOf(request: Call | Query): readonly Step[] {
  return request.isPipeline ? pipelineOf(request).steps : [decodeStep(request)];
}
