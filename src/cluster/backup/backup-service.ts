/**
 * Serves the data of backups and exports. Any node takes the requests and passes them on, so a client needs
 * only one address.
 */

import { encodeObject } from "../../../protocol/cbor-object.ts";
import {
  BACKUP_WINDOW,
  type OpenBackup,
  type ReadRecords,
} from "../../../protocol/client/backup-requests.ts";
import { COORDINATOR_SHARD } from "../../../protocol/client/coordinated.ts";
import type { StreamMoment } from "../../../protocol/client/moment-requests.ts";
import type { RequestContext } from "../../../protocol/client/request-context.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { RequestTo } from "../../../protocol/client/request-kinds.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import { keyAfter } from "../../../protocol/key-after.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import { quoteKey } from "../../../protocol/quote-key.ts";
import type { GroupHead } from "../../backup/format/manifest.ts";
import type { LeaderlessService } from "../../leaderless/leaderless-service.ts";
import type { RecordScan } from "../../leaderless/scan-coordinator.ts";
import type { Replica } from "../../replica/replica.ts";
import { RowCursor } from "../../replica/snapshot/row-cursor.ts";
import type { Permissions } from "../../security/permissions.ts";
import type { AccessControl } from "../access/access-control.ts";
import type { Keyspaces } from "../keyspaces.ts";
import type { LeaderHints } from "../leader-hints.ts";
import { BackupStreams, type BackupStreamsDependencies } from "./backup-streams.ts";
import { GONE, KeptMoments, type KeptMomentsDependencies } from "./kept-moments.ts";
import { confirmLeadership, NO_LEADER } from "./leadership.ts";
import { MomentDriver, type MomentDriverDependencies } from "./moment-driver.ts";

export interface BackupServiceDependencies
  extends BackupStreamsDependencies,
    KeptMomentsDependencies,
    MomentDriverDependencies {
  readonly clock: KeptMomentsDependencies["clock"];
  readonly access: Pick<AccessControl, "isOpen" | "permissionsOf">;
  readonly leaders: Pick<LeaderHints, "leaderOf" | "refused">;
  readonly network: Pick<PeerNetwork, "forward">;
  readonly keyspaces: Pick<Keyspaces, "refusal" | "quorumSettings">;
  readonly leaderless: Pick<LeaderlessService, "host">;
}

type ToLeader = Extract<RequestTo<"backup">, { readonly forwarded: boolean }>;
type Reply = (response: ClientResponse) => void;

const RECORDS_PER_PAGE = 500;
const RECORD_BYTES_MAX = CLIENT_FRAME_BYTES_MAX - 1024;
const FIRST_KEY = new Uint8Array(0);
const DONE: ClientResponse = { kind: "boolean", value: true };
const OPENING = errorResponse("UNAVAILABLE", "this node is opening its leaderless keyspaces; try again");

export class BackupService {
  readonly moments: KeptMoments;
  readonly #deps: BackupServiceDependencies;
  readonly #streams: BackupStreams;
  readonly #driver: MomentDriver;

  constructor(deps: BackupServiceDependencies) {
    this.moments = new KeptMoments(deps);
    this.#deps = deps;
    this.#streams = new BackupStreams(deps);
    this.#driver = new MomentDriver(deps);
  }

  execute(request: RequestTo<"backup">, sink: ReplySink, requestId: number): void {
    const { network, self } = this.#deps;
    const reply: Reply = (response) => sink.reply(requestId, response);
    if ("forwarded" in request) this.#executeOnLeader(request, reply);
    else if (request.node !== self) network.forward(request.node, request, sink, requestId);
    else if (request.kind === "readBackup") this.#streams.read(request, reply);
    else if (request.kind === "keepMoment") this.moments.keep(request, reply);
    else if (request.kind === "readMoment") this.moments.read(request, this.#permissionsOf(request), reply);
    else reply(this.#streamMoment(request));
  }

  closeSnapshots(): void {
    this.#streams.closeAll();
    this.moments.closeAll();
  }

  #executeOnLeader(request: ToLeader, reply: Reply): void {
    const { clock, host, membership } = this.#deps;
    const shard = request.kind === "openMoment" ? COORDINATOR_SHARD : request.shard;
    const replica = host.replicaOf(shard);
    if (shard >= membership.metadata.settings.shards)
      reply(errorResponse("BAD_REQUEST", `there is no shard ${shard}`));
    else if (replica?.isLeader !== true) this.#forwardToLeader(shard, request, reply);
    else if (request.kind === "openMoment")
      void this.#driver.open(request, this.#permissionsOf(request)).then(reply);
    else if (request.kind === "holdGroup") this.moments.hold(replica, request, reply);
    else if (request.kind === "readRecords") this.#readRecords(request, reply);
    else confirmLeadership(clock, replica, (error) => reply(error ?? this.#takeSnapshot(replica, request)));
  }

  /** `undefined`: the caller may do everything. */
  #permissionsOf({ caller }: RequestContext): Permissions | undefined {
    const { access } = this.#deps;
    const permissions = access.isOpen || caller === undefined ? undefined : access.permissionsOf(caller.user);
    return permissions?.isUnlimited ? undefined : permissions;
  }

  #forwardToLeader(shard: ShardId, request: ToLeader, reply: Reply): void {
    const { leaders, network, self } = this.#deps;
    const leader = leaders.leaderOf(shard);
    if (leader === undefined || leader === self || request.forwarded) {
      reply(NO_LEADER);
      return;
    }
    const relay = (_id: number, response: ClientResponse): void => {
      if (response.kind === "error" && response.error === "UNAVAILABLE")
        leaders.refused(shard, leader, undefined);
      reply(response);
    };
    network.forward(leader, { ...request, forwarded: true }, { reply: relay }, 0);
  }

  #streamMoment({ moment, shard, stream }: StreamMoment): ClientResponse {
    const group = this.moments.groupOf(moment, shard);
    if (group === undefined) return GONE;
    return this.#streams.open(stream, () => ({
      opened: DONE,
      cursor: new RowCursor(group.space.share(), group.receipts, group.head.logTimeMs),
      hasSuccessor: () => this.#deps.host.handover.hasSuccessor(group.replica),
    }));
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
        cursor: new RowCursor(replica.space!.freeze(), machine.data.receipts.dump(), logTimeMs),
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
