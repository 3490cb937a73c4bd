/** One node of the demo: its state, and the actions that each state allows. */
import { EXIT_CODES } from "../node/exit-codes.ts";
import type { DemoNode } from "./demo-state.ts";

export const NODE_ACTIONS = ["kill", "stop", "pause", "resume", "start", "damage"] as const;
export type NodeAction = (typeof NODE_ACTIONS)[number];

export interface NodeLauncher {
  readonly id: string;
  readonly address: string;
  readonly httpAddress: string;
  readonly directory: string;
  /**
   * `onReady`: the node knows a leader of every shard. `onJoined` gets the node's explanation of what its
   * join changes.
   */
  launch(onServes: () => void, onReady: () => void, onJoined: (text: string) => void): LaunchedNode;
}

export interface LaunchedNode {
  readonly pid: number;
  readonly ended: Promise<NodeEnd>;
  kill(): void;
  stop(): void;
  pause(): void;
  resume(): void;
}

export interface NodeEnd {
  readonly exitCode: number | null;
  readonly signal: string | number | null;
  /** The last lines of its log. */
  readonly log: string;
}

interface Observer {
  nowMs(): number;
  report(text: string): void;
  /** `done` resolves when the node no longer serves. */
  onFault(done: Promise<unknown>): void;
}

/** The demo cannot do what the user asked for. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  readonly reason: "state" | "unknownNode";
  constructor(message: string, reason: Refusal["reason"] = "state") {
    super(message);
    this.reason = reason;
  }
}

export class SupervisedNode {
  readonly id: string;
  readonly address: string;
  readonly httpAddress: string;
  readonly directory: string;
  readonly #launcher: NodeLauncher;
  readonly #observer: Observer;
  #state: DemoNode["state"] = "stopped";
  #process: LaunchedNode | undefined;
  #silence = new AbortController();
  #isKilled = false;
  #isRemoved = false;
  #runningSinceMs = 0;

  constructor(launcher: NodeLauncher, observer: Observer) {
    this.id = launcher.id;
    this.address = launcher.address;
    this.httpAddress = launcher.httpAddress;
    this.directory = launcher.directory;
    this.#launcher = launcher;
    this.#observer = observer;
  }

  get state(): DemoNode["state"] {
    return this.#state;
  }

  /** When the node was last started or resumed. */
  get runningSinceMs(): number {
    return this.#runningSinceMs;
  }

  get pid(): number | null {
    return this.#process?.pid ?? null;
  }

  /** The cluster has removed the node, so it can never start again. */
  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  /** Aborts when the node is next paused or ends: requests in flight will get no answer. */
  get silenced(): AbortSignal {
    return this.#silence.signal;
  }

  /** The first start of a founding node. Resolves when every shard has a leader. */
  bootstrap(): Promise<void> {
    return new Promise((resolve, reject) => {
      const { ended } = this.#launch(resolve);
      void ended.then((end) => {
        if (!this.#isKilled) reject(new Refusal(`${this.id} ${howItEnded(end)}\n${end.log}`.trimEnd()));
      });
    });
  }

  join(): void {
    this.#launch();
    this.#observer.report(`Added ${this.id} at ${this.address}.`);
  }

  start(): void {
    this.require("start", ["stopped"]);
    this.#launch();
    this.#observer.report(`Started ${this.id}.`);
  }

  kill(): void {
    this.require("kill", ["starting", "running", "paused", "stopping"]);
    this.#observer.report(`Killed ${this.id} (SIGKILL).`);
    this.#observer.onFault(this.dispose());
  }

  stop(): void {
    this.require("stop", ["starting", "running"]);
    this.#state = "stopping";
    this.#process!.stop();
    this.#observer.report(`Asked ${this.id} to stop (SIGTERM).`);
    this.#observer.onFault(this.#process!.ended);
  }

  pause(): void {
    this.require("pause", ["running"]);
    this.#state = "paused";
    this.#process!.pause();
    this.#abortRequests();
    this.#observer.report(`Paused ${this.id} (SIGSTOP).`);
    this.#observer.onFault(Promise.resolve());
  }

  resume(): void {
    this.require("resume", ["paused"]);
    this.#state = "running";
    this.#runningSinceMs = this.#observer.nowMs();
    this.#process!.resume();
    this.#observer.report(`Resumed ${this.id} (SIGCONT).`);
  }

  /**
   * Stops the node gracefully, which writes its data to a table. Resolves when it serves or has ended again.
   */
  async restart(): Promise<void> {
    const ended = this.#process?.ended;
    this.stop();
    await ended;
    if (this.#state !== "stopped" || this.#isKilled) return;
    await new Promise<unknown>((resolve) => void this.#launch(() => resolve(undefined)).ended.then(resolve));
  }

  /** Kills the process, if there is one, without a report. */
  async dispose(): Promise<void> {
    if (this.#process === undefined) return;
    this.#state = "stopping";
    this.#isKilled = true;
    this.#process.kill();
    await this.#process.ended;
  }

  /** Throws `Refusal` unless the node is in one of the `allowed` states. */
  require(action: NodeAction, allowed: readonly DemoNode["state"][]): void {
    if (!allowed.includes(this.#state))
      throw new Refusal(`cannot ${action} ${this.id}: it is ${this.#state}`);
  }

  #launch(onReady = (): void => {}): LaunchedNode {
    const onServes = (): void => {
      if (this.#state === "starting") this.#state = "running";
    };
    const launched = this.#launcher.launch(onServes, onReady, (text) => this.#observer.report(text));
    this.#process = launched;
    this.#state = "starting";
    this.#runningSinceMs = this.#observer.nowMs();
    this.#isKilled = false;
    void launched.ended.then((end) => this.#onEnd(end));
    return launched;
  }

  #onEnd(end: NodeEnd): void {
    const before = this.#state;
    this.#state = "stopped";
    this.#process = undefined;
    this.#isRemoved = end.exitCode === EXIT_CODES.removed;
    this.#abortRequests();
    if (this.#isKilled) return;
    const isFailure = end.signal === null && end.exitCode !== EXIT_CODES.stopped && !this.#isRemoved;
    this.#observer.report(`${this.id} ${howItEnded(end)}.${isFailure ? ` ${end.log}` : ""}`);
    if (before === "running") this.#observer.onFault(Promise.resolve());
  }

  #abortRequests(): void {
    this.#silence.abort();
    this.#silence = new AbortController();
  }
}

function howItEnded({ exitCode, signal }: NodeEnd): string {
  if (signal !== null) return `was killed by ${signal}`;
  if (exitCode === EXIT_CODES.removed) return "has ended, because the cluster removed it";
  return exitCode === EXIT_CODES.stopped ? "has stopped" : `ended with exit code ${exitCode}`;
}
