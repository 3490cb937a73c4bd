/** The reply to `version`. */
import { nameOf, THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { upgradeText, versionsOf } from "../../health/upgrade.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";

const UNKNOWN = "-";

export function versionReply(status: ClusterStatus): Reply {
  const { version, featureLevel } = THIS_PROGRAM;
  const client = { version, featureLevel };
  const nodes = versionsOf(status);
  return {
    ok: true,
    text: (look) => {
      const table = plainTable(["node", "version"], look);
      for (const node of nodes) table.push([node.id, node.version ?? UNKNOWN]);
      return [
        `client: ${nameOf(THIS_PROGRAM)}`,
        `cluster: feature level ${status.featureLevel}`,
        ...upgradeText(status),
        "",
        table.toString(),
      ].join("\n");
    },
    json: () => ({ client, featureLevel: status.featureLevel, upgrade: status.upgrade, nodes }),
  };
}
