/**
 * Merges the batches of a node's connections that span groups into bundles
 * (`docs/internals/decisions/transactions.md#bundles`). Each batch is a member of one bundle.
 */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import { BUNDLE_RESULT } from "../../../../protocol/client/bundles.ts";
import { decodeResult, encodePipeline, type Step } from "../../../../protocol/client/call-codec.ts";
import { coordinated } from "../../../../protocol/client/coordinated.ts";
import type { LocalCall } from "../../../../protocol/client/local-pipeline.ts";
import type { Fence, ReplySink } from "../../../../protocol/client/request-handler.ts";
import { ERRORS } from "../../../../protocol/errors.ts";
import { LEVEL_10 } from "../../../../protocol/feature-level.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { Clock, Timer } from "../../../env/env.ts";
import { outcomeOf } from "../../../net/outcome.ts";
import { NO_KEY } from "../../../redis/key-specs.ts";
import type { GroupMap } from "../cluster/group-map.ts";
import type { Client, Member } from "./client.ts";
import { DividedSteps } from "./divided-steps.ts";
import { HEADER_BYTES, localCall } from "./local-call.ts";
import { scoped, scopeOf, sendShared } from "./requests.ts";

interface Joined {
  readonly member: Member;
  readonly divided: DividedSteps;
}

/** The members that may share a bundle. */
interface Lane {
  readonly groups: GroupMap;
  waiting: Joined[];
  inFlight: number;
  /** Ends the wait for the bundles in flight. */
  timer: Timer | undefined;
}

/** One bundle is in the coordinator's batch, and the others wait for the next one. */
const IN_FLIGHT_MAX = 3;
/** Members wait no longer for a response. In an outage, their own timeouts must begin. */
const SILENT_MS_MAX = 500;
/** A bundle ends with the member that reaches one of these limits. */
const BYTES_MAX = 128 * 1024;
const STEPS_MAX = 2048;
/**
 * A return costs the whole batch another round. So the connection that has caused one stays out this long.
 */
const CUT_REST_MS = 5000;
/** After a bundle has failed for another reason, the node sends none for this long. */
const FAILURE_REST_MS = 1000;

const scratch = new ByteWriter();

export class Bundler {
  readonly #clock: Pick<Clock, "nowMs" | "timer" | "endOfTurn">;
  readonly #lanes = new Map<string, Lane>();
  readonly #restsUntilMs = new WeakMap<Client, number>();
  #restUntilMs = Number.NEGATIVE_INFINITY;
  #isScheduled = false;

  constructor(clock: Pick<Clock, "nowMs" | "timer" | "endOfTurn">) {
    this.#clock = clock;
  }

  /** Returns `false` if the batch must go to the coordinator by itself. */
  add(member: Member): boolean {
    const { commands, isReadOnly, owner } = member;
    const { client } = owner;
    const groups = client.server.cluster.groupsOf(client.database);
    const divided = groups.count > 1 && DividedSteps.of(commands, groups);
    if (!divided || !this.admits(client)) return false;
    // Short members must not wait behind those that are many times as long.
    const size = Math.floor(Math.log2(divided.steps.length) / 6);
    const name = `${groups.count} ${size} ${isReadOnly} ${client.protocolVersion} ${scopeOf(client)}`;
    const create = (): Lane => ({ groups, waiting: [], inFlight: 0, timer: undefined });
    this.#lanes.getOrInsertComputed(name, create).waiting.push({ member, divided });
    this.#schedule();
    return true;
  }

