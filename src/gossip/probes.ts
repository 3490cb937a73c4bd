/** The probes in progress: this node's own, and those that it makes for others. */
import type { NodeId } from "../../protocol/ids.ts";

/** A probe of this node. */
export interface Probe {
  readonly target: NodeId;
  readonly sequence: number;
  startedMs: number;
  /** The target's incarnation when the probe started. */
  readonly incarnation: number;
  /** The factor by which its timeouts are longer than usual. */
  readonly timeoutFactor: number;
  /** How many nodes were asked for an indirect probe; -1 before that. */
  indirectProbes: number;
  /** How many of these reported that the target did not answer them either. */
  nacks: number;
}

/** An indirect probe: of `target`, for `from`, which numbered it `originSequence`. */
export interface Relay {
  readonly from: NodeId;
  readonly originSequence: number;
  readonly target: NodeId;
  readonly sequence: number;
  startedMs: number;
}

/** The maximum number of indirect probes that a node makes at a time. Further requests are ignored. */
const RELAYS_MAX = 1024;
export const SEQUENCES = 2 ** 32;

export class Probes {
  #own: Probe[] = [];
  #relays: Relay[] = [];
  #sequence: number;

  /** `sequence`: a random start, so that replies to an earlier process of this node don't match. */
  constructor(sequence: number) {
    this.#sequence = sequence;
  }

  get own(): readonly Probe[] {
    return this.#own;
  }

  get relays(): readonly Relay[] {
    return this.#relays;
  }

  isProbing(node: NodeId): boolean {
    return this.#own.some(({ target }) => target === node);
  }

  start(target: NodeId, incarnation: number, timeoutFactor: number, nowMs: number): Probe {
    const probe = {
      target,
      incarnation,
      sequence: this.nextSequence(),
      startedMs: nowMs,
      timeoutFactor,
      indirectProbes: -1,
      nacks: 0,
    };
    this.#own.push(probe);
    return probe;
  }

  /** Returns `undefined` if there are too many. */
  relay(from: NodeId, originSequence: number, target: NodeId, nowMs: number): Relay | undefined {
    if (this.#relays.length >= RELAYS_MAX) return undefined;
    const relay = { from, originSequence, target, sequence: this.nextSequence(), startedMs: nowMs };
    this.#relays.push(relay);
    return relay;
  }

  /** A sequence number that no ping in progress has. */
  nextSequence(): number {
    this.#sequence = (this.#sequence + 1) % SEQUENCES;
    return this.#sequence;
  }

  /** Ends and returns the probe that an ack with this number answers. */
  answered(sequence: number): { readonly probe?: Probe; readonly relay?: Relay } {
    const probe = this.#own.find((one) => one.sequence === sequence);
    if (probe !== undefined) {
      this.end(probe);
      return { probe };
    }
    const relay = this.#relays.find((one) => one.sequence === sequence);
    if (relay === undefined) return {};
    this.#relays = this.#relays.filter((one) => one !== relay);
    return { relay };
  }

  nacked(sequence: number): void {
    const probe = this.#own.find((one) => one.sequence === sequence);
    if (probe !== undefined) probe.nacks++;
  }

  end(probe: Probe): void {
    this.#own = this.#own.filter((one) => one !== probe);
  }

  /** Ends and returns the relays that started before `beforeMs`. */
  expireRelays(beforeMs: number): readonly Relay[] {
    const late = this.#relays.filter(({ startedMs }) => startedMs <= beforeMs);
    if (late.length > 0) this.#relays = this.#relays.filter(({ startedMs }) => startedMs > beforeMs);
    return late;
  }

  forget(node: NodeId): void {
    this.#own = this.#own.filter(({ target }) => target !== node);
    this.#relays = this.#relays.filter(({ target, from }) => target !== node && from !== node);
  }

  /** This process was stopped for `byMs`: replies may be waiting unread. */
  shift(byMs: number): void {
    for (const probe of this.#own) probe.startedMs += byMs;
    for (const relay of this.#relays) relay.startedMs += byMs;
  }
}
