/** When the cluster's feature level rises (`protocol/features.ts`), and what it waits for. */
import { featureLevel, levelOf, type Program } from "../../../protocol/features.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import type { ClusterMetadata, Programs, SystemCommand } from "../system/cluster-metadata.ts";

/** By node that receives the log of the system group: what runs there; `undefined`: not known. */
export type KnownPrograms = ReadonlyMap<NodeId, Program | undefined>;

/**
 * The command that raises the level as far as all nodes support it, or notes which versions run now;
 * `undefined`: neither is needed. Both are commands that the first release can't read, so none is returned
 * before every node supports them.
 */
export function levelCommand(metadata: ClusterMetadata, known: KnownPrograms): SystemCommand | undefined {
  const current = metadata.featureLevel.level;
  const supported = Math.min(...Array.from(known.values(), (program) => program?.featureLevel ?? current));
  const programs: Programs = Object.fromEntries(
    [...known].flatMap(([node, program]) => (program === undefined ? [] : [[node, program]])),
  );
  if (supported > current) return { kind: "raiseLevel", to: featureLevel(supported), programs };
  const isNew = ([node, program]: [string, Program]) => {
    const noted = metadata.programs[node];
    const isSame = noted?.version === program.version && noted.featureLevel === program.featureLevel;
    return !isSame || noted.stepMib !== program.stepMib;
  };
  const news = Object.entries(programs).filter(isNew);
  if (current < levelOf("programs").level || news.length === 0) return undefined;
  return { kind: "notePrograms", programs: Object.fromEntries(news) };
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
