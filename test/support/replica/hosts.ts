import { expect } from "bun:test";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { type GroupId, groupId, logIndex, type NodeId, nodeId, shardOfGroup } from "../../../protocol/ids.ts";
import { type ClientResponse, NO_SESSION } from "../../../protocol/messages.ts";
import type { Configuration, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { SystemMachine } from "../../../src/cluster/system/system-machine.ts";
import { SYSTEM_READER } from "../../../src/cluster/system/system-requests.ts";
import type { CommandRunner } from "../../../src/data/command-runner.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { DEFAULT_BACKLOG } from "../../../src/memory/memory-shares.ts";
import { initialConfiguration, type Members } from "../../../src/raft/configuration.ts";
import { createRaft } from "../../../src/raft/raft.ts";
import { emptyMeta, type GroupMeta } from "../../../src/replica/group-meta.ts";
import { EntryBuffers } from "../../../src/replica/log/entry-buffers.ts";
import { LogStore } from "../../../src/replica/log/log-store.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { ReplicaHost } from "../../../src/replica/replica-host.ts";
import { RequestStats } from "../../../src/replica/request-stats.ts";
import { SealTracker } from "../../../src/replica/seal-tracker.ts";
import { GroupSpace } from "../../../src/replica/snapshot/group-space.ts";
import { DEFAULT_SNAPSHOT_SIZES } from "../../../src/replica/snapshot/snapshot-format.ts";
import { ApplyBuffer } from "../../../src/replica/state/apply-buffer.ts";
import { EngineKeys } from "../../../src/replica/state/engine-keys.ts";
import { KeyValueMachine } from "../../../src/replica/state/key-value-machine.ts";
import type { WritePressure } from "../../../src/storage/engine.ts";
import { TimeBudget } from "../../../src/time/time-budget.ts";
import { inlineBackground } from "../inline-background.ts";
import { MemoryFileSystem } from "../memory-fs.ts";
import { MemoryLog } from "../server/memory-log.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { VirtualClock } from "../virtual-clock.ts";
import { WORK_LIMITS } from "../work-meters.ts";
import { dataPathOf, NO_WAITERS } from "./data-path.ts";
import { FAST_LINKS, plentiful } from "./plentiful.ts";

export const TIMINGS = {
  tickMs: 50,
  silentLeaderMs: 750,
  peerSilentMs: 2000,
  requestTimeoutMs: 5000,
  maintenanceMs: 1000,
  diskFullRetryMs: 500,
  handoverMs: 2000,
  heartbeatTicks: 2,
  electionTicks: 10,
  settleMs: 200,
  slowSyncMs: 250,
  sluggishSyncMs: 62.5,
  calmMs: 5000,
};
const LIMITS = {
  entryBytesMax: 1 << 20,
  backlog: DEFAULT_BACKLOG,
  waitingRequestsMax: 1000,
  electionTicks: 10,
  quiesceTicks: 40,
};
const REPLICATION = { appendBytesMax: 1 << 20, inflightAppendsMax: 8, inflightBytesMax: 1 << 20 };
/** The system group and three shards. */
export const GROUPS = 4;

class PressedEngine extends MemoryEngine {
  override pressure: WritePressure = "none";
}

/** The hosts of a cluster in one process. Messages arrive in the next turn. */
export class Hosts {
  readonly clock = new VirtualClock();
  readonly members: ReadonlyMap<NodeId, Member>;
  /** Messages for which this returns false are lost. */
  passes: (message: GroupMessage) => boolean = () => true;
  /** Executes the Redis commands of all shards. */
  readonly waiters = NO_WAITERS;
  readonly declaredKeys = () => [];
  readonly beginsByAdding = () => true;
  run: CommandRunner["run"] = ({ commands }) => commands;
  readonly logBytesMax: number;
  readonly prepare: (member: Member) => void;
  /** The members that all groups should have. */
  desired: Members | undefined;
  /** The nodes that should lead all groups, best first. */
  prefers: readonly NodeId[] = [];
  /** Log messages of the nodes about snapshots. */
  readonly told: string[] = [];
  /** Silent nodes, and since when they are. */
  readonly diedAtMs = new Map<NodeId, number>();
  /** Nodes whose silence a host has asked about. */
  readonly watched = new Set<NodeId>();

  /** `prepare` is called for each member before its start. */
  constructor(size: number, logBytesMax = 1 << 30, prepare: (member: Member) => void = () => {}) {
    this.prepare = prepare;
    this.logBytesMax = logBytesMax;
    const ids = Array.from({ length: size }, (_, i) => nodeId(`n${i + 1}`));
    this.members = new Map(ids.map((id) => [id, new Member(id, ids, this)]));
    for (const id of ids) for (const other of ids) if (id !== other) this.of(id).host.connected(other);
    this.#ping();
  }

  /** Idle nodes still tell each other whether they decline to lead. */
  #ping(): void {
    for (const { id, host } of this.members.values()) {
      for (const other of this.members.values()) {
        if (other.id !== id) other.host.succession.heard(id, host.handover.candidacy);
      }
    }
    this.clock.timer(500, () => this.#ping());
  }

  of(id: string): Member {
    return this.members.get(nodeId(id))!;
  }

  send(group: GroupId, message: GroupMessage): void {
    if (!this.passes(message)) return;
    const candidacy = this.members.get(message.from)?.host.handover.candidacy;
    this.clock.timer(0, () => {
      const to = this.members.get(message.to)?.host;
      if (candidacy !== undefined) to?.succession.heard(message.from, candidacy);
      to?.received(group, message);
    });
  }

  /** Runs until all members follow one leader of the group, and returns it. */
  async leaderOf(group: number): Promise<Member> {
    const members = [...this.members.values()];
    const leader = () =>
      members.find(
        ({ id, host }) =>
          host.replicas[group]!.isLeader &&
          members.every((other) => other.host.replicas[group]!.leader === id),
      );
    await this.clock.until(() => leader() !== undefined);
    return leader()!;
  }

  async pass(ms: number): Promise<void> {
    const end = this.clock.nowMs() + ms;
    // Without any timer, as when all nodes have stopped, virtual time would stand still.
    this.clock.timer(ms, () => {});
    while (this.clock.nowMs() < end) await this.clock.step();
  }
}

export class Member {
  readonly id: NodeId;
  readonly disk = new MemoryFileSystem();
  readonly engine: PressedEngine;
  readonly host: ReplicaHost;
  readonly logStore: LogStore;
  readonly clock: VirtualClock;
  readonly fatal: Error[] = [];
  readonly log = new MemoryLog();
  /** The duration of a sync of its disk. */
  syncMs = 0;
  entrySpacingMs = 0;
  onMaintenance = (): void => {};
  /** Builds a replica of a group from this member's disk. `members`: the initial members of a new group. */
  readonly build: (group: number, members: Configuration, meta?: GroupMeta) => Replica;

  constructor(id: NodeId, ids: readonly NodeId[], hosts: Hosts) {
    this.id = id;
    this.clock = hosts.clock;
    this.#slowDown();
    const { clock } = hosts;
    const silent = () => {};
    const seals = new SealTracker();
    const stats = new RequestStats();
    const random = seededRandom(Number(id.slice(1)));
    this.engine = new PressedEngine(seals);
    const { engine, disk } = this;
    const buffer = new ApplyBuffer(engine);
    const sizes = { segmentBytes: 128 * 1024, cacheBytes: 64 * 1024 };
    const logStore = LogStore.open({ fs: disk, background: inlineBackground(disk) }, "/log", sizes);
    this.logStore = logStore;
    const host: ReplicaHost = new ReplicaHost({
      env: { clock, log: this.log },
      time: new TimeBudget(clock, () => host.keepAlive()),
      self: id,
      mayTakePart: () => true,
      isTimeSettled: () => true,
      entrySpacingMs: () => this.entrySpacingMs,
      desiredMembers: () => hosts.desired,
      leaderPreference: () => hosts.prefers,
      leaderPriority: () => 0,
      timings: TIMINGS,
      workLimits: WORK_LIMITS,
      engine,
      buffer,
      logStore,
      seals,
      stats,
      logBytesMax: hosts.logBytesMax,
      historyMs: 0,
      freeDiskBytes: () => 0,
      backlog: DEFAULT_BACKLOG,
      waitingRequestsMax: LIMITS.waitingRequestsMax,
      network: {
        send: (group, message) => hosts.send(group, message),
        flush: silent,
        keepAlive: silent,
        forward: silent,
        sendToReplica: silent,
        ...FAST_LINKS,
        report: silent,
        probe: () => false,
        lagMs: () => 0,
        unheardMs: () => 0,
        silentMs: (node) => {
          hosts.watched.add(node);
          return clock.nowMs() - (hosts.diedAtMs.get(node) ?? clock.nowMs());
        },
      },
      onFatal: (error) => void this.fatal.push(error),
      onTick: silent,
      onMaintenance: () => this.onMaintenance(),
    });
    this.host = host;
    const keys = new EngineKeys();
    const buffers = new EntryBuffers(1024);
    const streams = plentiful(2);
    this.build = (number, members, meta = emptyMeta(members)) => {
      const group = groupId(number);
      const isSystem = number === 0;
      const membership = { index: logIndex(0), configuration: members };
      return Replica.recover(
        {
          self: id,
          group,
          clock,
          time: host.time,
          logStore,
          buffers,
          stats,
          limits: LIMITS,
          streams,
          links: FAST_LINKS,
          pacer: isSystem ? undefined : host.pacer,
          snapshots: DEFAULT_SNAPSHOT_SIZES,
          space: isSystem
            ? undefined
            : new GroupSpace({ shards: shardRange(shardOfGroup(group)), writeBack() {} }, engine, keys),
          flushEngine: () => engine.flush(),
          log: {
            info: (message) => void hosts.told.push(`${id} ${message}`),
            warn: silent,
            debug: silent,
            error: silent,
          },
          hasLeaderlessData: () => true,
          fail: (error) => void this.fatal.push(error),
          ...(isSystem
            ? {
                machine: new SystemMachine(silent),
                reader: SYSTEM_READER,
                executor: undefined,
                work: host.work,
              }
            : dataPathOf(KeyValueMachine.create(shardRange(shardOfGroup(group)), buffer, keys), {
                work: host.work,
                runner: hosts,
              })),
          send: (of, message) => hosts.send(of, message),
          elections: host.elections,
          wake: (shard) => host.turns.wake(shard),
        },
        meta,
        (log, hardState, applied) =>
          createRaft(
            {
              id,
              membership,
              floor: logStore.group(group).floor,
              heartbeatTicks: 2,
              electionTicks: 10,
              lease: 0,
              random,
              ...REPLICATION,
            },
            log,
            hardState,
            applied,
          ),
      );
    };
    for (let number = 0; number < GROUPS; number++) host.add(this.build(number, initialConfiguration(ids)));
    hosts.prepare(this);
    host.start();
  }

  #slowDown(): void {
    const open = this.disk.open.bind(this.disk);
    this.disk.open = (path, mode) => {
      const file = open(path, mode);
      const sync = file.sync.bind(file);
      file.sync = async () => {
        const { syncMs } = this;
        if (syncMs > 0) await new Promise<void>((resolve) => this.clock.timer(syncMs, resolve));
        await sync();
      };
      return file;
    };
  }

  /** Begins a write. The reply appears in the result. */
  put(group: number, key: string, value: string): { answer?: ClientResponse } {
    const result: { answer?: ClientResponse } = {};
    const sink: ReplySink = {
      reply: (_id, response) => {
        expect(result.answer).toBeUndefined();
        result.answer = response;
      },
    };
    const request = { kind: "put", stamp: NO_SESSION, condition: "always" } as const;
    const shard = this.host.replicas[group]!;
    shard.write(
      shard.shards.first,
      { ...request, key: utf8(key), value: utf8(value) },
      sink,
      1,
      this.clock.nowMs(),
    );
    return result;
  }

  readStale(group: number, key: string): ClientResponse {
    let answer: ClientResponse | undefined;
    const sink: ReplySink = {
      reply: (_id, response) => {
        answer = response;
      },
    };
    const get = { kind: "get", key: utf8(key), consistency: "stale" } as const;
    this.host.replicas[group]!.reads.readStale(
      shardOfGroup(groupId(group)),
      get,
      sink,
      1,
      this.clock.nowMs(),
    );
    return answer!;
  }

  leads(): number[] {
    return this.host.replicas.flatMap((shard, group) => (shard.isLeader ? [group] : []));
  }
}
