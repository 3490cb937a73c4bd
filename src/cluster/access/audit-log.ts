/**
 * The audit log of a node: a line of JSON for each change that a client has asked this node for, and for
 * refused attempts. It is a file in the data directory. When it is full, it becomes `audit.log.1`, and so on.
 */

import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { ERRORS } from "../../../protocol/errors.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { AdminRequest, ClientRequest } from "../../../protocol/messages.ts";
import { type Clock, FileError, type FileHandle, type FileSystem, type Log } from "../../env/env.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { Audit, AuditEvent, AuditedClient } from "../../net/access.ts";
import { auditLine, resultOf, userChangeDetails } from "./audit-text.ts";

export const AUDIT_FILE = "audit.log";
const FILE_BYTES_MAX = 16 * 1024 * 1024;
const OLD_FILES = 4;
const FAILURES_PER_MINUTE_MAX = 100;

/**
 * Which requests of operators are changes, or begin a backup. TypeScript asks for an answer for each new one.
 */
const IS_CHANGE: Readonly<Record<AdminRequest["kind"], boolean>> = {
  authenticate: false,
  changeFunctions: true,
  changeIndexes: true,
  changeKeyspace: true,
  limitKeyspace: true,
  setRedelivery: true,
  changeMember: true,
  changeReplica: true,
  splitGroup: true,
  changeRequirement: true,
  changeRestore: true,
  changeUser: true,
  activity: false,
  previewSplit: false,
  closeSnapshot: false,
  compareShard: false,
  finishBatch: false,
  lockKeys: false,
  lockAndRun: false,
  readKeys: false,
  createKeyspace: true,
  createToken: true,
  dropKeyspace: true,
  groupLog: false,
  holdGroup: false,
  join: true,
  keepMoment: false,
  listKeyspaces: false,
  listUsers: false,
  maintainDisk: true,
  openBackup: true,
  openMoment: false,
  ping: false,
  readBackup: false,
  readCatalog: true,
  readFunctions: false,
  readMoment: false,
  readRecords: false,
  rebalance: true,
  recordBackup: true,
  recover: true,
  redisClients: false,
  repair: false,
  setAutoSplit: true,
  setReplicas: true,
  status: false,
  streamMoment: true,
  topology: false,
  transferLeader: true,
};

export interface AuditLogDependencies {
  readonly fs: FileSystem;
  readonly clock: Pick<Clock, "wallMs">;
  readonly log: Pick<Log, "warn">;
  readonly directory: string;
  /** The name of a keyspace; empty if there is none with this number. */
  readonly nameOf: (keyspace: number) => string;
  readonly fileBytesMax?: number;
}

export class AuditLog implements Audit {
  readonly #deps: AuditLogDependencies;
  #file: FileHandle | undefined;
  #size = 0;
  #failures = { minute: 0, count: 0 };
  #hasFailed = false;
  #isStarted = false;

  constructor(deps: AuditLogDependencies) {
    this.#deps = deps;
  }

  watch(request: ClientRequest, client: AuditedClient, sink: ReplySink): ReplySink {
    if (IS_CHANGE[request.kind as AdminRequest["kind"]] !== true) return sink;
    if ((request.kind === "rebalance" || request.kind === "setReplicas") && request.dryRun) return sink;
    if (request.kind === "changeRestore" && request.action === "check") return sink;
    if (request.kind === "readCatalog" && request.known !== undefined) return sink;
    // The request may lead to another one, and the keyspace may be gone when it is answered.
    const fields = this.#detailsOf(request as AdminRequest);
    const { user, client: address } = client;
    return {
      reply: (requestId, response) => {
        const hasFailed = response.kind === "error";
        if (!hasFailed || ERRORS[response.error].outcome === "unknown" || this.#admitFailure()) {
          const details = request.kind === "changeUser" ? userChangeDetails(request, hasFailed) : fields;
          this.record({ event: request.kind, user, client: address, details, result: resultOf(response) });
        }
        sink.reply(requestId, response);
      },
    };
  }

  /** Before, the data directory may belong to another process, and nothing is recorded. */
  start(): void {
    this.#isStarted = true;
  }

  record(event: AuditEvent): void {
    if (!this.#isStarted) return;
    const time = new Date(this.#deps.clock.wallMs()).toISOString();
    const line = utf8(auditLine(time, event));
    try {
      if (this.#file === undefined) this.#open();
      else if (this.#size + line.length > (this.#deps.fileBytesMax ?? FILE_BYTES_MAX)) this.#rotate();
      this.#file!.write(line, 0, line.length, this.#size);
      this.#size += line.length;
      this.#hasFailed = false;
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      if (!this.#hasFailed) this.#deps.log.warn("cannot write the audit log", { error });
      this.#hasFailed = true;
    }
  }

  stop(): void {
    this.#isStarted = false;
    this.#close();
  }

  /** Limits the rate of failed changes, with which any user could otherwise rotate the history away. */
  #admitFailure(): boolean {
    const minute = Math.floor(this.#deps.clock.wallMs() / 60_000);
    if (minute !== this.#failures.minute) this.#failures = { minute, count: 0 };
    return ++this.#failures.count <= FAILURES_PER_MINUTE_MAX;
  }

  #close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #detailsOf(request: AdminRequest): Readonly<Record<string, unknown>> {
    if (request.kind === "changeIndexes") {
      const { action, index, keyspace } = request.change;
      return { action, index, keyspace };
    }
    if (request.kind === "changeFunctions") {
      const { action, name, libraries } = request.change;
      return { action, libraries: name === undefined ? libraries.map((library) => library.name) : [name] };
    }
    if (request.kind === "changeRestore") {
      const { action, catalog } = request;
      const users = action === "finish" ? catalog?.users.length : undefined;
      return { action, users };
    }
    const { kind: _kind, ...fields } = request;
    const details: Record<string, unknown> = fields;
    // What only concerns the way of the request.
    delete details.forwarded;
    delete details.caller;
    delete details.token;
    if (request.kind === "changeKeyspace" || request.kind === "dropKeyspace") {
      details.name = this.#deps.nameOf(request.id);
    } else if (request.kind === "limitKeyspace" || request.kind === "setRedelivery")
      details.name = request.id === undefined ? DEFAULT_KEYSPACE : this.#deps.nameOf(request.id);
    return details;
  }

  #open(): void {
    const { directory, fs } = this.#deps;
    const path = `${directory}/${AUDIT_FILE}`;
    this.#file = fs.open(path, fs.exists(path) ? "write" : "create");
    this.#size = this.#file.size();
  }

  #rotate(): void {
    const { directory, fs } = this.#deps;
    const path = `${directory}/${AUDIT_FILE}`;
    this.#close();
    for (let age = OLD_FILES; age > 0; age--) {
      const from = age === 1 ? path : `${path}.${age - 1}`;
      if (fs.exists(from)) fs.rename(from, `${path}.${age}`);
    }
    this.#open();
  }
}
