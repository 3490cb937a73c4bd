import type { LogIndex, ShardId } from "../../../protocol/ids.ts";
import type { GroupMessage, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../lib/assert.ts";
import type { Output, RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../applied-state.ts";
import { shardsInMeta } from "../group-meta.ts";
import type { ReplicaDependencies } from "../replica-dependencies.ts";
import type { SnapshotExchange } from "./snapshot-exchange.ts";
import type { WholeSnapshot } from "./snapshot-receiver.ts";

type Dependencies = Pick<
  ReplicaDependencies,
  "self" | "group" | "logStore" | "space" | "flushEngine" | "log" | "fail" | "send"
>;

/**
 * Installs a received snapshot in place of the replica's data and log (InstallSnapshot, Raft §7).
 *
 * The snapshot replaces the state in memory at once, but a crash would bring the old state back until the
 * engine has flushed it. Until then the replica sends nothing that reveals the new state. It only answers
 * heartbeats, so that it still counts toward the majority that confirms the leader's reads.
 */
export class SnapshotInstaller {
  readonly #deps: Dependencies;
  readonly #core: RaftCore;
  readonly #exchange: SnapshotExchange;
  /**
   * The received snapshot, until the Raft core has decided whether to install it. A replica without data
   * keeps it until it has skipped the entries that the snapshot includes.
   */
  #arrived: WholeSnapshot | undefined;
  /**
   * The installation in progress. `output` is the work that the Raft core returned along with the snapshot.
   * It is held back until the snapshot is durable.
   */
  #installing: { readonly output: Output; isDurable: boolean } | undefined;

  constructor(deps: Dependencies, core: RaftCore, exchange: SnapshotExchange) {
    this.#deps = deps;
    this.#core = core;
    this.#exchange = exchange;
  }

  get isInProgress(): boolean {
    return this.#installing !== undefined;
  }

  /** The last entry of the received snapshot that is not installed yet. */
  get arrivedIndex(): LogIndex | undefined {
    return this.#arrived?.head.index;
  }

  /**
   * Whether a received snapshot shows that `shard` has been split off from this group. The replica must then
   * stop serving the shard even before installing the snapshot, because the Raft core already uses the
   * snapshot's members, which may not be the shard's members.
   */
  excludes(shard: ShardId): boolean {
    return this.#arrived !== undefined && shard >= shardsInMeta(this.#deps.group, this.#arrived.head).end;
  }

  receive(part: SnapshotPart): void {
    if (this.#arrived !== undefined) return;
    if (part.term < this.#core.term) {
      this.#exchange.refuse(part);
      return;
    }
    const whole = this.#exchange.receive(part);
    if (whole === undefined) return;
    this.#arrived = whole;
    const { index, term: lastTerm, membership } = whole.head;
    this.#core.snapshotReceived({ from: whole.from, term: whole.leaderTerm, index, lastTerm, membership });
  }

  /**
   * Switches to the received snapshot. Calls `done` once the snapshot is durable; the caller must then call
   * `end`.
   */
  begin(output: Output, state: AppliedState, done: () => void): void {
    const deps = this.#deps;
    const { head } = this.#arrived!;
    this.#arrived = undefined;
    assert(
      head.index === output.install!.index,
      `group ${deps.group}: the core installs a snapshot that is not the received one`,
    );
    deps.log.info("installs a snapshot", { group: deps.group, index: head.index });
    deps.space?.switchBank();
    state.install(head);
    const installing = { output, isDurable: false };
    this.#installing = installing;
    deps.flushEngine().then(() => {
      installing.isDurable = true;
      deps.log.info("installed a snapshot", { group: deps.group, index: head.index });
      done();
    }, deps.fail);
  }

  /**
   * Replaces the data with the received snapshot, and keeps the log, which has the snapshot's last entry. A
   * crash before the next flush brings back the state without data, so the replica need not wait for that
   * flush.
   */
  replaceData(state: AppliedState): void {
    const { group, log, space } = this.#deps;
    const { head } = this.#arrived!;
    this.#arrived = undefined;
    space?.switchBank();
    state.install(head);
    space?.clearInactive();
    log.info("installed a snapshot", { group, index: head.index });
  }

  /**
   * Answers a message during an installation. Only heartbeats of the current leader get a reply. That reply
   * is safe, because it says only that this replica follows no newer leader.
   */
  answer(message: GroupMessage): void {
    if (message.kind !== "heartbeat" || message.quiesce || message.term !== this.#core.term) return;
    const { self, group, send } = this.#deps;
    const { from, term, readRound } = message;
    send(group, { kind: "heartbeatReply", from: self, to: from, term, readRound });
  }

  /**
   * Ends the installation: replaces the log with an empty one that continues after the snapshot, and returns
   * the `Output` given to `begin`. Returns `undefined` if the snapshot is not durable yet.
   */
  end(): Output | undefined {
    if (!this.#installing!.isDurable) return undefined;
    const { logStore, space, group } = this.#deps;
    const { output } = this.#installing!;
    this.#installing = undefined;
    logStore.restart(group, output.install!.index, output.install!.term);
    space?.clearInactive();
    return output;
  }

  /** Drops the snapshot that is arriving or has arrived. */
  cancel(): void {
    this.#arrived = undefined;
    this.#exchange.stopReceiving();
  }

  /** Drops a received snapshot that the Raft core has decided not to install. */
  forget(): void {
    if (this.#arrived === undefined) return;
    this.#arrived = undefined;
    this.#deps.space?.clearInactive();
  }
}
