/**
 * The demo's load: one writer that sends a write at a time, and a checker that reads the writes back. After a
 * fault, the writer measures the interruption, and the checker reads everything again, since a read from
 * before the fault proves nothing.
 */

import { type Client, FlotillaError } from "../client/client.ts";
import type { Clock } from "../env/env.ts";
import { pause } from "../migration/job.ts";
import type { DemoLoad } from "./demo-state.ts";
import { WriteLedger } from "./write-ledger.ts";

export const LOAD_KEYSPACE = "load";
const WRITE_EVERY_MS = 4;
const CHECK_EVERY_MS = 200;
const RETRY_MS = 50;
/** At least six minutes of writes. */
const KEPT_WRITES_MAX = 100_000;
/** So many writes after a fault almost certainly include one to each Raft group. */
const WRITES_AFTER_FAULT = 50;
/** A shorter interval between two acknowledgements is no interruption. */
const INTERRUPTION_MS_MIN = 25;

export interface LoadParts {
  readonly clock: Clock;
  connect(): Promise<Client>;
  report(text: string): void;
}

/** The measurement of a fault's effect on writes. */
interface Interruption {
  lastWriteMs: number;
  longestMs: number;
  /** Faults that have not taken full effect, such as a graceful stop. */
  pendingFaults: number;
  writesLeft: number;
}

export const grouped = (count: number): string => Math.round(count).toLocaleString("en-US");

export class Load {
  readonly #parts: LoadParts;
  readonly #ledger = new WriteLedger(KEPT_WRITES_MAX);
  /** The times of the acknowledgements of the last second. */
  readonly #recentMs: number[] = [];
  #store: Promise<Client> | undefined;
  #interruption: Interruption | undefined;
  #isRunning = false;
  /** The writer's loop outlasts a stop by its last write. */
  #isWriting = false;
  #isChecking = false;
  #isClosed = false;
  #fullChecksDue = 0;

  constructor(parts: LoadParts) {
    this.#parts = parts;
  }

  get state(): DemoLoad {
    this.#forgetOldTimes();
    return { isRunning: this.#isRunning, ...this.#ledger.counts, perSecond: this.#recentMs.length };
  }

  /** The results of all faults and stops have been reported. */
  get isSettled(): boolean {
    return (
      this.#interruption === undefined && this.#fullChecksDue === 0 && this.#isWriting === this.#isRunning
    );
  }

  start(): void {
    this.#isRunning = true;
    if (!this.#isWriting) void this.#write();
    if (!this.#isChecking) void this.#check();
  }

  stop(): void {
    this.#isRunning = false;
  }

  /** Stops without a last check. */
  close(): void {
    this.#isClosed = true;
    this.#isRunning = false;
    void this.#store?.then(
      (store) => store.close(),
      () => {},
    );
  }

  /** A node is failing now. `done` resolves when it no longer serves. */
  async noteFault(done: Promise<unknown>): Promise<void> {
    if (!this.#isWriting) {
      await done;
      this.#requestFullCheck();
      return;
    }
    const lastWriteMs = this.#parts.clock.nowMs();
    this.#interruption ??= { lastWriteMs, longestMs: 0, pendingFaults: 0, writesLeft: 0 };
    const interruption = this.#interruption;
    interruption.pendingFaults++;
    await done;
    interruption.pendingFaults--;
    interruption.writesLeft = WRITES_AFTER_FAULT;
  }

  async #write(): Promise<void> {
    const { clock, report } = this.#parts;
    this.#isWriting = true;
    let isFailing = false;
    while (this.#isRunning) {
      const startMs = clock.nowMs();
      const error = await this.#attempt((store) => this.#ledger.write(store));
      if (error === undefined) this.#onAcknowledged();
      else if (!isFailing && this.#isRunning) report(`Writes are failing: ${error.message}.`);
      isFailing = error !== undefined;
      await pause(clock, isFailing ? RETRY_MS : Math.max(0, startMs + WRITE_EVERY_MS - clock.nowMs()));
    }
    this.#isWriting = false;
    this.#interruption = undefined;
    if (this.#store !== undefined) this.#requestFullCheck();
  }

  #onAcknowledged(): void {
    const nowMs = this.#parts.clock.nowMs();
    this.#recentMs.push(nowMs);
    this.#forgetOldTimes();
    const interruption = this.#interruption;
    if (interruption === undefined) return;
    interruption.longestMs = Math.max(interruption.longestMs, nowMs - interruption.lastWriteMs);
    interruption.lastWriteMs = nowMs;
    if (interruption.pendingFaults > 0 || --interruption.writesLeft > 0) return;
    this.#interruption = undefined;
    const longest = `${grouped(interruption.longestMs)} ms`;
    this.#parts.report(
      interruption.longestMs < INTERRUPTION_MS_MIN
        ? `Writes continued; the longest wait was ${longest}.`
        : `Writes resumed after ${longest}.`,
    );
    this.#requestFullCheck();
  }

  #forgetOldTimes(): void {
    const sinceMs = this.#parts.clock.nowMs() - 1000;
    while (this.#recentMs.length > 0 && this.#recentMs[0]! < sinceMs) this.#recentMs.shift();
  }

  #requestFullCheck(): void {
    if (this.#ledger.counts.acknowledged === 0) return;
    this.#fullChecksDue++;
    if (!this.#isChecking) void this.#check();
  }

  async #check(): Promise<void> {
    this.#isChecking = true;
    while (!this.#isClosed && (this.#isRunning || this.#fullChecksDue > 0)) {
      await this.#attempt((store) =>
        this.#fullChecksDue > 0 ? this.#checkAll(store) : this.#ledger.checkNew(store),
      );
      await pause(this.#parts.clock, CHECK_EVERY_MS);
    }
    this.#isChecking = false;
  }

  async #checkAll(store: Client): Promise<void> {
    const due = this.#fullChecksDue;
    const { count, isAll } = await this.#ledger.checkAll(store);
    // A fault during this check needs another one.
    this.#fullChecksDue = Math.max(0, this.#fullChecksDue - due);
    const { lost } = this.#ledger.counts;
    const writes = `${isAll ? "all" : "the last"} ${grouped(count)} acknowledged writes`;
    this.#parts.report(`Read back ${writes}: ${lost === 0 ? "none" : grouped(lost)} lost.`);
  }

  /** Resolves with the error of `work`. An error that no retry can cure stops the load. */
  async #attempt(work: (store: Client) => Promise<void>): Promise<FlotillaError | undefined> {
    this.#store ??= this.#open();
    const opening = this.#store;
    let store: Client | undefined;
    try {
      store = await opening;
      await work(store);
      return undefined;
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      const isFatal = !error.retryable && error.outcome === "notDone";
      if (this.#store !== opening || (store !== undefined && !isFatal)) return error;
      this.#store = undefined;
      store?.close();
      if (isFatal) this.#giveUp(error);
      return error;
    }
  }

  #giveUp({ code, message }: FlotillaError): void {
    this.#isRunning = false;
    this.#fullChecksDue = 0;
    const advice = code === "DENIED" || code === "UNAUTHENTICATED" ? " It runs as the user default." : "";
    this.#parts.report(`The load cannot continue: ${message}.${advice}`);
  }

  async #open(): Promise<Client> {
    const client = await this.#parts.connect();
    try {
      const keyspaces = await client.listKeyspaces();
      if (!keyspaces.some(({ name }) => name === LOAD_KEYSPACE)) await client.createKeyspace(LOAD_KEYSPACE);
      return await client.keyspace(LOAD_KEYSPACE);
    } catch (error) {
      client.close();
      throw error;
    }
  }
}
