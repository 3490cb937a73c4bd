/** The reply to `verify`. */

import pc from "picocolors";
import type { ClusterStatus, NodeStatus } from "../../../protocol/messages.ts";
import { checkDisputes, checkFiles } from "../../health/damage.ts";
import { counted } from "../../lib/counted.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import type { Reply } from "../reply.ts";

/** The number of the pass that a node has begun, or why it has begun none. */
export type Attempt =
  | { readonly pass: number; readonly obstacle?: undefined }
  | { readonly pass?: undefined; readonly obstacle: string };

interface Verdict {
  readonly result: keyof typeof COLORS;
  readonly details: readonly string[];
}

const COLORS = { intact: "green", damaged: "red", unchecked: "yellow" } as const;

export function verifyReply(cluster: ClusterStatus, attempts: ReadonlyMap<string, Attempt>): Reply {
  const nodes = Array.from(attempts, ([id, attempt]) => {
    const status = cluster.nodes.find((node) => node.id === id)?.status ?? null;
    return { id, ...verdictOf(status, attempt) };
  });
  const named = (result: Verdict["result"]): string[] => {
    const ids = nodes.filter((node) => node.result === result).map(({ id }) => id);
    return ids.length === 0 ? [] : [`${result}: ${ids.join(", ")}`];
  };
  const ofNodes = [...named("damaged"), ...named("unchecked")];
  const replicas = comparisonProblems(cluster, attempts, ofNodes.length === 0);
  const problems = [...ofNodes, ...replicas];
  return {
    ok: problems.length === 0,
    text: (look) => {
      const colors = pc.createColors(look.colors);
      const lines = nodes.flatMap(({ id, result, details }) => [
        `${id}: ${colors[COLORS[result]](result)}`,
        ...details.map((line) => `  ${escapeControls(line)}`),
      ]);
      return [...lines, "", problems.join("; ") || `no damage on ${counted(nodes.length, "node")}`].join(
        "\n",
      );
    },
    json: () => ({ nodes, replicas }),
  };
}

/** What the passes could not settle. A replica that differs from a majority is in the verdict on its node. */
function comparisonProblems(
  cluster: ClusterStatus,
  attempts: ReadonlyMap<string, Attempt>,
  areIntact: boolean,
): string[] {
  const nodes = cluster.nodes.filter(
    ({ id, status }) =>
      (status?.scrub.last?.number ?? 0) >= (attempts.get(id)?.pass ?? Number.POSITIVE_INFINITY),
  );
  const passes = nodes.map(({ status }) => status!.scrub.last!);
  const covered = passes.reduce((sum, pass) => sum + pass.comparedShards + pass.disputedShards.length, 0);
  const left = cluster.shards.filter(({ lag }) => lag.length > 1).length - covered;
  return [
    ...Array.from(checkDisputes({ ...cluster, nodes }), ({ cause }) => cause),
    ...(left > 0
      ? [`${counted(left, "shard")} not compared on all replicas, because ${obstacleOf(cluster, areIntact)}`]
      : []),
  ];
}

/** Why shards were not compared, and the remedy. The nodes report only how many they have compared. */
function obstacleOf({ shards }: ClusterStatus, areIntact: boolean): string {
  if (shards.some(({ leader }) => leader === null))
    return "a Raft group has no leader. Start a majority of its nodes, and run verify again.";
  return areIntact
    ? "a replica could not take part, as during a move or with a full disk. Run doctor, and then verify again."
    : "a node was down, damaged or being rebuilt. Run verify again when status shows that all replicas work.";
}

function verdictOf(status: NodeStatus | null, { pass, obstacle }: Attempt): Verdict {
  const unchecked = (reason: string): Verdict => ({ result: "unchecked", details: [reason] });
  if (status === null) return unchecked(obstacle ?? "it stopped responding during its scrub");
  const { scrub } = status;
  const findings = [...checkFiles(status)];
  if (findings.length > 0)
    return { result: "damaged", details: findings.flatMap(({ cause, remedy }) => [cause, remedy]) };
  if (pass === undefined) return unchecked(obstacle);
  if (scrub.last === undefined || scrub.last.number < pass)
    return unchecked("a restart interrupted its scrub");
  const { damagedFiles, uncheckedFiles } = scrub.last;
  if (damagedFiles > 0)
    return {
      result: "damaged",
      details: [`had ${counted(damagedFiles, "damaged file")}, and has repaired itself`],
    };
  if (uncheckedFiles > 0)
    return unchecked(`it could not read ${counted(uncheckedFiles, "file")}; its log says why`);
  return { result: "intact", details: [] };
}