  admits(client: Client): boolean {
    const { connection, patience, server } = client;
    const restUntilMs = Math.max(this.#restUntilMs, this.#restsUntilMs.get(client) ?? this.#restUntilMs);
    return (
      (server.cluster.topology()?.featureLevel ?? 0) >= LEVEL_10.level &&
      this.#clock.nowMs() >= restUntilMs &&
      !connection.hasLeft &&
      !patience.isFenced
    );
  }

  /** A replica on this node may be delivering a response, and must not get a request until it returns. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.endOfTurn(() => {
      this.#isScheduled = false;
      for (const [name, lane] of this.#lanes) {
        this.#advance(lane, IN_FLIGHT_MAX);
        if (lane.waiting.length + lane.inFlight === 0) this.#lanes.delete(name);
      }
    });
  }

  #advance(lane: Lane, inFlightMax: number): void {
    while (lane.waiting.length > 0 && lane.inFlight < inFlightMax) {
      lane.timer?.cancel();
      lane.timer = undefined;
      const joined = this.#take(lane);
      if (joined.length > 0) this.#send(lane, joined);
    }
    if (lane.waiting.length > 0)
      lane.timer ??= this.#clock.timer(SILENT_MS_MAX, () => this.#advance(lane, Number.POSITIVE_INFINITY));
  }

  #take({ waiting }: Lane): readonly Joined[] {
    let [count, bytes, steps] = [0, 0, 0];
    for (; count < waiting.length && bytes < BYTES_MAX && steps < STEPS_MAX; count++) {
      bytes += waiting[count]!.divided.bytes;
      steps += waiting[count]!.divided.steps.length;
    }
    return waiting.splice(0, count).filter(({ member }) => {
      const { hasLeft } = member.owner.client.connection;
      if (hasLeft) member.sendUnbundled();
      return !hasLeft;
    });
  }

  #send(lane: Lane, joined: readonly Joined[]): void {
    const bundle = new SentBundle(joined, (culprits) => {
      const nowMs = this.#clock.nowMs();
      for (const client of culprits ?? []) this.#restsUntilMs.set(client, nowMs + CUT_REST_MS);
      if (culprits?.length === 0) this.#restUntilMs = nowMs + FAILURE_REST_MS;
      lane.inFlight--;
      this.#schedule();
    });
    lane.inFlight++;
    bundle.send(lane.groups);
  }
}

/** A bundle from its request to the replies of its members. */
class SentBundle implements ReplySink {
  readonly ordersWrites = true;
  readonly #joined: readonly Joined[];
  readonly #done: (culprits: readonly Client[] | undefined) => void;
  /** The group of each piece. */
  readonly #groups: number[] = [];
  #isWithdrawn = false;

  /** `done` gets `undefined` after a success, and otherwise the connections whose steps were cut. */
  constructor(joined: readonly Joined[], done: (culprits: readonly Client[] | undefined) => void) {
    this.#joined = joined;
    this.#done = done;
  }

  send(groups: GroupMap): void {
    const { isReadOnly, owner } = this.#joined[0]!.member;
    const { client } = owner;
    const database = client.database?.name ?? "0";
    const byGroup = Array.from({ length: groups.count }, (): Step[] => []);
    const begun = new Uint32Array(groups.count);
    for (const { divided } of this.#joined) {
      for (let at = 0; at < divided.steps.length; at++)
        byGroup[divided.groups[at]!]!.push(divided.steps[at]!);
      for (const group of divided.firstGroups) begun[group]!++;
    }
    for (const [group, steps] of byGroup.entries()) if (steps.length > 0) this.#groups.push(group);
    const pieces = this.#groups.map((group) => ({
      ...groups.shardsOf(group),
      steps: begun[group]!,
      commands: encodePipeline(scratch, { database, scripts: [], steps: byGroup[group]! }),
    }));
    const bytes = pieces.reduce((sum, piece) => sum + HEADER_BYTES + piece.commands.length, 0);
    const pipeline = { database, scripts: [], steps: [], pieces, bytes };
    // The coordinator confirms every read, but READONLY would make a `linearizable` one stale.
    const consistency = isReadOnly ? "lease" : undefined;
    const call: LocalCall = coordinated(localCall(NO_KEY, pipeline, client.protocolVersion, consistency));
    sendShared(client, scoped(client, call), this);
  }

  reply(_id: number, response: ClientResponse): void {
    if (response.kind !== "value") {
      this.#fail(response);
      return;
    }
    const result = BUNDLE_RESULT.decode(new CborReader(response.value!));
    if (result.kind === "returned") {
      this.#done(result.cuts.flatMap((step, piece) => this.#clientOf(this.#groups[piece]!, step) ?? []));
      for (const { member } of this.#joined) sendLater(member);
      return;
    }
    this.#done(undefined);
    const replies: Iterator<Uint8Array, undefined>[] = [];
    for (const [piece, group] of this.#groups.entries())
      replies[group] = decodeResult(result.results[piece]!).replies.values();
    for (const { member, divided } of this.#joined)
      member.executed(divided.join(divided.groups.map((group) => replies[group]!.next().value!)));
  }

  /**
   * If one member is withdrawn, the others go by themselves. But once the bundle may have run, they need its
   * outcome.
   */
  withdraws(_id: number, isDelayed: boolean, mayHaveRun = false): boolean {
    if (mayHaveRun && !this.#joined.every(({ member }) => member.owner.client.connection.hasLeft))
      return false;
    this.#isWithdrawn = this.#joined.some(({ member }) =>
      member.owner.withdraws?.(positionOf(member), isDelayed),
    );
    return this.#isWithdrawn;
  }

  isPatient(): boolean {
    return this.#joined.filter(({ member }) => member.owner.isPatient?.(positionOf(member))).length > 0;
  }

  fence(shard: ShardId): Fence | undefined {
    const fences = this.#joined.flatMap(({ member }) => member.owner.fence?.(shard) ?? []);
    const isWanted = (id: number): boolean => fences.some((fence) => fence.isPatient?.(id));
    const reply = (id: number, response: ClientResponse): void => {
      for (const fence of fences) fence.reply(id, response);
    };
    return fences[0] && { ...fences[0], reply, isPatient: isWanted, withdraws: (id) => !isWanted(id) };
  }

  /** An outage or an unknown outcome concerns all members. After any other refusal, each tries by itself. */
  #fail(response: ClientResponse): void {
    const outcome = outcomeOf(response);
    const isRefusal = response.kind === "error" && ERRORS[response.error].outcome === "notDone";
    const isOutage = outcome.kind === "retry" && outcome.reason === "unavailable" && !this.#isWithdrawn;
    this.#done([]);
    for (const { member } of this.#joined)
      if (isRefusal && !isOutage) sendLater(member);
      else member.owner.reply(positionOf(member), response);
  }

  /** The connection of the step with this index in the piece of `group`. */
  #clientOf(group: number, step: number | undefined): Client | undefined {
    if (step === undefined) return undefined;
    let steps = 0;
    return this.#joined.find(({ divided }) => {
      steps += divided.groups.filter((own) => own === group).length;
      return steps > step;
    })?.member.owner.client;
  }
}

function positionOf({ commands }: Member): number {
  return commands[0]!.position;
}

function sendLater(member: Member): void {
  member.owner.client.server.guard.later(() => member.sendUnbundled());
}
