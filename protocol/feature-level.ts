/**
 * The feature level says which formats all nodes of a cluster understand.
 *
 * The system group stores the cluster's level, and raises it when every member supports the next one. It
 * never falls. A node works with peers of its own level and of the one before, so a cluster upgrades by one
 * version while it serves. A format of `THIS_LEVEL` must therefore stay unused until the cluster has that
 * level.
 *
 * `docs/internals/adding-a-feature.md` says how to add a format.
 */

import { version } from "../package.json";
import { FatalError } from "../src/lib/fatal-error.ts";
import { list, optional, type RecordOf, record, text, whole } from "./schema.ts";
import { STEP_MIB_MIN } from "./step-limits.ts";

/** The version of Flotilla that a node runs. It supports `featureLevel` and all earlier levels. */
export interface Program extends RecordOf<typeof program> {}
const program = {
  version: text,
  featureLevel: whole(1, 65_535),
  /** The node's `--step-mib`. A stored program may lack it. */
  stepMib: optional(whole(STEP_MIB_MIN, 65_535)),
  /** The node's `--keep-redelivery-off`. */
  keepRedeliveryOff: optional(list(text)),
};
export const programSchema = record<Program>(program);

/** A feature level, and the first version that supports it. */
export interface FeatureLevel extends RecordOf<typeof featureLevelFields> {}
const featureLevelFields = { level: whole(1, 65_535), since: text };
export const featureLevelSchema = record<FeatureLevel>(featureLevelFields);

/** The level of metadata that states none. */
export const FIRST_LEVEL: FeatureLevel = { level: 1, since: "0.1.0" };

/** The features of this level stay off while a node of the previous release is a member. */
export const LEVEL_10: FeatureLevel = { level: 10, since: "0.10.0" };

/** The level of this version. */
export const THIS_LEVEL: FeatureLevel = LEVEL_10;

/** The lowest level that a peer may have, and at which a node serves clients. */
export const LOWEST_LEVEL: FeatureLevel = { level: 9, since: "0.9.0" };

export const THIS_PROGRAM: Program = { version, featureLevel: THIS_LEVEL.level };

/** Stored data or the cluster needs a newer version than this one. The node must stop, and change nothing. */
export class NewerVersionError extends FatalError {
  override readonly name = "NewerVersionError";
}

/** Throws `NewerVersionError` if this version does not support the level that `subject` needs. */
export function expectSupport(subject: string, needed: FeatureLevel): void {
  if (needed.level <= THIS_LEVEL.level) return;
  throw new NewerVersionError(
    `${subject} needs feature level ${needed.level}, but this node runs ${nameOf(THIS_PROGRAM)}: nothing was changed; ` +
      `start the node with Flotilla ${needed.since} or later`,
  );
}

/** Formats a version for messages, for example `Flotilla 0.2.0 (feature level 2)`. */
export function nameOf({ version: name, featureLevel: level }: Program): string {
  return `Flotilla ${name} (feature level ${level})`;
}
