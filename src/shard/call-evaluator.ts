/**
 * Runs the calls of a shard on its leader. A call may read and write any keys of the shard, and only its effects go into the log:
 * replicas never run it, so it may depend on anything.
 *
 * The leader runs calls when it has applied its whole log, so it sees what every replica will have at that place of the log. Several
 * calls and other writes go into the next entry together. Each call sees those before it in a draft.
 */

import type { CallRunner, CallStore, ChangeNames } from "../../protocol/call-runner.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { KeyspaceId } from "../../protocol/ids.ts";
import { CALL_BYTES_MAX } from "../../protocol/limits.ts";
import type { Effects, KeyEvent } from "../../protocol/log-command.ts";
import type {
  Call,
  ClientRequest,
  ClientResponse,
  ReadRequest,
  Scan,
  Ttl,
  WriteRequest,
} from "../../protocol/messages.ts";
import { isRead } from "../../protocol/request-kinds.ts";
import type { Log } from "../env/env.ts";
import { compareBytes } from "../lib/bytes.ts";
import { failureResponse } from "../server/request-failure.ts";
import type { ShardReader } from "./read/shard-reader.ts";
import { refusalOf, type ShardPlaces } from "./shard-places.ts";
import { applyCommand } from "./state/commands/commands.ts";
import type { DraftData } from "./state/draft-data.ts";
import { type KeyObserver, ObservedData } from "./state/key-events.ts";
import type { KeyValueMachine } from "./state/key-value-machine.ts";
import { deadlineOnWall, inLogTime } from "./write/entry-clock.ts";

export interface CallEvaluatorParts {
  readonly machine: Pick<KeyValueMachine, "draft" | "refusalOf" | "marks">;
  readonly reader: Pick<ShardReader, "scanDraft">;
  readonly runner: CallRunner;
  readonly places: ShardPlaces;
  readonly observer?: Pick<KeyObserver, "isWatching"> | undefined;
}

const TOO_LARGE = errorResponse("TOO_LARGE", `a call may change and answer at most ${CALL_BYTES_MAX} bytes`);

export class CallEvaluator {
  readonly #parts: CallEvaluatorParts;

  constructor(parts: CallEvaluatorParts) {
    this.#parts = parts;
  }

  /** Begins an entry with the log time `logMs`. `wallMs`: what the wall clock says. Everything in the log must be applied. */
  begin(logMs: number, wallMs: number): EntryForecast {
    return new EntryForecast(this.#parts, logMs, wallMs);
  }
}

/** What the commands of the next entry will do. */
export class EntryForecast {
  readonly #parts: CallEvaluatorParts;
  readonly #draft: DraftData;
  readonly #wallMs: number;
  /** Commands that will not be executed. */
  #skipped = 0;

  constructor(parts: CallEvaluatorParts, logMs: number, wallMs: number) {
    this.#parts = parts;
    this.#draft = parts.machine.draft(logMs);
    this.#wallMs = wallMs;
  }

