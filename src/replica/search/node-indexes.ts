import type { SearchIndex, SearchStatus } from "../../../protocol/client/search-indexes.ts";
import type { GroupId } from "../../../protocol/ids.ts";
import type { KeyMutation } from "../../../protocol/log/mutations.ts";
import type { Env } from "../../env/env.ts";
import type { IndexMemory } from "../../memory/memory-shares.ts";
import type { IndexFigures } from "../../search/results.ts";
import { damageOf } from "../../storage/storage-error.ts";
import { BackgroundWork, BLOCKED, type Job } from "../../time/background-work.ts";
import { WORK } from "../../time/kinds.ts";
import { OVERRUN_MS_MAX, type TimeBudget } from "../../time/time-budget.ts";
import type { GroupData } from "../state/group-data.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import { Documents, LISTED_KEYS_MAX } from "./documents.ts";
import { GroupIndex, type SegmentSettings } from "./group-index.ts";
import { IndexPrefixes } from "./index-prefixes.ts";

const MIB = 1024 * 1024;
export const DEFAULT_INDEX_MEMORY: IndexMemory = { ownBytes: 256 * MIB, bytesMax: 256 * MIB };

/** Builds stop at this share of the memory, and leave the rest for later writes. */
const BUILD_SHARE = 3 / 4;
/**
 * A leader's part below the first share may go on to the second, so that a large index does not slow down
 * small ones. A follower's may not, because a leader's build would free it again and again.
 */
const SMALL_INDEX = { share: 1 / 64, buildShare: 7 / 8 } as const;
const SEGMENT = { share: 1 / 8, bytesMax: 24 * MIB } as const;
/** How long `Part.sizeMax` applies. */
const SIZE_LIMIT_MS = 60_000;
/** One step indexes the changed key, and one moves a key out of a sparse segment. */
const STEPS_PER_CHANGE = 2;
/** After a write, this many payments may overrun. Later ones would only delay clients that write nothing. */
const OVERRUNS_PER_WRITE = 2;
const STEP_US = 4;
const STEPS_PER_CHOICE = 256;
/** Assumed for an index that has no documents in memory. */
const DOCUMENT_BYTES = 512;

export interface IndexDependencies {
  readonly env: Pick<Env, "clock" | "log" | "random">;
  readonly host: {
    readonly time: TimeBudget;
    readonly replicas: readonly HostedReplica[];
    group(group: GroupId): HostedReplica | undefined;
  };
  readonly memory: IndexMemory;
  readonly definitions: () => readonly SearchIndex[] | undefined;
  /** Whether the node has the current definitions, and its replicas have their data. */
  readonly hasCaughtUp: () => boolean;
}

/** What indexes need of a `Replica`. */
interface HostedReplica {
  readonly group: GroupId;
  readonly machine: KeyValueMachine | undefined;
  readonly hasData: boolean;
  readonly isLeader: boolean;
  readonly logTimeMs: number;
}

/** The part of an index that one replica holds. */
export interface Part {
  readonly stored: SearchIndex;
  readonly replica: HostedReplica;
  readonly group: Group;
  readonly index: GroupIndex;
  /** Rises whenever the replica's data is replaced, which ends the open searches. */
  generation: number;
  /** What the part has added to `NodeIndexes.bytes`. */
  bytes: number;
  /** The steps of indexing that writes have caused, and that are still to be made. */
  debt: number;
  /** Set after an error. Only a search tries again. */
  hasFailed: boolean;
  isDropped: boolean;
  /**
   * After the part has outgrown the memory, its build stops earlier, so that one huge document causes no
   * loop.
   */
  sizeMax: { readonly documents: number; readonly untilMs: number } | undefined;
}

/** The parts of one replica. */
interface Group {
  readonly replica: HostedReplica;
  /** By the id of the index. */
  readonly parts: Map<string, Part>;
  bytes: number;
}

/** Builds the indexes of all replicas on this node, keeps them current, and divides the memory among them. */
export class NodeIndexes {
  readonly settings: SegmentSettings;
  bytes = 0;
  readonly #deps: IndexDependencies;
  readonly #background: BackgroundWork;
  readonly #groups = new Map<GroupData, Group>();
  readonly #prefixes = new IndexPrefixes();
  /** The definitions that the groups and the prefixes follow: the stored ones, and then the implicit ones. */
  #definitions: readonly SearchIndex[] = [];
  #stored: readonly SearchIndex[] | undefined;
  readonly #implicit = new Map<string, SearchIndex>();
  /** The parts that are incomplete or need upkeep. Regular work visits only these, however many there are. */
  readonly #unsettled = new Set<Part>();
  readonly #indebted = new Set<Part>();
  /** Whether a payment is scheduled for the writes of this turn, and for those of earlier turns. */
  #hasNewDebts = false;
  #hasOldDebts = false;
  #overrunsLeft = 0;
  /** The unpaid steps of writes that found a backlog. Payments overrun until these are paid. */
  #urgentSteps = 0;
  #isWorking = false;
  #isStopped = false;
  /**
   * Set once the node has caught up and built its indexes. A Raft snapshot before that starts a build again.
   */
  #isWarm = false;

