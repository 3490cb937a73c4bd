/**
 * The producers and workers of the scenario `queues`. The network records what each node writes to their
 * sockets, and the checks use that record instead of what the clients have read.
 */
import { keyspaceId } from "../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse } from "../../../protocol/messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import {
  historyOf,
  type JobRequest,
  type JobRules,
  type NodeLife,
  problemOfRequest,
} from "../checks/job-requests.ts";
import { problemOfJobs } from "../checks/queue-history.ts";
import type { QueuesProfile } from "../runs/queues-profile.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { SimulatedProcess } from "../world/process.ts";
import { drawJobForm, type JobForm } from "./job-forms.ts";
import type { NetworkClientOptions } from "./library-client.ts";
import { NumberedWrites } from "./numbered-writes.ts";
import { elementsOf } from "./queue-forms.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, RedisLoops } from "./redis-loops.ts";
import { SocketLog } from "./socket-log.ts";

export interface JobWorkloadOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly profile: QueuesProfile;
  readonly machines: readonly SimulatedMachine[];
  readonly isMember: (machine: SimulatedMachine) => boolean;
  readonly networkOf: (host: string) => NetworkClientOptions;
  readonly observe: (operation: string) => void;
}

type Sent = Pick<JobRequest, "keys" | "pushed" | "pop">;

const KEYSPACE = "jobs";
const PRODUCERS = 2;
const WORKERS = 4;
const WRITERS = 2;
const BLOCK_MS_MAX = 800;
const STALL_MS_MAX = 500;
const RETRY_MS = 20;
const KEEPALIVE_MS = 300;
const NO_TIMEOUT_MS = 2 ** 30;

export class JobWorkload {
  readonly #options: JobWorkloadOptions;
  readonly #loops: RedisLoops;
  readonly #form: JobForm;
  readonly #numbered: NumberedWrites;
  readonly #keys: readonly string[];
  readonly #lives = new Map<SimulatedProcess, NodeLife & { readonly machine: SimulatedMachine }>();
  /** When each paused process was last seen paused. */
  readonly #pausedAtMs = new Map<SimulatedProcess, number>();
  /** The replies of these requests may be written after their clients have left. */
  readonly #requests: (() => JobRequest)[] = [];
  #isCreated = false;
  #isStopped = false;
  #elements = 0;

  constructor(options: JobWorkloadOptions) {
    const { random } = options;
    this.#options = options;
    this.#loops = new RedisLoops(random, KEYSPACE);
    this.#form = drawJobForm(random);
    this.#numbered = new NumberedWrites(random, options.observe);
    // Without a hash tag, most pops of several keys need the coordinator.
    const tag = random.below(4) === 0 ? `{${random.below(100)}}` : "";
    this.#keys = Array.from({ length: 1 + random.below(3) }, (_, i) => `${tag}q${i}.${random.below(100)}`);
  }

