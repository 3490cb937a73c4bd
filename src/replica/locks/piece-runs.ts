import { ByteWriter } from "../../../protocol/cbor.ts";
import type { PieceResult, PiecesRun, SentPiece } from "../../../protocol/client/bundles.ts";
import { decodePipeline } from "../../../protocol/client/call-codec.ts";
import type { LocalCall } from "../../../protocol/client/local-pipeline.ts";
import { type KeyNeed, type LockAndRun, NO_ROOM_YET } from "../../../protocol/client/participant-requests.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { BATCH_REVISIONS } from "../../../protocol/log/batch-commands.ts";
import { encodeMutations, isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { type Call, NO_SESSION } from "../../../protocol/messages.ts";
import { hasShard, type ShardRange } from "../../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../../protocol/slots.ts";
import { LOWEST_LIMITS } from "../../../protocol/step-limits.ts";
import type { CommandRunner, Trial } from "../../data/command-runner.ts";
import type { DraftCache } from "../../data/draft-cache.ts";
import { EditedEntry } from "../../data/edited-entry.ts";
import { TransactionAborted } from "../../data/errors.ts";
import type { KeyEntry } from "../../data/transaction.ts";
import { UNMETERED, type WorkMeter } from "../../data/work-meter.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import type { DiskReads } from "../../storage/table/disk-reads.ts";
import type { KeyLayout } from "../group-scope.ts";
import type { GroupLimits } from "../limits/group-limits.ts";
import type { GroupData } from "../state/group-data.ts";
import { isHidden } from "../state/hidden-keyspaces.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import { Overlay } from "../write/overlay.ts";
import type { StoredKeys } from "../write/stored-keys.ts";
import { WriteTransaction } from "../write/write-transaction.ts";

export interface PieceDependencies {
  readonly machine: Pick<KeyValueMachine, "data" | "gate">;
  readonly overlay: Overlay;
  readonly runner: CommandRunner;
  readonly layout: KeyLayout;
  readonly work: WorkMeter;
  readonly limits?: GroupLimits | undefined;
}

/** For all pieces. With little real time, a CPU quota would cut nearly every large batch. */
const CPU_MS_MAX = 200;
const REAL_MS_MAX = 500;
const NO_BYTES = new Uint8Array(0);
const NO_TOKENS: readonly string[] = [];
const NOT_BEGUN: PieceResult = { kind: "cut", step: 0 };
const scratch = new ByteWriter();

/**
 * Runs the pieces of one `lockAndRun` in order, on an overlay of their own. The group's data stays unchanged:
 * the mutations go to the coordinator, and return with the finish if it commits them.
 */
export class PieceRuns {
  /** The keys of this group that the steps name. A step of a bundle uses no others. */
  readonly needs: KeyNeed[] = [];
  /** See `Trial.reports`. */
  readonly reports: (() => void)[] = [];
  readonly #deps: PieceDependencies;
  readonly #request: LockAndRun;
  readonly #calls: readonly (Call & LocalCall)[];
  readonly #addedBytes = new Map<KeyspaceId | undefined, number>();
  #keys: ReadonlySet<Uint8Array> | undefined;
  #names: ReadonlySet<string> | undefined;
  #steps = 0;
  #revision: number;

  /** Throws `ProtocolError` if a piece is malformed. */
  constructor(deps: PieceDependencies, request: LockAndRun) {
    this.#deps = deps;
    this.#request = request;
    this.#revision = BATCH_REVISIONS + request.revision;
    this.#calls = request.pieces.map(callOf);
    for (const call of this.#calls) {
      const { keyspace } = call;
      for (const { key } of deps.runner.declaredKeys(call, UNMETERED)) {
        const shard = shardOfSlot(slotOf(key), deps.layout.shards);
        if (key.length <= KEY_BYTES_MAX && hasShard(deps.machine.data.shards, shard))
          this.needs.push({ kind: "head", shard, keyspace, key, tokens: NO_TOKENS });
      }
    }
  }

  /** With `mayMiss`, a step that needs the disk starts a fetch and is cut. */
  run(mayMiss: boolean): Pick<PiecesRun, "revision" | "mutations" | "results"> {
    const { machine, work } = this.#deps;
    const { shard, nowMs, wallMs, seed, bytesMax } = this.#request;
    const keys = new GroupKeys(machine.data, this.#deps.overlay);
    const overlay = new Overlay(keys, work.chargeTime);
    const transaction = new WriteTransaction(keys, overlay, work);
    const hasTime = work.allowance(CPU_MS_MAX, REAL_MS_MAX);
    const trial: Trial = {
      piece: { hasTime },
      random: seededRandom(seed, shard),
      wallMs: () => wallMs,
      reports: this.reports,
      waits: [],
      failedReads: () => 0,
      isInDoubt: () => true,
      undoLater: (undo) => void undo(),
      stepEnded: () => void this.#steps++,
    };
    transaction.setTime(nowMs, wallMs);
    let bytes = 0;
    try {
      const results = this.#calls.map((call) => {
        if (bytes > bytesMax || !hasTime()) return NOT_BEGUN;
        const result = this.#runPiece(call, transaction, trial, mayMiss);
        if (result.kind === "executed") bytes += transaction.writes.sizes.loggedBytes;
        return bytes > bytesMax ? NOT_BEGUN : result;
      });
      const isWhole = results.every(({ kind }) => kind === "executed");
      const mutations = isWhole ? encodeMutations(scratch, overlay.mutations) : NO_BYTES;
      return { revision: this.#revision - BATCH_REVISIONS, mutations, results };
    } finally {
      overlay.drafts.clear();
    }
  }

  #runPiece(
    call: Call & LocalCall,
    transaction: WriteTransaction,
    trial: Trial,
    mayMiss: boolean,
  ): PieceResult {
    const { machine, runner, layout, work, limits } = this.#deps;
    const { keyspace } = call;
    const limited = limits?.of(keyspace);
    const addedBytes = this.#addedBytes.get(keyspace) ?? 0;
    const roomBytes = limited?.isFull
      ? 0
      : (limited?.coordinatorRoomBytes ?? Number.POSITIVE_INFINITY) - addedBytes;
    if (machine.gate.validate(keyspace) !== undefined) return NOT_BEGUN;
    if (roomBytes <= NO_ROOM_YET && runner.beginsByAdding(call)) return NOT_BEGUN;
    const isReadOnlyCopy = (): boolean => machine.data.importKind === "readOnly";
    const policy = { limits: LOWEST_LIMITS, roomBytes, isReadOnlyCopy };
    transaction.begin(this.#request.shard, keyspace, this.#revision + 1, layout, policy);
    transaction.scope.mayMiss = mayMiss;
    this.#steps = 0;
    const result = runner.run(call, transaction, work, trial);
    this.#revision = transaction.writes.finalRevision;
    if (!(result instanceof Uint8Array) || this.#steps < call.pipeline!.steps.length)
      return { kind: "cut", step: this.#steps };
    // The finish would drop a write without a lock, and with it all writes of its shard.
    if (!transaction.writes.mutations().every(this.#isLocked)) return NOT_BEGUN;
    this.#addedBytes.set(keyspace, addedBytes + transaction.writes.sizes.addedBytes);
    return { kind: "executed", result: result.slice() };
  }

  /** Most commands write the very array that they have named. */
  readonly #isLocked = (mutation: Mutation): boolean => {
    if (!isKeyMutation(mutation)) return mutation.kind !== "clear";
    if (isHidden(mutation.keyspace)) return false;
    this.#keys ??= new Set(this.needs.map(({ key }) => key));
    if (this.#keys.has(mutation.key)) return true;
    this.#names ??= new Set(this.needs.map(({ keyspace, key }) => `${keyspace} ${nameOfBytes(key)}`));
    return this.#names.has(`${mutation.keyspace} ${nameOfBytes(mutation.key)}`);
  };
}

function callOf({ keyspace, user, isResp3, isNoTouch, commands }: SentPiece): Call & LocalCall {
  return {
    kind: "call",
    stamp: NO_SESSION,
    key: NO_BYTES,
    commands: NO_BYTES,
    pipeline: { ...decodePipeline(commands), bytes: commands.length },
    protocolVersion: isResp3 ? 3 : 2,
    keyspace,
    isNoTouch,
    caller: user === undefined ? undefined : { user, isCommand: true },
  };
}

/** The group's keys with its pending writes, as they lie below the overlay of the pieces. */
class GroupKeys implements StoredKeys {
  /** A split may separate any two shards before the finish. */
  readonly spansGroups = true;
  readonly revision = BATCH_REVISIONS;
  readonly withDependents = { has: (): boolean => true };
  readonly shards: ShardRange;
  readonly draftCache: DraftCache;
  readonly disk: DiskReads | undefined;
  readonly #data: GroupData;
  readonly #overlay: Overlay;

  constructor(data: GroupData, overlay: Overlay) {
    this.shards = data.shards;
    this.draftCache = data.draftCache;
    this.disk = data.disk;
    this.#data = data;
    this.#overlay = overlay;
  }

  set onMiss(listener: GroupData["onMiss"]) {
    this.#data.onMiss = listener;
  }

  get(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): KeyEntry | undefined {
    const entry = this.#overlay.get(shard, keyspace, key);
    if (!(entry instanceof EditedEntry)) return entry;
    // An overlay edits such an entry in place, which would change the group's own copy.
    const { value, expiresAt, revision, isCollection } = entry;
    return { value, expiresAt, revision, isCollection };
  }

  getPage(shard: ShardId, keyspace: KeyspaceId | undefined, id: number, page: number): Uint8Array {
    return this.#overlay.getPage(shard, keyspace, id, page);
  }

  findPage(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    id: number,
    page: number,
  ): Uint8Array | undefined {
    return this.#overlay.findPage(shard, keyspace, id, page);
  }

  touch(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): void {
    this.#data.touch(shard, keyspace, key);
  }

  readonly scan = refuse;
  readonly isUnchanged = refuse;
}

function refuse(): never {
  throw new TransactionAborted("BAD_REQUEST", "a step of a bundle can neither scan nor watch keys");
}
