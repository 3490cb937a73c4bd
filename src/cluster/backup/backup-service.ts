/**
 * Serves the data of a backup. Any node takes the requests and passes them on, so a client needs only one
 * address.
 */

import { encodeObject } from "../../../protocol/cbor-object.ts";
import {
  BACKUP_WINDOW,
  type OpenBackup,
  type ReadRecords,
} from "../../../protocol/client/backup-requests.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { RequestTo } from "../../../protocol/client/request-kinds.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import { keyAfter } from "../../../protocol/key-after.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import type { ClientResponse, Exists } from "../../../protocol/messages.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import { quoteKey } from "../../../protocol/quote-key.ts";
import type { GroupHead } from "../../backup/format/manifest.ts";
import type { Clock } from "../../env/env.ts";
import type { LeaderlessService } from "../../leaderless/leaderless-service.ts";
import type { RecordScan } from "../../leaderless/scan-coordinator.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import { RowCursor } from "../../replica/snapshot/row-cursor.ts";
import type { Keyspaces } from "../keyspaces.ts";
import type { LeaderHints } from "../leader-hints.ts";
import type { Membership } from "../membership/membership.ts";
import { BackupStreams, type BackupStreamsDependencies } from "./backup-streams.ts";

export interface BackupServiceDependencies extends BackupStreamsDependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer" | "endOfTurn">;
  readonly self: NodeId;
  readonly host: Pick<ReplicaHost, "replicaOf" | "handover">;
  readonly leaders: Pick<LeaderHints, "leaderOf" | "refused">;
  readonly membership: Pick<Membership, "metadata">;
  readonly network: Pick<PeerNetwork, "forward">;
  readonly keyspaces: Pick<Keyspaces, "refusal" | "quorumSettings">;
  readonly leaderless: Pick<LeaderlessService, "host">;
}

type Reply = (response: ClientResponse) => void;

const RECORDS_PER_PAGE = 500;
const RECORD_BYTES_MAX = CLIENT_FRAME_BYTES_MAX - 1024;
const FIRST_KEY = new Uint8Array(0);
const LEADERSHIP_CHECK: Exists = { kind: "exists", key: FIRST_KEY, consistency: "linearizable" };
const NO_LEADER = errorResponse("UNAVAILABLE", "this node knows no leader of the shard; try again");
const OPENING = errorResponse("UNAVAILABLE", "this node is opening its leaderless keyspaces; try again");

export class BackupService {
  readonly #deps: BackupServiceDependencies;
  readonly #streams: BackupStreams;

  constructor(deps: BackupServiceDependencies) {
    this.#deps = deps;
    this.#streams = new BackupStreams(deps);
  }

  execute(request: RequestTo<"backup">, sink: ReplySink, requestId: number): void {
    const { host, membership, network, self } = this.#deps;
    const reply: Reply = (response) => sink.reply(requestId, response);
    if (request.kind === "readBackup") {
      if (request.node === self) this.#streams.read(request, reply);
      else network.forward(request.node, request, sink, requestId);
      return;
    }
    const replica = host.replicaOf(request.shard);
    if (request.shard >= membership.metadata.settings.shards)
      reply(errorResponse("BAD_REQUEST", `there is no shard ${request.shard}`));
    else if (replica?.isLeader !== true) this.#forwardToLeader(request, reply);
    else if (request.kind === "openBackup") this.#open(replica, request, reply);
    else this.#readRecords(request, reply);
  }

  closeSnapshots(): void {
    this.#streams.closeAll();
  }

  #forwardToLeader(request: OpenBackup | ReadRecords, reply: Reply): void {
    const { leaders, network, self } = this.#deps;
    const leader = leaders.leaderOf(request.shard);
    if (leader === undefined || leader === self || request.forwarded) {
      reply(NO_LEADER);
      return;
    }
    const relay = (_id: number, response: ClientResponse): void => {
      if (response.kind === "error" && response.error === "UNAVAILABLE")
        leaders.refused(request.shard, leader, undefined);
      reply(response);
    };
    network.forward(leader, { ...request, forwarded: true }, { reply: relay }, 0);
  }

  /**
   * After a linearizable read, the replica has applied every write that was acknowledged before the request.
   */
  #open(replica: Replica, request: OpenBackup, reply: Reply): void {
    const { clock } = this.#deps;
    const confirmed = (_id: number, response: ClientResponse): void => {
      if (response.kind === "error") reply(response.error === "NOT_LEADER" ? NO_LEADER : response);
      else clock.endOfTurn(() => reply(this.#takeSnapshot(replica, request)));
    };
    replica.reads.add(request.shard, LEADERSHIP_CHECK, { reply: confirmed }, 0, clock.nowMs());
  }

  #takeSnapshot(replica: Replica, { shard, stream }: OpenBackup): ClientResponse {
    const { host, self } = this.#deps;
    if (host.replicaOf(shard) !== replica || !replica.isLeader) return NO_LEADER;
    if (replica.shards.first !== shard)
      return errorResponse("BAD_REQUEST", `no group begins at shard ${shard}`);
    const machine = replica.machine!;
    return this.#streams.open(stream, () => {
      const { shards, appliedIndex: index, logTimeMs } = replica;
      const head: GroupHead = {
        shards,
        index,
        logTimeMs,
        isPinned: false,
        revision: machine.data.revision,
        ...replica.currentTime(),
        ...(machine.locks.changedMs !== undefined && { hasBatches: true }),
      };
      const fields = { ...head, node: self, window: BACKUP_WINDOW };
      return {
        opened: { kind: "value", value: new Uint8Array(encodeObject(fields)), ageMs: 0 },
        cursor: new RowCursor(replica.space!, machine.data.receipts.dump(), logTimeMs),
        hasSuccessor: () => host.handover.hasSuccessor(replica),
      };
    });
  }

  #readRecords({ after, id: keyspace, shard }: ReadRecords, reply: Reply): void {
    const { keyspaces, leaderless } = this.#deps;
    const refusal = keyspaces.refusal(keyspace);
    const start = after === undefined ? FIRST_KEY : keyAfter(after);
    if (refusal !== undefined) reply(refusal);
    else if (keyspaces.quorumSettings(keyspace) === undefined)
      reply(errorResponse("BAD_REQUEST", `keyspace ${keyspace} is not leaderless`));
    else if (leaderless.host === undefined) reply(OPENING);
    else if (start === undefined) reply({ kind: "entries", entries: [], more: false });
    else {
      const scan: RecordScan = {
        kind: "scan",
        shard,
        keyspace,
        start,
        end: undefined,
        limit: RECORDS_PER_PAGE,
        keysOnly: false,
        consistency: "quorum",
        asRecords: true,
      };
      leaderless.host.execute(shard, scan, { reply: (_id, response) => reply(withinFrame(response)) }, 0);
    }
  }
}

/**
 * Concurrent writes can give a key more siblings than a response holds. A long record is the first of its
 * page.
 */
function withinFrame(response: ClientResponse): ClientResponse {
  const first = response.kind === "entries" ? response.entries[0] : undefined;
  if (first === undefined || first.key.length + first.value.length < RECORD_BYTES_MAX) return response;
  return errorResponse(
    "TOO_LARGE",
    `the siblings of ${quoteKey(first.key)} exceed 16 MiB; read the key, and write it with its context`,
  );
}
