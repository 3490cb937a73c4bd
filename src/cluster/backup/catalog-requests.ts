/** The requests of a backup that the leader of the system group answers. */

import { encodeObject } from "../../../protocol/cbor-object.ts";
import type { ReadCatalog, RecordBackup } from "../../../protocol/client/backup-requests.ts";
import { historyOf } from "../../../protocol/client/feed-history.ts";
import { RESTORING } from "../../../protocol/client/restore-messages.ts";
import type { ClientResponse, NodeStatus } from "../../../protocol/messages.ts";
import { type Catalog, protectionsOf } from "../../backup/format/catalog.ts";
import type { Clock } from "../../env/env.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { Membership } from "../membership/membership.ts";
import type { SystemRequestHandler } from "../system/system-requests.ts";

interface Dependencies {
  readonly clock: Pick<Clock, "wallMs">;
  readonly host: Pick<ReplicaHost, "systemReplica">;
  readonly membership: Pick<Membership, "metadata">;
  readonly status: () => NodeStatus;
}

const DONE: ClientResponse = { kind: "boolean", value: true };

export function catalogHandlers({ clock, host, membership, status }: Dependencies): {
  readonly readCatalog: SystemRequestHandler<ReadCatalog>;
  readonly recordBackup: SystemRequestHandler<RecordBackup>;
} {
  return {
    readCatalog: {
      decide: ({ known }) => {
        const { version, clusterId, keyspaces, users, requirements, functions } = membership.metadata;
        if (membership.metadata.restore?.isRunning) return RESTORING;
        if (version === known) return { kind: "value", value: undefined, ageMs: 0 };
        const live = keyspaces.live.map(({ token: _, ...keyspace }) => keyspace);
        const indexes = membership.metadata.indexes?.live ?? [];
        const node = status();
        const catalog: Catalog = {
          timeMs: host.systemReplica.logTimeMs,
          keyspaces: {
            next: keyspaces.next,
            drops: keyspaces.drops,
            live,
            ...(keyspaces.defaultLimit && { defaultLimit: keyspaces.defaultLimit }),
            ...(keyspaces.defaultRedeliver !== undefined && { defaultRedeliver: keyspaces.defaultRedeliver }),
          },
          users,
          requirements,
          protections: protectionsOf(node),
          functions: functions.libraries,
          ...(indexes.length > 0 && { indexes }),
          settings: node.settings,
          isPinned: false,
        };
        return {
          kind: "value",
          value: new Uint8Array(
            encodeObject({ version, clusterId, history: historyOf(membership.metadata), catalog }),
          ),
          ageMs: 0,
        };
      },
    },
    recordBackup: {
      decide: (request) => {
        // A time in the future would hide missing backups until then.
        const timeMs = Math.min(request.timeMs, Math.floor(clock.wallMs()));
        const answer = () => ((membership.metadata.backupMs ?? 0) >= timeMs ? DONE : undefined);
        return answer() ?? { kind: "proposal", command: { kind: "recordBackup", timeMs }, answer };
      },
    },
  };
}
