/** The real runner and executor of one group, with a clock that the test moves and a log that it can read. */
import { decodeResult, type Step } from "../../../protocol/client/call-codec.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { Call } from "../../../protocol/messages.ts";
import { FIXED_LIMITS } from "../../../protocol/step-limits.ts";
import { bytesOfName, nameOfBytes } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { failureResponse } from "../../../src/net/request-failure.ts";
import { SCRIPT_LIMITS, type ScriptCompilation } from "../../../src/redis/lua/script-limits.ts";
import type { RunnerDependencies } from "../../../src/redis/runner/dependencies.ts";
import { RedisRunner } from "../../../src/redis/runner/runner.ts";
import type { WriteTransaction } from "../../../src/replica/write/write-transaction.ts";
import { Permissions } from "../../../src/security/permissions.ts";
import { newUser, type User, withRule } from "../../../src/security/user.ts";
import { findCommand, NAMED_COMMANDS } from "../../../src/server/redis/commands/command-table.ts";
import { memoryAccount } from "../memory-account.ts";
import { laggingLeader } from "../replica/lagging-leader.ts";
import { MemoryLog } from "../server/memory-log.ts";
import { workMeter } from "../work-meters.ts";

/** A command, with one byte for each character, or the commands of a MULTI block. */
export type TextStep = readonly string[] | { readonly multi: readonly (readonly string[])[] };

export interface LeaderOptions {
  readonly pageCacheBytes?: number;
  /** The clock of the work meter. By default it stands still. */
  readonly clock?: { nowMs(): number };
  /** How long each command of a script seems to take. */
  readonly commandMs?: number;
  readonly isMonitored?: boolean;
  /** Whether a client subscribes to `keymiss`. */
  readonly wantsMisses?: boolean;
  /** The ACL rules of the caller. */
  readonly rules?: string;
}

export function scriptLeader(compilation: ScriptCompilation, options: LeaderOptions = {}) {
  const { pageCacheBytes, isMonitored = false, wantsMisses = false, rules } = options;
  const work = workMeter(options.clock);
  const leader = laggingLeader(work, pageCacheBytes);
  const reports: string[] = [];
  const report = (...words: unknown[]): void => void reports.push(words.join(" "));
  const user = rules?.split(" ").reduce((before, rule) => withRule(before, rule) as User, newUser("u"));
  const permissions = user && new Permissions(user, NAMED_COMMANDS);
  let readings = 0;
  const nowMs = (): number => readings++ * (options.commandMs ?? 0);
  const clock = { nowMs, wallMs: () => leader.clock.nowMs, timer: () => ({}) };
  const log = new MemoryLog();
  const runner = new RedisRunner({
    clock,
    idleClock: clock,
    time: { shareMs: Number.POSITIVE_INFINITY },
    log,
    random: seededRandom(1),
    stepLimits: () => FIXED_LIMITS,
    scriptLimits: { ...SCRIPT_LIMITS, compilation },
    replyBytesMax: () => 2 ** 26,
    memory: memoryAccount(),
    partBytes: 2 ** 20,
    access: {
      isOpen: user === undefined,
      permissionsOf: () => permissions,
      note: ({ reason, object }: { reason: string; object: string }) => report("denied", reason, object),
    },
    statistics: {
      count: report,
      countError: report,
      lookedUp: (exists: boolean) => report("lookup", exists),
    },
    keyEvents: { wantsMisses, happened: (_: unknown, key: Uint8Array) => report("miss", key) },
    findCommand,
    monitor: (_: unknown, args: Uint8Array[]) => report("monitor", ...args.map(nameOfBytes)),
    isMonitored: () => isMonitored,
    receiversOf: () => 0,
    isIndexed: () => false,
    failureResponse: (error: unknown) => failureResponse(error, log),
  } as unknown as RunnerDependencies);

  let mutations: readonly Mutation[] = [];

  /** Runs a pipeline in one log entry. Returns all that a client, a replica or an operator could notice. */
  const call = (texts: readonly TextStep[], { wantsScriptKeys = false } = {}) => {
    const pipeline = { database: "0", scripts: [], steps: texts.map(stepOf), bytes: 0, wantsScriptKeys };
    const request = { kind: "call", protocolVersion: 2, pipeline, caller: { user: "u" } };
    let editedBytes = 0;
    const response = leader.run((transaction) => {
      const result = runner.run(request as unknown as Call, transaction, work);
      mutations = (transaction as WriteTransaction).writes.mutations();
      editedBytes = (transaction as WriteTransaction).writes.sizes.addedBytes;
      return result;
    });
    if (response?.kind !== "value" || log.lines.length > 0)
      throw new Error(`the call has failed: ${JSON.stringify(response)} ${log.lines}`);
    const { replies, ...rest } = decodeResult(response.value!);
    return {
      replies: replies.map(nameOfBytes),
      mutations: mutations.map(textOf),
      editedBytes,
      reports: reports.splice(0),
      rest: textOf(rest),
    };
  };
  return { ...leader, call, counts: runner.compilations, lastMutations: () => mutations };
}

export function evalOf(script: string, keys: readonly string[] = [], argv: readonly string[] = []): string[] {
  return ["EVAL", script, `${keys.length}`, ...keys, ...argv];
}

function stepOf(step: TextStep): Step {
  return "multi" in step
    ? { watched: [], commands: step.multi.map((args) => args.map(bytesOfName)) }
    : step.map(bytesOfName);
}

function textOf(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, name, converted) {
    const field = this[name];
    return field instanceof Uint8Array ? nameOfBytes(field) : converted;
  });
}
