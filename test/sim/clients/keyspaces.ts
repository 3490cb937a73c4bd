/**
 * The keyspaces of a simulated run: a second one that stays and has the same key names as the default one,
 * and a temporary one that is created and dropped all the time under one name. A new keyspace must never
 * contain data of a dropped one.
 */
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { keyspaceId } from "../../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { Answer, SimulatedMachine } from "../world/machine.ts";

export interface KeyspacesOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  /** Key names that exist in the other keyspaces too. */
  readonly names: readonly string[];
  /** Further keyspaces to create, for other clients. */
  readonly lasting: readonly string[];
  /** One of `lasting`, which now and then has a size limit and refuses writes. */
  readonly limited: string | undefined;
  readonly fail: (problem: string) => void;
}

export const TEMPORARY_KEYSPACE = "temporary";

/** Longest waits: before a retry, and before the temporary keyspace is dropped. */
const RETRY_MS_MAX = 300;
const PAUSE_MS_MAX = 1_500;
const PATIENCE_MS = 2_000;
const WRITES_MAX = 12;
const LIMIT_BYTES_MAX = 16_384;

export class SimulatedKeyspaces {
  readonly #options: KeyspacesOptions;
  #other: KeyspaceId | undefined;
  #isStopped = false;
  #running = 0;
  #serial = 0;

  constructor(options: KeyspacesOptions) {
    this.#options = options;
  }

  /** The id of the second keyspace, once it exists. */
  get other(): KeyspaceId | undefined {
    return this.#other;
  }

  get isDone(): boolean {
    return this.#running === 0;
  }

  start(): void {
    this.#run(this.#begin());
    for (const name of this.#options.lasting) this.#run(this.#keep(name));
  }

  stop(): void {
    this.#isStopped = true;
  }

  #run(work: Promise<unknown>): void {
    this.#running++;
    work.then(() => this.#running--);
  }

  async #begin(): Promise<void> {
    this.#other = await this.#create("other");
    while (!this.#isStopped && this.#other !== undefined) await this.#useTemporary();
  }

  async #keep(name: string): Promise<void> {
    const { random, limited } = this.#options;
    const id = await this.#create(name);
    while (name === limited && id !== undefined && !this.#isStopped) {
      await this.#pause(PAUSE_MS_MAX);
      const bytes = random.below(2) === 0 ? 0 : 1 + random.below(LIMIT_BYTES_MAX);
      await this.#ask({ kind: "limitKeyspace", id, bytes, whenFull: "refuse", forwarded: false });
    }
  }

  /** Creates the temporary keyspace, writes to it and drops it. */
  async #useTemporary(): Promise<void> {
    const { random, names } = this.#options;
    const keyspace = await this.#create(TEMPORARY_KEYSPACE);
    if (keyspace === undefined) return;
    const written = new Set<string>();
    for (let left = random.below(WRITES_MAX); left > 0 && !this.#isStopped; left--) {
      const key = utf8(names[random.below(names.length)]!);
      const value = `t${keyspace}.${this.#serial++}`;
      written.add(value);
      await this.#ask({
        kind: "put",
        stamp: NO_SESSION,
        key,
        value: utf8(value),
        condition: "always",
        keyspace,
      });
      const answer = await this.#ask({ kind: "get", key, consistency: "linearizable", keyspace });
      if (answer === "lost" || answer === "refused" || answer.kind !== "value" || answer.value === undefined)
        continue;
      const found = fromUtf8(answer.value);
      if (!written.has(found))
        this.#options.fail(`keyspace ${keyspace} returned ${found}, which was never written there`);
    }
    await this.#pause(PAUSE_MS_MAX);
    const isDropped = (answer: Answer) => typeof answer !== "string" && answer.kind === "integer";
    await this.#until({ kind: "dropKeyspace", id: keyspace, forwarded: false }, isDropped);
  }

  /** Resolves to `undefined` if the run ends first. */
  async #create(name: string): Promise<KeyspaceId | undefined> {
    const token = this.#options.random.below(2 ** 32);
    const isCreated = (answer: Answer) => typeof answer !== "string" && answer.kind === "integer";
    const request = { kind: "createKeyspace", name, mode: "raft", token, forwarded: false } as const;
    const answer = await this.#until(request, isCreated);
    return answer === undefined || typeof answer === "string" || answer.kind !== "integer"
      ? undefined
      : keyspaceId(Number(answer.value));
  }

  /** Repeats a request until the answer is the expected one. */
  async #until(request: ClientRequest, isDone: (answer: Answer) => boolean): Promise<Answer | undefined> {
    while (!this.#isStopped) {
      const answer = await this.#ask(request);
      if (isDone(answer)) return answer;
      await this.#pause(RETRY_MS_MAX);
    }
    return undefined;
  }

  #ask(request: ClientRequest): Promise<Answer> {
    const { random, machines } = this.#options;
    const answer = machines[random.below(machines.length)]!.execute(request, "forward");
    return Promise.race([answer, this.#pause(PATIENCE_MS).then(() => "lost" as const)]);
  }

  #pause(longestMs: number): Promise<void> {
    const { clock, random } = this.#options;
    return new Promise((resolve) => clock.timer(random.float() * longestMs, resolve));
  }
}
