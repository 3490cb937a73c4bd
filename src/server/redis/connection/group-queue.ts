import { isMultiBlock } from "../../../../protocol/client/call-codec.ts";
import { BATCH_WEIGHT_MAX, weightOf } from "../../../../protocol/client/coordinated.ts";
import type { Script } from "../../../redis/lua/script.ts";
import { type GroupMap, SEVERAL_GROUPS } from "../cluster/group-map.ts";
import type { PendingCommand } from "./pending-command.ts";
import { PIPELINE_BYTES_MAX } from "./plan.ts";
import { isBefore } from "./reply-position.ts";

const PIPELINE_STEPS_MAX = 1024;
/**
 * If the leader ends a pipeline early, after n steps, the next pipeline has at most n times this many steps.
 */
const PIPELINE_GROWTH = 8;

/**
 * One connection's writes to one Raft group or to the coordinator, and the reads that depend on them. Only
 * one pipeline is in flight. So neither a failover nor a leader that ends a pipeline early can reorder the
 * commands, and those that arrive meanwhile form the next pipeline.
 */
export class GroupQueue {
  #waiting: PendingCommand[];
  #inFlight = 0;
  #stepsMax = PIPELINE_STEPS_MAX;

  constructor(first: PendingCommand) {
    this.#waiting = [first];
  }

  get isEmpty(): boolean {
    return this.#inFlight + this.#waiting.length === 0;
  }

  get isReady(): boolean {
    return this.#inFlight === 0 && this.#waiting.length > 0;
  }

  add(pending: PendingCommand): void {
    this.#waiting.push(pending);
  }

  /**
   * Takes the next pipeline. If the first waiting command is a read, the pipeline ends before the first
   * write, so that the reads need not enter the log.
   */
  take(): readonly PendingCommand[] {
    const waiting = this.#waiting;
    this.#inFlight = waiting.length === 1 ? 1 : this.#pipelineLength(waiting);
    if (this.#inFlight < waiting.length) return waiting.splice(0, this.#inFlight);
    this.#waiting = [];
    return waiting;
  }

  /**
   * Like `take`, for a queue whose group has split. Takes only the commands in the new group of the first
   * one, because the leader would end the pipeline at any other. No command overtakes a script or MULTI
   * block, which may use any key of the former group.
   */
  takeAfterSplit(groups: GroupMap): readonly PendingCommand[] {
    const first = this.#waiting[0]!;
    const groupOf = (pending: PendingCommand): number =>
      pending.homeKey === undefined ? pending.groupIn(groups) : SEVERAL_GROUPS;
    const group = groupOf(first);
    // A pipeline of reads must not skip commands: a long reply cannot finish until all earlier commands have
    // replied, and the skipped ones would wait for it.
    if (!first.writes || group === SEVERAL_GROUPS) return this.take();
    const pipeline: PendingCommand[] = [];
    for (const pending of this.#waiting) {
      const next = groupOf(pending);
      if (next === SEVERAL_GROUPS) break;
      if (next === group) pipeline.push(pending);
    }
    pipeline.length = this.#pipelineLength(pipeline);
    const taken = new Set(pipeline);
    this.#waiting = this.#waiting.filter((pending) => !taken.has(pending));
    this.#inFlight = pipeline.length;
    return pipeline;
  }

  /** Called when a command of the pipeline in flight has replied. */
  replied(): void {
    this.#inFlight--;
    if (this.#stepsMax < PIPELINE_STEPS_MAX) this.#stepsMax++;
  }

  /**
   * Puts back the commands of the pipeline in flight that the leader has not executed. Call it before the
   * executed commands reply.
   */
  putBack(rest: readonly PendingCommand[]): void {
    this.#inFlight -= rest.length;
    this.#stepsMax = Math.min(PIPELINE_STEPS_MAX, PIPELINE_GROWTH * this.#inFlight);
    this.#waiting = [...rest, ...this.#waiting].sort((a, b) => (isBefore(a.position, b.position) ? -1 : 1));
  }

  #pipelineLength(commands: readonly PendingCommand[]): number {
    const isRead = !commands[0]!.writes;
    const named: Script[] = [];
    let bytes = 0;
    let keys = 0;
    let length = 0;
    for (const pending of commands) {
      bytes += pending.bytes;
      if (pending.route === "coordinated") {
        keys += isMultiBlock(pending.step) ? pending.step.commands.length : (pending.keys?.length ?? 1);
        if (weightOf(bytes, keys) > BATCH_WEIGHT_MAX) break;
      }
      // Count the text of each script once, because the pipeline is sent again with the texts if the leader
      // lacks one.
      for (const script of pending.scripts) {
        if (named.includes(script)) continue;
        named.push(script);
        bytes += script.text.length;
      }
      if (bytes > PIPELINE_BYTES_MAX || length >= this.#stepsMax || (isRead && pending.writes)) break;
      length++;
    }
    return Math.max(1, length);
  }
}
