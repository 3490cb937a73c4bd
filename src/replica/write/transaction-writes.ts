import { LAST_TYPE_OF_LEVEL_9 } from "../../../protocol/key-types.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { StepLimits } from "../../../protocol/step-limits.ts";
import type { DecodedCollection } from "../../data/decoded-collection.ts";
import {
  keyspaceFull,
  needsUpgrade,
  readOnlyCopy,
  TransactionAborted,
  transactionTooLarge,
} from "../../data/errors.ts";
import type { Work } from "../../data/work-meter.ts";
import { holdsReceipts } from "../state/hidden-keyspaces.ts";
import { compactMutations, loggedBytesOf } from "./compact-mutations.ts";
import type { Overlay } from "./overlay.ts";
import { shrinksKeyspace } from "./size-change.ts";
import { UNRESTRICTED, type WritePolicy } from "./write-policy.ts";
import { type SizeMark, WriteSizes } from "./write-sizes.ts";

/** The state of a transaction at `beginAttempt`. */
interface Attempt {
  /** The position in the overlay. */
  readonly start: number;
  /** The step's mutations before `start`. They are copied only if `#compact` is about to replace some. */
  earlier: readonly Mutation[] | undefined;
  readonly newIds: number;
  readonly sizes: SizeMark;
}

/**
 * The mutations of the current transaction, which are the last ones of the overlay. This class admits them
 * under the transaction's policy, and undoes them. `Transaction` describes the methods of the same names.
 */
export class TransactionWrites {
  readonly sizes = new WriteSizes();
  readonly #overlay: Overlay;
  readonly #work: Work;
  #policy = UNRESTRICTED;
  #revision = 0;
  #newIds = 0;
  #copiedBytesBefore = 0;
  /** The positions in the overlay of the transaction's first mutation and of its savepoint. */
  #start = 0;
  #savepoint = 0;
  #attempt: Attempt | undefined;
  #isReadOnlyCopy = false;
  #isImportStep = false;
  /** Whether `reserve` must refuse the current step if it has written to `fullShards`. */
  #needsRoom = false;

  constructor(overlay: Overlay, work: Work) {
    this.#overlay = overlay;
    this.#work = work;
  }

  get policy(): WritePolicy {
    return this.#policy;
  }

  get revision(): number {
    return this.#revision;
  }

  /**
   * The group's revision after this transaction. It equals `revision` unless the transaction creates several
   * collections. Each needs a revision number as its id: three collections take `revision`, `revision + 1`
   * and `revision + 2`.
   */
  get finalRevision(): number {
    return this.#revision + Math.max(0, this.#newIds - 1);
  }

  /** The size of the values and pages that the transaction has edited, or has made the overlay copy. */
  get heldBytes(): number {
    return this.sizes.editedBytes + this.#overlay.copiedBytes - this.#copiedBytesBefore;
  }

  get lacksRoom(): boolean {
    // In a full keyspace, the writes so far may have freed space, which shows only once they are applied.
    const mayHaveFreed = this.#policy.onRefusal !== undefined && this.#overlay.mutations.length > this.#start;
    return mayHaveFreed || this.sizes.addedBytes >= this.#policy.roomBytes;
  }

  mutations(): readonly Mutation[] {
    return this.#overlay.mutations.slice(this.#start);
  }

  /** The transaction has begun even if `policy.isReadOnlyCopy` throws. */
  begin(revision: number, policy: WritePolicy): void {
    this.#revision = revision;
    this.#policy = policy;
    this.#copiedBytesBefore = this.#overlay.copiedBytes;
    this.#newIds = 0;
    this.savepoint();
    this.#start = this.#savepoint;
    this.sizes.begin(policy.limits);
    this.#isReadOnlyCopy = policy.isReadOnlyCopy?.() ?? false;
  }

  newCollectionId(): number {
    return this.#revision + this.#newIds++;
  }

  /** Lets the current step write to a read-only copy. */
  allowImport(): void {
    this.#isImportStep = true;
  }

