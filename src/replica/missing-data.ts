/**
 * A replica that has lost its data, but not its log (`docs/internals/decisions/repair.md#damaged-tables`).
 *
 * It votes and acknowledges entries as before. It goes through its committed entries too, but skips their
 * commands, so it follows splits and changes of members. For example:
 *
 * 1. The replica loses its data at entry 100, and asks its leader for a snapshot.
 * 2. The leader sends its data as of entry 120. Meanwhile the replica logs and skips entries up to 500.
 * 3. The replica adopts the snapshot, goes back to entry 120, and applies the later entries from its own log.
 */
import { type LogIndex, logIndex } from "../../protocol/ids.ts";
import { widthOf } from "../../protocol/shard-range.ts";
import { isVoter, votersOf } from "../raft/configuration.ts";
import type { RaftCore } from "../raft/types.ts";
import type { AppliedState } from "./applied-state.ts";
import type { GroupLog } from "./log/group-log.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";
import type { SnapshotInstaller } from "./snapshot/snapshot-installer.ts";

type Dependencies = Pick<
  ReplicaDependencies,
  "self" | "group" | "logStore" | "space" | "send" | "log" | "damage" | "limits"
>;

interface Parts {
  readonly core: RaftCore;
  readonly log: Pick<GroupLog, "base" | "compacted">;
  readonly state: AppliedState;
  readonly installer: SnapshotInstaller;
  /** Refuses the requests that wait for this replica, and drops an arriving snapshot. */
  readonly close: () => void;
  /** Called when the applied index has gone back. */
  readonly rewound: () => void;
  readonly wake: () => void;
}

/** How often the request for a snapshot is repeated. */
const REQUEST_TICKS = 5;
/** For how many election timeouts a leader waits for an intact voter, which may be unable to log. */
const CATCH_UP_TIMEOUTS = 5;

export class MissingData {
  readonly #deps: Dependencies;
  readonly #parts: Parts;
  #ticks = 0;
  #ledTicks = 0;

  constructor(deps: Dependencies, parts: Parts) {
    this.#deps = deps;
    this.#parts = parts;
    parts.core.isSuspended = !parts.state.hasData;
  }

  /** The state of the system group is small, and the node needs it to get permission for the other groups. */
  get wantsSnapshot(): boolean {
    return this.#deps.space === undefined || this.#deps.damage?.mayCopyData() === true;
  }

  /** Whether `lose` must wait, because the Raft core may be about to install a snapshot, or is doing so. */
  get isBusy(): boolean {
    const { installer } = this.#parts;
    return installer.isInProgress || installer.arrivedIndex !== undefined;
  }

  /** Gives up the data, and the part of a snapshot that has arrived. */
  lose(): void {
    const { core, state, close, wake } = this.#parts;
    state.loseData();
    core.isSuspended = true;
    close();
    wake();
  }

  /** Like `lose`, after an entry has met damage. Returns `false` if no other replica could take over. */
  tryLose(): boolean {
    const { self, group, damage, log } = this.#deps;
    const { core, state } = this.#parts;
    // A new replica knows no voters until it has received a change of members.
    const voters = votersOf(core.membership.configuration);
    if (damage === undefined || (voters.length === 1 && voters[0] === self)) return false;
    log.warn("cannot apply an entry to damaged data; the replica only votes and logs until it is rebuilt", {
      group,
      index: state.index + 1,
    });
    this.lose();
    return true;
  }

  tick(): void {
    const { core, state, installer } = this.#parts;
    if (state.hasData) return;
    this.#ledTicks = core.role === "leader" ? this.#ledTicks + 1 : 0;
    if (core.role === "leader") {
      this.#handOver();
      return;
    }
    const { leader: to, term } = core;
    if (to === undefined || !this.wantsSnapshot || installer.arrivedIndex !== undefined) return;
    const { self: from, group, send } = this.#deps;
    if (this.#ticks++ % REQUEST_TICKS === 0)
      send(group, { kind: "snapshotWanted", from, to, term, index: this.#indexMin });
  }

  /**
   * Adopts a received snapshot once the replica has skipped all of its entries. Going forward instead could
   * pass over a split. If the log lacks the snapshot's last entry, the Raft core installs the snapshot as
   * usual.
   */
  takeSnapshot(): void {
    const { core, state, installer, rewound, wake } = this.#parts;
    const index = installer.arrivedIndex;
    if (index === undefined || index > state.index) return;
    if (index < this.#indexMin) {
      installer.forget();
      return;
    }
    installer.replaceData(state);
    core.redeliver(index);
    core.isSuspended = false;
    rewound();
    wake();
  }

  /**
   * Stores the applied members and shards in the log if they have changed (`LogBase`). Call it before the log
   * drops entries, and in the turn in which a split is applied.
   */
  storeBase(): void {
    const { group, logStore, space, damage } = this.#deps;
    const { index, membership } = this.#parts.state;
    const { base } = this.#parts.log;
    const width = space === undefined ? 0 : widthOf(space.shards);
    // After a restart or a snapshot, the replica may apply entries that the base includes already.
    const isDue =
      base === undefined
        ? damage !== undefined
        : index > base.index && (membership.index !== base.membership.index || width !== base.width);
    if (isDue) logStore.setBase(group, { index, width, membership });
  }

  /** An older snapshot would need entries that the log has dropped, or would set the log time back. */
  get #indexMin(): LogIndex {
    const { log, state } = this.#parts;
    return logIndex(Math.max(log.compacted.index, state.lostAfter!));
  }

  /**
   * Transfers leadership to a voter that has the committed entries. It prefers intact nodes. Damaged ones
   * take turns, because some of them may still have their data. But each new term interrupts replication, so
   * an intact voter that can catch up from this log first gets time for that.
   */
  #handOver(): void {
    const { replicas, commitIndex, membership, term } = this.#parts.core.status();
    const { group, damage, limits } = this.#deps;
    const voters = replicas.filter(({ node, active }) => active && isVoter(membership.configuration, node));
    const able = voters.filter(({ matchIndex }) => matchIndex > 0 && matchIndex >= commitIndex);
    const intact = voters.filter(({ node }) => !damage?.isDamaged(node));
    const handOver = (among: typeof voters): boolean => {
      const nodes = among.map(({ node }) => node);
      return damage?.handOver(group, nodes) === true;
    };
    if (handOver(intact)) return;
    const waits =
      this.#ledTicks < CATCH_UP_TIMEOUTS * limits.electionTicks &&
      intact.some(({ state }) => state !== "snapshot");
    const to = waits ? undefined : able[(term >> 1) % able.length];
    if (to !== undefined) handOver([to]);
  }
}
