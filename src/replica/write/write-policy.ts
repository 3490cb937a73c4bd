import { HIGHEST_LIMITS, type StepLimits } from "../../../protocol/step-limits.ts";
import type { FullShards } from "./size-change.ts";

/** What one transaction may write. */
export interface WritePolicy {
  readonly limits: StepLimits;
  /** The bytes that are left below the keyspace's size limit. */
  readonly roomBytes: number;
  /**
   * Set if the keyspace has reached its size limit. The transaction then refuses commands that may add data,
   * and reports each refusal through this callback.
   */
  readonly onRefusal?: (() => void) | undefined;
  /**
   * The coordinator sets this with `onRefusal`, because only some groups may be full. A step is then refused
   * only if it writes to one of these shards.
   */
  readonly fullShards?: FullShards | undefined;
  /**
   * Whether the group is a read-only copy that `flotilla import` keeps up to date. A write then throws,
   * unless its step has first called `setImportMark`, as the import does. It may throw if the disk is
   * damaged.
   */
  readonly isReadOnlyCopy?: (() => boolean) | undefined;
  /** If it returns `false`, a write that a node of 0.9.0 would not understand throws. */
  readonly hasLevel10?: (() => boolean) | undefined;
}

/** For writes that were checked when they were admitted. */
export const UNRESTRICTED: WritePolicy = {
  limits: { ...HIGHEST_LIMITS, stepBytesMax: Number.POSITIVE_INFINITY },
  roomBytes: Number.POSITIVE_INFINITY,
};
