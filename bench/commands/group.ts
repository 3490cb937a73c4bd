/** What the rows of all protocols have in common. */
import type { Nodes } from "../harness/nodes.ts";
import type { Servers } from "../harness/servers.ts";

/** Rows that share their data. */
export interface Group {
  readonly names: readonly string[];
  /**
   * Replaces the data of the servers, and returns the rows with these names. `stack` owns the connections.
   */
  open(sides: Sides, names: readonly string[], stack: DisposableStack): Promise<Row[]>;
}

export interface Sides {
  /** `ours`, and perhaps `baseline`. */
  readonly nodes: Readonly<Record<string, Nodes>>;
  readonly redis: Servers;
}

export interface Row {
  readonly what: string;
  /** What `peer` sends to our own node. Missing if `peer` sends the row's requests to Redis. */
  readonly beside?: string | undefined;
  /** By the names of `Sides.nodes`. */
  readonly loads: Readonly<Record<string, Load>>;
  readonly peer: Load;
  /**
   * Runs before any row of the group is timed, while all servers have the same data. Rejects if they differ.
   */
  compare?(): Promise<void>;
  /** Runs after the timing. Rejects if the requests have had nothing to do. */
  confirm?(): Promise<void>;
}

export interface Load {
  /** The process whose main thread is timed. */
  readonly process: { readonly pid: number };
  /** The number of requests in a batch. */
  readonly requests: number;
  /** The phases of the next batch. */
  next(): readonly Phase[];
}

export interface Phase {
  /** The other phases prepare the data, or restore it. */
  readonly isTimed: boolean;
  send(): Promise<unknown>;
}

/** The report finds the same case at another size by this form. */
export function rowName(data: string, size: number | undefined, request: string, isSingle: boolean): string {
  return `${data}${size === undefined ? "" : ` ${size}`}: ${request}${isSingle ? ", single" : ""}`;
}
