import type { JSX } from "preact";
import type { ScrubStatus } from "../../../protocol/client/scrub-status.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { checkDamage, scrubText } from "../../health/damage.ts";
import { Badge, Card } from "../controls.tsx";

/** The damage that a node knows of, and its scrub. */
export function Damage(props: { readonly status: NodeStatus; readonly scrub: ScrubStatus }): JSX.Element {
  const nowMs = Date.now();
  const findings = [...checkDamage(props.status, nowMs)];
  return (
    <Card title="Damage" aside={findings.length === 0 && <Badge tone="ok">none found</Badge>}>
      {findings.map(({ cause, remedy }) => (
        <p key={cause}>
          <b>{`${props.status.id}: ${cause}.`}</b> {remedy}
        </p>
      ))}
      <p class="muted">Scrubs: {scrubText(props.scrub, nowMs)}.</p>
    </Card>
  );
}