  /** The next command is `request`, which replicas will execute. */
  add(request: Exclude<WriteRequest, Call>): void {
    if (request.kind === "openSession") return;
    if (this.#parts.machine.refusalOf(request) !== undefined) {
      this.#skipped++;
      return;
    }
    applyCommand(request, this.#draft);
    this.#draft.commit(undefined);
  }

  /** Runs a call. Returns what the log must hold, or the response if nothing is to be logged. `log` gets exceptions. */
  run(call: Call, log: Log): Effects | ClientResponse {
    const { machine, runner } = this.#parts;
    const refusal = machine.refusalOf(call);
    if (refusal !== undefined) return refusal;
    const draft = this.#draft;
    const store = new DraftStore(this.#parts, draft, call, this.#wallMs);
    let reply: Uint8Array | ClientResponse;
    try {
      reply = runner.run(call, store);
    } catch (error) {
      reply = failureResponse(error, log);
    }
    if (!(reply instanceof Uint8Array) || draft.changedBytes + reply.length > CALL_BYTES_MAX) {
      draft.rollBack();
      return reply instanceof Uint8Array ? TOO_LARGE : reply;
    }
    const { stamp, keyspace } = call;
    return {
      kind: "effects",
      stamp,
      skipped: this.#skipped,
      ...draft.commit(keyspace),
      reply,
      events: store.events,
      keyspace,
    };
  }
}

/** The shard as the commands of one call see it. */
class DraftStore implements CallStore {
  readonly #parts: CallEvaluatorParts;
  readonly #draft: DraftData;
  readonly #keyspace: KeyspaceId | undefined;
  readonly #wallMs: number;
  readonly events: KeyEvent[] = [];
  changeNames: ChangeNames | undefined;

  constructor(parts: CallEvaluatorParts, draft: DraftData, { keyspace }: Call, wallMs: number) {
    this.#parts = parts;
    this.#draft = draft;
    this.#keyspace = keyspace;
    this.#wallMs = wallMs;
  }

  execute(request: ClientRequest): ClientResponse {
    const { places } = this.#parts;
    const refusal = refusalOf(request, this.#keyspace, places);
    if (refusal !== undefined) return refusal;
    const draft = this.#draft;
    const inKeyspace = { ...request, keyspace: this.#keyspace } as ClientRequest;
    if (isRead(inKeyspace)) return this.#read(inKeyspace);
    const write = inKeyspace as Exclude<WriteRequest, Call>;
    if (write.kind === "openSession") return errorResponse("BAD_REQUEST", "a call opens no sessions");
    // The call will be rolled back, so further changes would only take memory.
    if (draft.changedBytes > CALL_BYTES_MAX) return TOO_LARGE;
    const inTime = inLogTime(write, draft.nowMs, this.#wallMs);
    if (this.#parts.observer?.isWatching !== true) return applyCommand(inTime, draft);
    return applyCommand(inTime, new ObservedData(draft, write, this, this.changeNames));
  }

  happened(_keyspace: KeyspaceId | undefined, key: Uint8Array, event: string): void {
    this.events.push({ key: new Uint8Array(key), event });
  }

  /** Counts once it is committed. */
  changedDeadline(): void {}

  markOf(): string {
    return "";
  }

  isUnchanged(key: Uint8Array, mark: string): boolean {
    const draft = this.#draft;
    const place = draft.locate(this.#keyspace, key);
    if (draft.wasChangedEarlier) return false;
    const exists = draft.get(place) !== undefined;
    return this.#parts.machine.marks.isUnchanged(draft.locate(this.#keyspace, key), exists, mark);
  }

  #read(request: ReadRequest): ClientResponse {
    const draft = this.#draft;
    switch (request.kind) {
      case "get":
        return { kind: "value", value: draft.get(draft.locate(request.keyspace, request.key)), ageMs: 0 };
      case "exists":
        return {
          kind: "boolean",
          value: draft.get(draft.locate(request.keyspace, request.key)) !== undefined,
        };
      case "ttl":
        return this.#ttl(request);
      case "scan":
        return this.#scan(request);
      default:
        return errorResponse("BAD_REQUEST", `a call can't execute ${request.kind}`);
    }
  }

  #ttl({ keyspace, key, form }: Ttl): ClientResponse {
    const draft = this.#draft;
    const place = draft.locate(keyspace, key);
    const deadline = draft.deadline(place);
    if (deadline === 0) {
      return { kind: "integer", value: draft.get(draft.locate(keyspace, key)) === undefined ? -2n : -1n };
    }
    const atMs = deadlineOnWall(deadline, draft.nowMs, this.#wallMs);
    return { kind: "integer", value: BigInt(form === "at" ? atMs : Math.max(0, atMs - this.#wallMs)) };
  }

  #scan(request: Scan): ClientResponse {
    const { isCleared, changes } = this.#draft.changesIn(request.keyspace);
    const inRange = changes
      .filter(({ key }) => compareBytes(key, request.start) >= 0)
      .filter(({ key }) => request.end === undefined || compareBytes(key, request.end) < 0)
      .sort((a, b) => compareBytes(a.key, b.key));
    return this.#parts.reader.scanDraft(request, this.#draft.nowMs, isCleared, inRange);
  }
}
