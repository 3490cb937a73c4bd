/**
 * Waits until the nodes have applied a change of the cluster's metadata. The system group confirms a change
 * before its followers apply it, so a client could otherwise create a user through one node, and fail to log
 * in through the next.
 */
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { RunningTime } from "../../../lib/running-time.ts";
import { Rounds } from "./rounds.ts";
import type { SharingDependencies } from "./sharing.ts";

const POLL_MS = 10;
const NOTHING = new Uint8Array(0);

export class MetadataWait {
  readonly #deps: SharingDependencies;
  readonly #rounds: Rounds;

  constructor(deps: SharingDependencies) {
    this.#deps = deps;
    this.#rounds = new Rounds(deps);
  }

  /**
   * Calls `done` when all nodes that answer have the same metadata. No poll starts after `waitMs`. A poll
   * counts as at most half of that, so that a node has time to apply the change after its pause.
   */
  untilApplied(done: () => void): void {
    const { clock, cluster, isActive, waitMs } = this.#deps;
    const time = new RunningTime(clock.nowMs(), waitMs / 2);
    if (isActive())
      clock.endOfTurn(() => this.#poll([cluster.self, ...this.#rounds.liveNodes()], time, done));
    else done();
  }

  /** Tells a polling node the version of this node's metadata. The cached topology could be too old. */
  answer(sink: ReplySink, requestId: number): void {
    const reply: ReplySink["reply"] = (_requestId, response) =>
      sink.reply(
        requestId,
        response.kind === "topology"
          ? { kind: "integer", value: BigInt(response.topology.version) }
          : response,
      );
    this.#deps.handler.execute(
      { kind: "topology", known: undefined, subscribe: false },
      { reply },
      0,
      "redirect",
    );
  }

  #poll(nodes: readonly NodeId[], time: RunningTime, done: () => void): void {
    const { clock, waitMs } = this.#deps;
    const versions = new Set<bigint>();
    const collect = (response: ClientResponse): boolean => {
      if (response.kind === "integer") versions.add(response.value);
      return false;
    };
    this.#rounds.run(nodes, { subject: "metadataVersion", name: NOTHING, content: NOTHING }, collect, () => {
      time.tick(clock.nowMs());
      if (versions.size <= 1 || time.at(clock.nowMs()) >= waitMs) done();
      else clock.timer(POLL_MS, () => this.#poll(nodes, time, done));
    });
  }
}