  get isRunning(): boolean {
    return !this.#isStopped;
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  /** Whether a node has ended. Only the timeout settles the receipts of such a node. */
  get hasLostNode(): boolean {
    return this.#lives.values().some(({ endedAtMs }) => endedAtMs < Number.POSITIVE_INFINITY);
  }

  readonly counts = { pops: 0, unansweredPops: 0, longPops: 0, duplicates: 0 };

  async start(): Promise<void> {
    await this.#create();
    for (let i = 0; i < PRODUCERS; i++) this.#run(`producer${i}`, (...client) => this.#push(...client));
    for (let i = 0; i < WORKERS; i++) this.#run(`worker${i}`, (...client) => this.#pop(...client));
    for (let i = 0; i < WRITERS; i++)
      this.#run(`writer${i}`, (connection, socket) =>
        this.#whileAlive(connection, socket, this.#numbered.send(connection, NO_TIMEOUT_MS)),
      );
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** To be called after each event. */
  observe(): void {
    const { clock, machines, isMember } = this.#options;
    for (const machine of machines) {
      if (machine.process === undefined || this.#lives.has(machine.process)) continue;
      this.#lives.set(machine.process, { machine, endedAtMs: Number.POSITIVE_INFINITY, resumedAtMs: [] });
    }
    for (const [process, life] of this.#lives) {
      if (process.isPaused) this.#pausedAtMs.set(process, clock.nowMs());
      else if (this.#pausedAtMs.has(process)) {
        life.resumedAtMs.push(this.#pausedAtMs.get(process)!);
        this.#pausedAtMs.delete(process);
      }
      if (life.endedAtMs < Number.POSITIVE_INFINITY) continue;
      if (process.isDead || life.machine.isStopping || !isMember(life.machine))
        life.endedAtMs = clock.nowMs();
    }
  }

  /** Reads the queues through `nodes` and checks the history. `isDone` tells when that has happened. */
  check(nodes: readonly string[], rules: JobRules): void {
    const { networkOf, profile } = this.#options;
    const requests = this.#requests.map((complete) => complete());
    const network = { ...networkOf("jobs-final"), nodes };
    const [first] = requests.flatMap((request) => problemOfRequest(request, rules) ?? []);
    if (first !== undefined) network.fail(first);
    const unread = this.#isCreated ? [...this.#keys] : [];
    const read = async (connection: RedisConnection): Promise<void> => {
      const { outcome, reply } = await exchange(connection, [this.#form.read(unread[0]!)]);
      if (outcome !== "committed") return;
      const key = unread.shift()!;
      const queued = this.#form.isReversed ? elementsOf(reply).reverse() : elementsOf(reply);
      const history = historyOf(key, requests, rules);
      const problem = problemOfJobs(history, queued, profile.redelivers);
      if (problem !== undefined) network.fail(`${key}: ${problem}`);
      const copies = [
        ...history.flatMap(({ kind, elements }) => (kind === "take" ? elements : [])),
        ...queued,
      ];
      this.counts.duplicates += copies.length - new Set(copies).size;
    };
    void this.#loops.repeat(network, () => unread.length === 0, read);
    let isChecked = !this.#isCreated;
    void this.#loops.repeat(
      { ...networkOf("writer-final"), nodes },
      () => isChecked,
      async (connection) => {
        isChecked = await this.#numbered.check(connection);
      },
    );
    for (const { pop, written, sentAtMs } of requests) {
      if (pop === undefined) continue;
      this.counts.pops++;
      if (written === undefined) this.counts.unansweredPops++;
      else if (written.atMs - sentAtMs > 4 * BLOCK_MS_MAX) this.counts.longPops++;
    }
  }

  /** Creates the keyspace. Each node must learn whether it has redelivery. */
  async #create(): Promise<void> {
    const { random, machines, profile } = this.#options;
    const token = random.below(2 ** 32);
    const created = await this.#ask({
      kind: "createKeyspace",
      name: KEYSPACE,
      mode: "raft",
      token,
      forwarded: false,
    });
    if (created?.kind !== "integer") return;
    this.#isCreated = true;
    const id = keyspaceId(Number(created.value));
    await this.#ask({ kind: "setRedelivery", id, isOn: profile.redelivers, forwarded: false });
    for (const machine of machines)
      await this.#until(() => machine.components?.keyspaces.redelivers(id) === profile.redelivers);
  }

  /** Repeats a request until it succeeds or the clients stop. */
  async #ask(request: ClientRequest): Promise<ClientResponse | undefined> {
    const { random, machines } = this.#options;
    while (!this.#isStopped) {
      const answer = await machines[random.below(machines.length)]!.execute(request, "forward");
      if (typeof answer !== "string" && answer.kind !== "error") return answer;
      await this.#pause();
    }
    return undefined;
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!this.#isStopped && !condition()) await this.#pause();
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(RETRY_MS, resolve));
  }

  #run(host: string, step: (connection: RedisConnection, socket: SocketLog) => Promise<void>): void {
    const { clock, random, networkOf } = this.#options;
    const options = { ...networkOf(host), timeoutMsMax: 1000 };
    let socket: SocketLog;
    options.network.taps.set(host, () => {
      socket = new SocketLog(clock, 16 << (2 * random.below(4)));
      return socket;
    });
    void this.#loops.repeat(
      options,
      () => this.#isStopped,
      (connection) => step(connection, socket),
    );
  }

  async #push(connection: RedisConnection, socket: SocketLog): Promise<void> {
    const { random } = this.#options;
    const key = this.#keys[random.below(this.#keys.length)]!;
    const elements = Array.from({ length: 1 + random.below(3) }, () => {
      const number = ++this.#elements;
      return { number, text: `${".".repeat(random.below(8) === 0 ? random.below(600) : 0)}e${number}` };
    });
    const sent = { keys: [key], pushed: elements.map(({ number }) => `e${number}`), pop: undefined };
    await this.#send(connection, socket, sent, this.#form.push(key, elements));
    await connection.pause(random.float() * 100);
  }

  async #pop(connection: RedisConnection, socket: SocketLog): Promise<void> {
    const { clock, random, profile } = this.#options;
    const first = random.below(this.#keys.length);
    const rotated = [...this.#keys.slice(first), ...this.#keys.slice(0, first)];
    const keys = rotated.slice(0, 1 + random.below(rotated.length));
    const count = random.below(3) === 0 ? 1 + random.below(3) : 0;
    const timeoutMs = 1 + random.below(BLOCK_MS_MAX);
    const stalls = random.below(5) === 0;
    if (stalls) connection.stall(random.float() * STALL_MS_MAX);
    // A worker leaves while its pop is in flight, while it is blocked or does not read, or during an outage.
    const staysMs = random.float() * [30, 30, STALL_MS_MAX, 4000][random.below(4)]!;
    const how = random.below(2) === 0 ? "finish" : "destroy";
    const leaves = profile.hasLeavers && random.below(stalls ? 2 : 6) === 0;
    const timer = leaves ? clock.timer(staysMs, () => connection.close(how)) : undefined;
    const sent = { keys, pushed: [], pop: { count: Math.max(1, count), timeoutMs } };
    await this.#send(connection, socket, sent, this.#form.pop(keys, count, timeoutMs));
    timer?.cancel();
  }

  async #send(
    connection: RedisConnection,
    socket: SocketLog,
    sent: Sent,
    words: readonly string[],
  ): Promise<void> {
    const { clock, observe } = this.#options;
    const node = this.#lives.get(socket.process!)!;
    const sentAtMs = clock.nowMs();
    const name = `${connection.name}: ${words[0]} ${sent.keys} of ${sentAtMs.toFixed(1)} ms`;
    const index = socket.replies.length;
    this.#requests.push(() => ({
      ...sent,
      name,
      sentAtMs,
      written: socket.replies[index],
      close: socket.close,
      node,
    }));
    const { outcome, reply } = await this.#whileAlive(
      connection,
      socket,
      exchange(connection, [words], NO_TIMEOUT_MS),
    );
    observe(`${name} [${[...sent.pushed, ...elementsOf(reply)]}] ${outcome}`);
  }

  /** Clients have no timeout. Like a TCP keepalive, this notices a machine without power. */
  #whileAlive<Result>(
    connection: RedisConnection,
    socket: SocketLog,
    work: Promise<Result>,
  ): Promise<Result> {
    const { clock } = this.#options;
    const process = socket.process!;
    const watch = (): void => {
      if (process.isDead) connection.close();
      else keepalive = clock.timer(KEEPALIVE_MS, watch);
    };
    let keepalive = clock.timer(KEEPALIVE_MS, watch);
    return work.finally(() => keepalive.cancel());
  }
}