  constructor(deps: IndexDependencies) {
    this.#deps = deps;
    this.#background = new BackgroundWork(deps.host.time);
    let seed: number | undefined;
    this.settings = {
      get seed(): number {
        seed ??= deps.env.random.below(2 ** 31);
        return seed;
      },
      segmentBytes: Math.min(SEGMENT.bytesMax, SEGMENT.share * deps.memory.bytesMax),
      charge: deps.host.time.charge,
    };
  }

  /** Unlike `isWarmingUp`, this also holds while the node waits for the data to index. */
  get areMissing(): boolean {
    return !this.#isWarm && this.#deps.definitions()?.[0] !== undefined;
  }

  /** Whether the node, or one of its replicas, still builds the indexes that existed at the node's start. */
  isWarmingUp(replica?: HostedReplica): boolean {
    if (this.#isWarm) return false;
    const parts =
      replica === undefined
        ? this.#unsettled
        : replica.machine && this.#groups.get(replica.machine.data)?.parts;
    return parts?.values().some((part) => this.#isBuilding(part)) === true;
  }

  get status(): SearchStatus | undefined {
    const indexes = (this.#deps.definitions()?.length ?? 0) + this.#implicit.size;
    if (indexes === 0) return undefined;
    let [building, missingBytes] = [0, 0];
    for (const part of this.#unsettled) {
      if (this.#isBuilding(part)) building++;
      else if (!part.index.isComplete && this.isUsable(part))
        missingBytes += this.figuresOf(part).missingBytes;
    }
    return {
      indexes,
      bytes: this.bytes,
      bytesMax: this.#deps.memory.bytesMax,
      building,
      missingBytes,
    };
  }

  /** Keeps an index that has no stored definition, until the node stops. */
  addImplicit(index: SearchIndex): void {
    if (this.#implicit.has(index.id)) return;
    this.#implicit.set(index.id, index);
    this.follow(true);
  }

  find(data: GroupData, id: string): Part | undefined {
    if (!this.#groups.has(data) || this.#stored !== this.#deps.definitions()) this.follow();
    return this.#groups.get(data)?.parts.get(id);
  }

  /** Creates and frees parts as the metadata and the replicas demand, and resumes the builds. */
  follow(hasNewImplicit = false): void {
    const { host, hasCaughtUp } = this.#deps;
    if (this.#isStopped) return;
    const stored = this.#deps.definitions();
    const hasChanged = hasNewImplicit || stored !== this.#stored;
    this.#stored = stored;
    if (hasChanged) this.#definitions = [...(stored ?? []), ...this.#implicit.values()];
    const hosted = new Map<GroupData, HostedReplica>();
    for (const replica of this.#definitions.length === 0 ? [] : host.replicas)
      if (replica.hasData && replica.machine !== undefined) hosted.set(replica.machine.data, replica);
    for (const [data, { parts }] of this.#groups) {
      if (hosted.has(data)) continue;
      for (const part of parts.values()) this.#drop(part);
      data.listener = undefined;
      this.#groups.delete(data);
    }
    if (hasChanged) {
      const { added, removed } = this.#prefixes.replace(this.#definitions);
      for (const group of this.#groups.values()) {
        for (const id of removed) this.#drop(group.parts.get(id)!);
        for (const index of added) this.#addPart(group, index);
      }
    }
    for (const [data, replica] of hosted) if (!this.#groups.has(data)) this.#attach(data, replica);
    this.#isWarm ||= hasCaughtUp() && !this.isWarmingUp();
    this.#startWork();
  }

  stop(): void {
    this.#isStopped = true;
    this.#background.stop();
  }

  /** During a restore, collections may lack pages. */
  isUsable({ replica, isDropped }: Part): boolean {
    const isHosted = !isDropped && !this.#isStopped && this.#deps.host.group(replica.group) === replica;
    return isHosted && replica.hasData && replica.machine!.activeRestore === undefined;
  }

  /**
   * Indexes all changed and expired keys, and builds as far as the memory allows. The part stays current
   * until the caller yields.
   */
  *catchUp(part: Part): Job {
    for (const { index } = part; ; yield this.#step(part)) {
      // Otherwise each turn's writes could use up the search's slice of time. A payment does not count
      // toward that slice, so the search makes none while the next one is already scheduled.
      if (part.debt > 0 && !this.#hasOldDebts) this.#payDebts();
      index.noteExpired();
      if (!index.hasChanges && !this.#mayBuild(part)) return;
    }
  }

  figuresOf(part: Part): IndexFigures {
    const { segments, size, bytes, isComplete, documents: source, frontier } = part.index;
    const documents = segments.reduce((sum, { liveRows }) => sum + liveRows, 0);
    const lastFailure = segments.findLast(({ failedRows }) => failedRows > 0)?.lastFailure;
    const isBuilding = this.#isBuilding(part);
    const pendingDocuments = isComplete ? 0 : source.estimateFrom(frontier);
    const lacksMemory = !isBuilding && !part.hasFailed;
    const missingBytes = lacksMemory
      ? Math.ceil(pendingDocuments * (size > 0 ? bytes / size : DOCUMENT_BYTES))
      : 0;
    const failures = segments.reduce((sum, { failedRows }) => sum + failedRows, 0);
    return {
      documents,
      failures,
      ...(lastFailure && { lastFailure }),
      bytes,
      pendingDocuments,
      missingBytes,
      isBuilding,
    };
  }

  #attach(data: GroupData, replica: HostedReplica): void {
    const group: Group = { replica, parts: new Map(), bytes: 0 };
    this.#groups.set(data, group);
    for (const stored of this.#definitions) this.#addPart(group, stored);
    // The mutation is passed in a variable, so that a write creates no closure.
    let changed: KeyMutation;
    const note = (id: string): void => {
      const part = group.parts.get(id)!;
      if (part.index.noteChange(changed)) this.#addDebt(part);
    };
    data.listener = {
      changed: (mutation) => {
        changed = mutation;
        this.#prefixes.match(mutation, note);
      },
      replaced: (first, last) => {
        for (const part of group.parts.values()) {
          const { keyspace = 0 } = part.stored;
          if (keyspace < first || keyspace > last) continue;
          this.#clear(part);
          part.generation++;
          part.hasFailed = false;
          part.sizeMax = undefined;
        }
      },
    };
  }

  #addPart(group: Group, stored: SearchIndex): void {
    const { settings } = this;
    const { replica } = group;
    const documents = new Documents(replica.machine!.data, stored, settings.charge);
    const index = new GroupIndex(documents, settings, () => replica.logTimeMs);
    const state = {
      generation: 0,
      bytes: 0,
      debt: 0,
      hasFailed: false,
      isDropped: false,
      sizeMax: undefined,
    };
    const part: Part = { stored, replica, group, index, ...state };
    group.parts.set(stored.id, part);
    this.#unsettled.add(part);
  }

  #drop(part: Part): void {
    part.isDropped = true;
    part.group.parts.delete(part.stored.id);
    this.#clear(part);
  }

  #addDebt(part: Part): void {
    if (part.debt === 0) this.#indebted.add(part);
    part.debt += STEPS_PER_CHANGE;
    this.#overrunsLeft = OVERRUNS_PER_WRITE;
    if (this.#hasOldDebts) this.#urgentSteps += STEPS_PER_CHANGE;
    if (!this.#hasNewDebts) this.#deps.env.clock.endOfTurn(this.#payNewDebts);
    this.#hasNewDebts = true;
  }

  /**
   * Indexes as many keys as writes have changed, and moves as many out of sparse segments. That slows the
   * writers down to the speed of indexing, so neither backlog grows. It may overrun the share of applying,
   * because indexing a key can cost many times as much as writing it. The following turns pay the rest.
   */
  #payDebts(): void {
    const { time } = this.#deps.host;
    const mayOverrun = this.#overrunsLeft-- > 0 || this.#urgentSteps > 0;
    const endMs = time.countedMs(WORK.applying) + (mayOverrun ? OVERRUN_MS_MAX : time.shareMs);
    let hasRest = false;
    time.run(WORK.applying, () => {
      for (const part of this.#indebted) {
        while (part.debt > 0 && time.countedMs(WORK.applying) < endMs) {
          const cost = this.#needsUpkeep(part) ? this.#stepQuietly(part) : BLOCKED;
          part.debt = cost === BLOCKED ? 0 : part.debt - 1;
          if (cost === BLOCKED) continue;
          time.charge(cost);
          if (this.#urgentSteps > 0) this.#urgentSteps--;
        }
        this.#account(part);
        if (part.debt > 0) continue;
        this.#indebted.delete(part);
        hasRest ||= this.#hasWork(part);
      }
    });
    if (hasRest) this.#startWork();
    if (this.#indebted.size === 0) this.#urgentSteps = 0;
    if (this.#indebted.size === 0 || this.#hasOldDebts) return;
    this.#hasOldDebts = true;
    time.defer(WORK.applying, this.#payOldDebts);
  }

  readonly #payNewDebts = (): void => {
    this.#hasNewDebts = false;
    this.#payDebts();
  };

  readonly #payOldDebts = (): void => {
    this.#hasOldDebts = false;
    this.#payDebts();
  };

  #startWork(): void {
    if (this.#isWorking || this.#unsettled.size === 0) return;
    this.#isWorking = true;
    // The caller may be in the middle of a search.
    this.#deps.env.clock.endOfTurn(() => this.#background.start(this.#work()));
  }

  *#work(): Job {
    for (;;) {
      const waiting = [...this.#unsettled].filter((part) => this.#hasWork(part));
      if (waiting.length === 0) break;
      const rankOf = ({ index, replica }: Part): number => (index.hasChanges ? 0 : replica.isLeader ? 1 : 2);
      // A choice visits all unsettled parts, so it must last for as many steps.
      let steps = Math.max(STEPS_PER_CHOICE, this.#unsettled.size);
      for (const part of waiting.sort((a, b) => rankOf(a) - rankOf(b)))
        for (; steps > 0 && this.#hasWork(part); steps--) yield this.#stepQuietly(part);
    }
    this.#isWorking = false;
  }

  #needsUpkeep(part: Part): boolean {
    return (part.index.hasChanges || part.index.hasSparseSegments) && !part.hasFailed && this.isUsable(part);
  }

  #hasWork(part: Part): boolean {
    return this.#needsUpkeep(part) || this.#isBuilding(part);
  }

  #isBuilding(part: Part): boolean {
    return !part.hasFailed && this.#mayBuild(part);
  }

  /** A leader's part may take the memory of the followers' parts. */
  #mayBuild(part: Part): boolean {
    const { index, sizeMax, replica } = part;
    if (index.isComplete || !this.isUsable(part)) return false;
    if (
      sizeMax !== undefined &&
      index.size >= sizeMax.documents &&
      this.#deps.env.clock.nowMs() < sizeMax.untilMs
    )
      return false;
    if (this.#hasRoom(part)) return true;
    return replica.isLeader && this.#groups.values().some((group) => group.bytes > 0 && isFollowed(group));
  }

  #hasRoom(part: Part): boolean {
    const { bytesMax } = this.#deps.memory;
    const isFavored = part.replica.isLeader && part.bytes < SMALL_INDEX.share * bytesMax;
    return this.bytes < bytesMax * (isFavored ? SMALL_INDEX.buildShare : BUILD_SHARE);
  }

  /** Returns the cost of the step, as a `Job` yields it. */
  #step(part: Part): number {
    const { index } = part;
    try {
      if (index.hasChanges) index.indexChange();
      else if (!this.#mayBuild(part)) index.compact();
      else if (this.#hasRoom(part)) index.extend();
      else this.#clear(this.#largest(isFollowed)!);
    } catch (error) {
      part.hasFailed = true;
      // Damage is met before a step changes anything. After a bug, the index may be wrong.
      if (damageOf(error) === undefined) this.#clear(part);
      throw error;
    }
    part.hasFailed = false;
    this.#account(part);
    return index.documents.mustYield ? BLOCKED : STEP_US;
  }

  /** An index is only a cache, so no error in it stops the node. A search reports the error. */
  #stepQuietly(part: Part): number {
    try {
      return this.#step(part);
    } catch (error) {
      this.#deps.env.log.error("cannot update a search index", {
        index: part.stored.name,
        group: part.replica.group,
        error,
      });
      return BLOCKED;
    }
  }

  #account(part: Part): void {
    this.#review(part);
    while (this.bytes > this.#deps.memory.bytesMax) {
      const victim = this.#largest(isFollowed) ?? this.#largest(() => true)!;
      const untilMs = this.#deps.env.clock.nowMs() + SIZE_LIMIT_MS;
      victim.sizeMax = { documents: victim.index.size - LISTED_KEYS_MAX, untilMs };
      this.#clear(victim);
    }
  }

  /** Call it after each change of the part's index. */
  #review(part: Part): void {
    const { bytes, isComplete, hasChanges, hasSparseSegments } = part.index;
    this.bytes += bytes - part.bytes;
    part.group.bytes += bytes - part.bytes;
    part.bytes = bytes;
    if (part.isDropped || (isComplete && !hasChanges && !hasSparseSegments)) this.#unsettled.delete(part);
    else this.#unsettled.add(part);
  }

  #largest(isEligible: (group: Group) => boolean): Part | undefined {
    let largest: Part | undefined;
    for (const group of this.#groups.values()) {
      if (group.bytes <= (largest?.bytes ?? 0) || !isEligible(group)) continue;
      for (const part of group.parts.values()) if (part.bytes > (largest?.bytes ?? 0)) largest = part;
    }
    return largest;
  }

  #clear(part: Part): void {
    part.index.clear();
    this.#review(part);
  }
}

function isFollowed({ replica }: Group): boolean {
  return !replica.isLeader;
}
