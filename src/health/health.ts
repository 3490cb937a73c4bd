/** The health of a cluster, as `flotilla doctor` and the console show it. */
import type { ClusterStatus } from "../../protocol/messages.ts";
import { CHECKS } from "./checks.ts";
import type { Finding } from "./finding.ts";

export type Health = "ok" | "warning" | "critical";

export interface Diagnosis {
  readonly health: Health;
  readonly checks: readonly CheckResult[];
}

export interface CheckResult {
  readonly name: string;
  readonly health: Health;
  readonly findings: readonly Finding[];
}

export function diagnose(status: ClusterStatus, nowMs: number): Diagnosis {
  const checks = Object.entries(CHECKS).map(([name, check]): CheckResult => {
    const findings = [...check(status, nowMs)];
    return { name, health: healthOf(findings), findings };
  });
  return { health: healthOf(checks.flatMap(({ findings }) => findings)), checks };
}

function healthOf(findings: readonly Finding[]): Health {
  return (
    (["critical", "warning"] as const).find((health) =>
      findings.some(({ severity }) => severity === health),
    ) ?? "ok"
  );
}
