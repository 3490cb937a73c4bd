import type { ComponentChildren, JSX } from "preact";
import { isElecting } from "../../health/electing.ts";
import type { Finding } from "../../health/finding.ts";
import type { Overview } from "../../health/overview.ts";
import { counted } from "../../lib/counted.ts";
import { Badge } from "../controls.tsx";
import { sentence } from "../format.ts";

const NAMES = new Intl.ListFormat("en-US");
const NAMED_NODES_MAX = 4;

/** The health of the cluster in one sentence, and the findings of `flotilla doctor` with their remedies. */
export function HealthSummary({ overview }: { readonly overview: Overview }): JSX.Element {
  const all = overview.checks.flatMap(({ findings }) => findings);
  const having = (severity: Finding["severity"]): Finding[] => all.filter((it) => it.severity === severity);
  const problems = [...having("critical"), ...having("warning")];
  // These notes explain why the cluster is slow, so they are not folded away.
  const limits = overview.checks.find(({ name }) => name === "scaling")?.findings ?? [];
  const shown = [...problems, ...limits];
  const notes = having("note").filter((note) => !limits.includes(note));
  return (
    <section class={`card health ${overview.health}`} aria-label="Health">
      <h1 aria-live="polite">{summaryOf(overview, problems.length)}</h1>
      {shown.length > 0 && <Findings findings={shown} />}
      {notes.length > 0 && (
        <details>
          <summary>{counted(notes.length, "note")}</summary>
          <Findings findings={notes} />
        </details>
      )}
    </section>
  );
}

function summaryOf({ health, self, status }: Overview, problems: number): string {
  const { available, nodes, redundancy } = status;
  const down = nodes
    .filter((node) => node.status === null && node.standing !== "removed")
    .map(({ id }) => id);
  const names = down.length > NAMED_NODES_MAX ? `${down.length} nodes` : NAMES.format(down);
  if (status.shards.length === 0) return "The cluster is waiting for its first nodes.";
  if (isElecting(status)) return "An election is in progress, and writes wait for the new leader.";
  if (available < 1) {
    // Leaderless keyspaces may work without a majority.
    const key = nodes.some((node) => node.status?.leaderless) ? "key of a Raft keyspace" : "key";
    const part = available === 0 ? `No ${key} can be written` : "Some keys cannot be written";
    // The node may itself be the one that is cut off.
    return down.length === 0
      ? `${part}: their shards have no leader.`
      : `${part}: ${self} cannot reach ${names}.`;
  }
  if (health === "critical") return "The cluster needs attention now.";
  if (down.length > 0)
    return `All keys are available, but ${names} ${down.length === 1 ? "is" : "are"} down.`;
  if (health === "warning")
    return `All keys are available, but the cluster has ${counted(problems, "warning")}.`;
  const spare = redundancy.toleratedFailures;
  return spare === 0
    ? "All keys are available, but the cluster cannot survive the failure of a node."
    : `All keys are available, and stay so if any ${spare === 1 ? "one node fails" : `${spare} nodes fail`}.`;
}

function Findings({ findings }: { readonly findings: readonly Finding[] }): JSX.Element {
  return (
    <ul class="findings">
      {findings.map(({ severity, node, cause, remedy }) => (
        <li key={`${node} ${cause}`}>
          <Badge tone={severity === "note" ? "neutral" : severity}>{severity}</Badge>
          <div>
            <p>{node === null ? sentence(cause) : `${node}: ${cause}.`}</p>
            <p class="muted">{withCommand(remedy)}</p>
          </div>
        </li>
      ))}
    </ul>
  );
}

/** A command follows a colon, and ends its remedy. */
function withCommand(remedy: string): ComponentChildren {
  const [text, command] = remedy.split(/(?<=: )(?=flotilla )/);
  return (
    <>
      {text}
      {command && <code>{command}</code>}
    </>
  );
}
