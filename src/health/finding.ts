/** A `note` needs no action, and does not affect the exit code. */
export type Severity = "note" | "warning" | "critical";

export interface Finding {
  readonly severity: Severity;
  /** `null`: the finding concerns the whole cluster. */
  readonly node: string | null;
  readonly cause: string;
  readonly remedy: string;
}

export function finding(severity: Severity, node: string | null, cause: string, remedy: string): Finding {
  return { severity, node, cause, remedy };
}
