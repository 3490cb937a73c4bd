/**
 * Detects outdated copies of a data directory, also while the original is down. Each start appends a random run id to `starts.json`, and
 * the hello carries the latest ids. A node saves the last start that it has seen of each peer. A directory that lacks this start was
 * copied before it, so it may have forgotten votes and acknowledged writes.
 *
 * A copy made since the original's last start looks like a directory that was moved. `peers/duplicates.ts` refuses it while the original
 * is connected.
 */
import type { NodeId } from "../../protocol/ids.ts";
import type { PeerHello, Starts } from "../../protocol/peer-messages.ts";
import type { Env } from "../env/env.ts";
import type { Refusal } from "../peers/peers.ts";
import { isShortage } from "../storage/storage-error.ts";
import { readJson, writeJson } from "./checked-json.ts";

const FILE = "starts.json";
/** A peer that has missed this many starts cannot check the history, and accepts it. */
export const RUN_IDS_MAX = 32;

interface StoredHistory {
  readonly own: Starts;
  readonly wasRefused?: boolean;
  readonly peers: readonly {
    readonly node: NodeId;
    readonly incarnation: string;
    readonly count: number;
    readonly runId: string;
  }[];
}

type Hello = Pick<PeerHello, "node" | "incarnation" | "address" | "starts">;

export class StartHistory {
  readonly #env: Pick<Env, "fs" | "log">;
  readonly #directory: string;
  #stored: StoredHistory = { own: { count: 0, runIds: [] }, peers: [] };

  /** Records this start. Throws `StartError` if the file is damaged. Like the methods, it throws `FileError` if the disk fails. */
  constructor(env: Pick<Env, "fs" | "log">, directory: string, runId: string) {
    this.#env = env;
    this.#directory = directory;
    const path = `${directory}/${FILE}`;
    if (env.fs.exists(path)) this.#stored = readJson<StoredHistory>(env.fs, path);
    const { own, wasRefused } = this.#stored;
    const next = { count: own.count + 1, runIds: [runId, ...own.runIds].slice(0, RUN_IDS_MAX) };
    this.#save({ own: wasRefused === true ? own : next, wasRefused: false });
  }

  /** The durable starts of this node. A start on a full disk is not among them. */
  get own(): Starts {
    return this.#stored.own;
  }

  /** The next start will not count. Otherwise a supervisor could restart a copy until its history is too long to check. */
  markRefused(): void {
    this.#save({ wasRefused: true });
  }

  /** Returns an error if the peer runs on an outdated copy of its data directory. */
  validate({ node, incarnation, address, starts }: Hello): Refusal | undefined {
    const seen = this.#stored.peers.find((peer) => peer.node === node);
    if (starts === undefined || seen?.incarnation !== incarnation) return undefined;
    if (starts.runIds.includes(seen.runId) || starts.count - seen.count >= RUN_IDS_MAX) return undefined;
    return {
      // Directories that have diverged refuse each other. This error stops only the node that a majority refuses.
      error: "WRONG_CLUSTER",
      message:
        `${node} at ${address} runs on an outdated copy of its data directory: ${node} has since been started from another one. ` +
        `Use that directory. If it is lost, join a new node and run: flotilla replace ${node} <new name>`,
    };
  }

  /** Saves the latest start of an admitted peer. */
  record({ node, incarnation, starts }: Hello): void {
    const { peers } = this.#stored;
    const runId = starts?.runIds[0];
    if (runId === undefined || peers.some((peer) => peer.node === node && peer.runId === runId)) return;
    const others = peers.filter((peer) => peer.node !== node);
    this.#save({ peers: [...others, { node, incarnation, count: starts!.count, runId }] });
  }

  #save(change: Partial<StoredHistory>): void {
    const next = { ...this.#stored, ...change };
    try {
      writeJson(this.#env.fs, this.#directory, FILE, next);
      this.#stored = next;
    } catch (error) {
      if (!isShortage(error)) throw error;
      this.#env.log.warn(`cannot save ${FILE} now`, { error });
    }
  }
}
