import pc from "picocolors";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import type { Client } from "../../client/cluster-client.ts";
import { type CheckResult, diagnose, type Health } from "../../health/health.ts";
import { needsKeyCounts } from "../../health/settings.ts";
import { counted } from "../../lib/counted.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import type { Command } from "../command.ts";
import type { Look } from "../look.ts";
import type { Reply } from "../reply.ts";
import { settledStatus } from "./waiting.ts";

/** The exit codes of monitoring plugins, as in Nagios and Icinga. */
export const DOCTOR_EXIT_CODES = { ok: 0, warning: 1, critical: 2 } as const;
const COLORS = { ok: "green", warning: "yellow", critical: "red" } as const;

export const DOCTOR_COMMAND: Command = {
  name: "doctor",
  arguments: [],
  options: [],
  summary: "check the cluster, and say what to fix",
  details: [
    "The command checks nodes, redundancy, groups, scaling, disks, clocks, versions,",
    "settings, certificates, access and the age of the last backup. The exit code is",
    "0 for a healthy cluster and 1 for warnings. It is 2 for a critical problem, or",
    "if the check could not run.",
  ],
  examples: ["doctor"],
  takesKeys: false,
  failureExitCode: DOCTOR_EXIT_CODES.critical,
  plan:
    () =>
    async ({ client }) =>
      doctorReply(await measuredStatus(client), Date.now()),
};

/** Waits for current key counts if a check needs them, unless a silent node would delay every poll. */
async function measuredStatus(client: Client): Promise<ClusterStatus> {
  const status = await settledStatus(client);
  const hasSilentNode = status.nodes.some((node) => node.status === null && node.standing !== "removed");
  if (hasSilentNode || !needsKeyCounts(status)) return status;
  await client.keyspaceUsage();
  return settledStatus(client);
}

export function doctorReply(status: ClusterStatus, nowMs: number): Reply {
  const { health, checks } = diagnose(status, nowMs);
  const findings = checks.flatMap((check) => check.findings);
  const problems = findings.filter(({ severity }) => severity !== "note").length;
  const checked = status.nodes.filter((node) => node.status !== null).length;
  const summary = `${counted(problems, "problem")}, ${checked} of ${counted(status.nodes.length, "node")} checked`;
  return {
    ok: health === "ok",
    exitCode: DOCTOR_EXIT_CODES[health],
    text: (look) =>
      [`${painted(health, look)}: ${summary}`, "", ...checks.flatMap((check) => linesOf(check, look))].join(
        "\n",
      ),
    json: () => ({ health, checks }),
  };
}

function painted(health: Health, look: Look): string {
  return pc.createColors(look.colors)[COLORS[health]](health);
}

/** Findings with the same remedy share its line. */
function linesOf({ name, health, findings }: CheckResult, look: Look): string[] {
  const details = [...Map.groupBy(findings, ({ remedy }) => remedy)].flatMap(([remedy, group]) => [
    ...group.map(({ node, cause }) => `  ${node === null ? "" : `${node}: `}${cause}`),
    `    ${remedy}`,
  ]);
  return [`${name}: ${painted(health, look)}`, ...details.map(escapeControls)];
}
