import type { KeyspaceUsage } from "../../protocol/client/keyspace-usage.ts";
import { sumUsage } from "../../protocol/client/usage-sums.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";

const POLL_MS = 200;
const POLLS_MAX = 25;

/** Like `sumUsage`, but waits a few seconds for nodes that still renew their estimates. */
export async function currentUsage(
  status: () => Promise<ClusterStatus>,
  pause: (ms: number) => Promise<void>,
): Promise<readonly KeyspaceUsage[]> {
  for (let polls = 1; ; polls++) {
    const found = await status();
    const isOld = ({ status }: ClusterStatus["nodes"][number]): boolean =>
      status?.keyspaces !== undefined &&
      (status.keyspaces.ageMs ?? Number.POSITIVE_INFINITY) > polls * POLL_MS;
    if (polls === POLLS_MAX || !found.nodes.some(isOld)) return sumUsage(found);
    await pause(POLL_MS);
  }
}