  /** See `Overlay.add`. */
  add(mutation: Mutation, draft?: DecodedCollection): void {
    const overlay = this.#overlay;
    overlay.add(mutation, this.#revision, draft);
    // A script will soon look up another key.
    if (this.#attempt !== undefined) overlay.updateIndex();
    if (holdsReceipts(mutation.keyspace)) return;
    if (this.#isReadOnlyCopy && !this.#isImportStep) throw readOnlyCopy();
    const { limits } = this.#policy;
    const type = mutation.kind === "put" && mutation.isCollection ? mutation.value[0]! : 0;
    if (type > LAST_TYPE_OF_LEVEL_9) this.expectLevel10("this data type");
    const { step } = this.sizes;
    step.mutations += loggedBytesOf(mutation);
    // Overwritten mutations do not count toward the size limit, so `#compact` removes them. Wait until twice
    // the limit, or a transaction near the limit would compact after every write. `reserve` enforces the
    // exact limit after the command.
    if (step.mutations > 2 * limits.stepBytesMax) this.#compact();
    // Each mutation takes memory, which the usual CPU limits bound implicitly.
    if (overlay.mutations.length - this.#savepoint > limits.mutationsMax && this.#work.isLong)
      throw tooManyMutations(limits);
  }

  reserve(replyBytes: number): void {
    if (this.#needsRoom) this.expectRoom(false);
    this.sizes.step.reply += replyBytes;
    if (this.sizes.stepLoggedBytes > this.#policy.limits.stepBytesMax) this.#compact();
  }

  expectLevel10(subject: string): void {
    if (this.#policy.hasLevel10?.() === false) throw needsUpgrade(subject);
  }

  expectRoom(unlessShrunk: boolean): void {
    const { onRefusal, fullShards } = this.#policy;
    if (onRefusal === undefined) return;
    if (
      fullShards !== undefined &&
      !this.#stepMutations().some((m) => mayGrow(m) && fullShards.has(m.shard))
    ) {
      this.#needsRoom = true;
      return;
    }
    if (unlessShrunk && shrinksKeyspace(this.#overlay, this.#savepoint, this.#revision, fullShards)) return;
    onRefusal();
    throw keyspaceFull();
  }

  savepoint(): void {
    this.#savepoint = this.#overlay.mutations.length;
    this.#isImportStep = false;
    this.#needsRoom = false;
    this.#attempt = undefined;
    this.sizes.nextStep();
  }

  rollBack(): void {
    this.#overlay.truncate(this.#savepoint);
    this.#needsRoom = false;
    this.#attempt = undefined;
    this.sizes.rollBack();
  }

  /** Undoes all writes, including those before a savepoint. */
  abort(): void {
    this.#savepoint = this.#start;
    this.rollBack();
  }

  beginAttempt(): void {
    const start = this.#overlay.mutations.length;
    this.#attempt = { start, earlier: undefined, newIds: this.#newIds, sizes: this.sizes.mark() };
  }

  undoAttempt(): void {
    const { start, earlier, newIds, sizes } = this.#attempt!;
    if (earlier === undefined) this.#overlay.truncate(start);
    else this.#replaceStep(earlier);
    this.#newIds = newIds;
    this.sizes.returnTo(sizes);
  }

  /** Removes the mutations that later ones have overwritten. Throws if the step still exceeds the limit. */
  #compact(): void {
    const attempt = this.#attempt;
    if (attempt !== undefined)
      attempt.earlier ??= this.#overlay.mutations.slice(this.#savepoint, attempt.start);
    const kept = compactMutations(this.#stepMutations());
    this.#replaceStep(kept);
    const { limits } = this.#policy;
    const { step } = this.sizes;
    step.mutations = kept.reduce((sum, mutation) => sum + loggedBytesOf(mutation), 0);
    if (this.sizes.stepLoggedBytes <= limits.stepBytesMax) return;
    throw transactionTooLarge(limits, step.reply > step.mutations ? step.reply : undefined);
  }

  #stepMutations(): readonly Mutation[] {
    return this.#overlay.mutations.slice(this.#savepoint);
  }

  #replaceStep(mutations: readonly Mutation[]): void {
    this.#overlay.truncate(this.#savepoint);
    for (const mutation of mutations) this.#overlay.add(mutation, this.#revision);
  }
}

function mayGrow({ kind }: Mutation): boolean {
  return kind === "put" || kind === "splice" || kind === "editPage";
}

function tooManyMutations({ mutationsMax, remedy }: StepLimits): TransactionAborted {
  return new TransactionAborted(
    "TOO_LARGE",
    `a long command, transaction or script may make at most ${mutationsMax} changes; nothing was changed. Divide the work${remedy}`,
  );
}
