/**
 * Detects outdated copies of a data directory, also while the original is down. Each start appends a random
 * run id to `starts.json`, and the hello carries the latest ids. A node saves the last start that it has seen
 * of each peer. A directory that lacks this start was copied before it, so it may have forgotten votes and
 * acknowledged writes.
 *
 * A copy made since the original's last start looks like a directory that was moved. `peers/duplicates.ts`
 * refuses it while the original is connected. Once admitted, the copy may vote and acknowledge writes, so
 * only an operator can readmit the original: `--supersede-start` advances its count beyond the range that
 * peers can check.
 */
import { REASONS } from "../../../protocol/error-reasons.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { PeerHello, Starts } from "../../../protocol/peer/peer-messages.ts";
import type { Env } from "../../env/env.ts";
import type { Refusal } from "../../peers/peers-dependencies.ts";
import { StartError } from "../../settings/start-error.ts";
import { isShortage } from "../../storage/storage-error.ts";
import { readJson, writeJson } from "./checked-json.ts";

const FILE = "starts.json";
const FORMAT = 1;
/** A peer that has missed this many starts cannot check the history, and accepts it. */
export const RUN_IDS_MAX = 32;

interface StoredHistory {
  readonly format: number;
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
  #stored: StoredHistory = { format: FORMAT, own: { count: 0, runIds: [] }, peers: [] };

  /**
   * Records this start. Throws `StartError` if the file is damaged. Like the methods, it throws `FileError`
   * if the disk fails.
   */
  constructor(env: Pick<Env, "fs" | "log">, directory: string, runId: string, supersededStart?: number) {
    this.#env = env;
    this.#directory = directory;
    const path = `${directory}/${FILE}`;
    if (env.fs.exists(path)) this.#stored = readHistory(env.fs, path);
    const { own, wasRefused } = this.#stored;
    const countMin = supersededStart === undefined ? 0 : supersededStart + RUN_IDS_MAX;
    const count = Math.max(countMin, wasRefused === true ? own.count : own.count + 1);
    const next = { count, runIds: [runId, ...own.runIds].slice(0, RUN_IDS_MAX) };
    this.#save({ own: count === own.count ? own : next, wasRefused: false });
  }

  /** The durable starts of this node. A start on a full disk is not among them. */
  get own(): Starts {
    return this.#stored.own;
  }

  /**
   * Records that the cluster has refused this node, so that the next start is not added to the history. Peers
   * accept a history that is `RUN_IDS_MAX` starts ahead, because they cannot check it. If refused starts
   * counted, a supervisor that keeps restarting an outdated copy would get that copy admitted.
   */
  markRefused(): void {
    this.#save({ wasRefused: true });
  }

  /** Returns an error if the peer runs on an outdated copy of its data directory. */
  validate(hello: Hello): Refusal | undefined {
    const { node, address, starts } = hello;
    const missing = this.missingStart(hello);
    if (missing === undefined || starts!.count - missing >= RUN_IDS_MAX) return undefined;
    return {
      // Directories that have diverged refuse each other. This error stops only the node that a majority
      // refuses.
      error: "WRONG_CLUSTER",
      message:
        `${node} at ${address} runs on an ${REASONS.outdatedCopy.text} of its data directory, unless the refusing node runs on a backup: ` +
        `start ${missing} of ${node} used another directory. Use that one, or join a new node with --replaces ${node} and run: flotilla replace ${node} <new name>. ` +
        `To keep this directory, read docs/operations.md#readmit-a-data-directory and restart ${node} with --supersede-start ${missing}`,
    };
  }

  /** The number of the peer's last known start, if its history lacks that start. */
  missingStart({ node, incarnation, starts }: Hello): number | undefined {
    const seen = this.#stored.peers.find((peer) => peer.node === node && peer.incarnation === incarnation);
    return seen === undefined || starts === undefined || starts.runIds.includes(seen.runId)
      ? undefined
      : seen.count;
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

function readHistory(fs: Env["fs"], path: string): StoredHistory {
  try {
    return readJson<StoredHistory>(fs, path, ({ format }) => {
      if (format !== FORMAT) throw new Error(`its format is ${format ?? "missing"}, expected ${FORMAT}`);
    });
  } catch (error) {
    if (!(error instanceof StartError)) throw error;
    throw new StartError(
      `${error.message}. If a newer version wrote the file, start that version. If the file is damaged, delete it and start the ` +
        "node again: the cluster will ask for --supersede-start",
      { cause: error },
    );
  }
}
