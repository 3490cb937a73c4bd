/** When the cluster's feature level rises (`protocol/feature-level.ts`), and what it waits for. */
import {
  type FeatureLevel,
  FIRST_LEVEL,
  LOWEST_LEVEL,
  nameOf,
  type Program,
  THIS_LEVEL,
  THIS_PROGRAM,
} from "../../../protocol/feature-level.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import type { ClusterMetadata, Programs, SystemCommand } from "../system/cluster-metadata.ts";

/** By node that receives the log of the system group: what runs there; `undefined`: not known. */
export type KnownPrograms = ReadonlyMap<NodeId, Program | undefined>;

/**
 * Returns the command that raises the level as far as all nodes support it, or that notes which versions run
 * now. Returns `undefined` if neither is needed.
 */
export function levelCommand(metadata: ClusterMetadata, known: KnownPrograms): SystemCommand | undefined {
  const raise = commonLevelOf(known);
  if (raise.featureLevel.level > metadata.featureLevel.level)
    return { kind: "raiseLevel", to: raise.featureLevel, programs: raise.programs };
  const news = [...known].flatMap(([node, program]) =>
    program === undefined || Bun.deepEquals(metadata.programs[node], program) ? [] : [[node, program]],
  );
  return news.length === 0 ? undefined : { kind: "notePrograms", programs: Object.fromEntries(news) };
}

/**
 * Returns the highest level that all the nodes support, and their programs. A node that is unknown or too old
 * counts as supporting `LOWEST_LEVEL`, because it must be upgraded before it can connect. So the data of an
 * old cluster opens even if a member never returns.
 */
export function commonLevelOf(known: KnownPrograms): {
  readonly featureLevel: FeatureLevel;
  readonly programs: Programs;
} {
  const programs = [...known].map(([node, program]): [NodeId, Program] => [
    node,
    {
      version: "unknown",
      ...program,
      featureLevel: Math.max(program?.featureLevel ?? 0, LOWEST_LEVEL.level),
    },
  ]);
  const areAllUpgraded = programs.every(([, { featureLevel }]) => featureLevel >= THIS_LEVEL.level);
  return { featureLevel: areAllUpgraded ? THIS_LEVEL : LOWEST_LEVEL, programs: Object.fromEntries(programs) };
}

/**
 * Returns the refusal for a node whose program is too old for a cluster at `level`, or else `undefined`. Only
 * the first release announces no program.
 */
export function faultOfProgram(
  node: NodeId,
  program: Program | undefined,
  { level, since }: FeatureLevel,
): string | undefined {
  const found = program ?? { version: FIRST_LEVEL.since, featureLevel: FIRST_LEVEL.level };
  const runs = `${node} runs ${nameOf(found)}`;
  if (found.featureLevel < LOWEST_LEVEL.level && level < THIS_LEVEL.level) {
    return (
      `${runs}, but Flotilla ${THIS_PROGRAM.version} works only with nodes of ${LOWEST_LEVEL.since} or later: ` +
      `stop every node that is older, and start it with Flotilla ${THIS_PROGRAM.version}`
    );
  }
  if (found.featureLevel >= level) return undefined;
  return `${runs}, but the cluster uses feature level ${level}: start ${node} with Flotilla ${since} or later`;
}

/**
 * The highest level that a node supports, and the nodes that keep the cluster below it; `null`: the cluster
 * has it already.
 */
export function upgradeOf(
  metadata: ClusterMetadata,
  known: KnownPrograms,
): NonNullable<ClusterStatus["upgrade"]> | null {
  const current = metadata.featureLevel.level;
  const level = Math.max(current, ...Array.from(known.values(), (program) => program?.featureLevel ?? 0));
  if (level === current) return null;
  const waitsFor = [...known].filter(([, program]) => (program?.featureLevel ?? 0) < level);
  return { featureLevel: level, waitsFor: waitsFor.map(([node]) => node) };
}
