import type { JSX } from "preact";
import type { DiskLoad } from "../../../protocol/client/status-messages.ts";
import { isLimiting } from "../../health/disk-limits.ts";
import { percent } from "../../health/figures.ts";
import { Card, Stat } from "../controls.tsx";
import { count, milliseconds } from "../format.ts";

/** How much the disk delays the requests of a node. */
export function Disk({ load }: { readonly load: DiskLoad }): JSX.Element {
  return (
    <Card title="Disk">
      <dl class="stats">
        <Stat label="Reads in flight" note={`${count(load.readsQueued)} queued`}>
          {count(load.readsInFlight)}
        </Stat>
        <Stat label="Read latency" note="mean of the last minute">
          {milliseconds(load.readMs)}
        </Stat>
        <Share label="Busy with reads" share={load.busyShare} />
        <Share label="Blocked by reads" share={load.blockedShare} />
        <Share label="Writes held back" share={load.heldShare} />
      </dl>
    </Card>
  );
}

function Share({ label, share }: { readonly label: string; readonly share: number }): JSX.Element {
  return (
    <Stat label={label} tone={isLimiting(share) ? "warning" : undefined} note="of the last minute">
      {percent(share)}
    </Stat>
  );
}
