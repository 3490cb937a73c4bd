/** Figures and names in words, for people. An unknown figure is a dash, never a zero. */
import type { ClockStatus, LatencyStatus, ShardStatus } from "../../protocol/messages.ts";

export const NONE = "-";

/** A new cluster has no id until its nodes have agreed on one. */
export const clusterName = (id: string): string =>
  id === "" ? "new cluster, still forming" : `cluster ${id}`;

export const roleName = (role: ShardStatus["role"]): string =>
  role === "preCandidate" ? "pre-candidate" : role;

/** For people: `1 d 0 h ahead of the other nodes' clocks`. */
export function clockError({ aheadMs }: ClockStatus): string {
  if (aheadMs === null) return "not compared with another node's";
  return `${duration(Math.abs(aheadMs))} ${aheadMs < 0 ? "behind" : "ahead of"} the other nodes' clocks`;
}

/** Rounded down, so that 100% means all. */
export const percent = (fraction: number): string => `${Math.floor(fraction * 1000) / 10}%`;

export const latency = (status: LatencyStatus | null): string =>
  status === null ? NONE : `${status.p50.toFixed(2)}/${status.p99.toFixed(2)} ms`;

export const roundTrip = (ms: number | undefined): string =>
  ms === undefined ? NONE : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;

export const fullLatency = (status: LatencyStatus | null): string =>
  status === null
    ? NONE
    : `p50 ${status.p50.toFixed(2)}, p99 ${status.p99.toFixed(2)}, max ${status.max.toFixed(2)} ms`;

/** With the unit that makes the number short: `3.5 MiB`, `120 MiB`. */
export function bytes(count: number | undefined): string {
  if (count === undefined) return NONE;
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let value = count;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value.toFixed(unit === 0 || value >= 99.95 ? 0 : 1)} ${units[unit]}`;
}

export function ago(ms: number | null): string {
  if (ms === null) return "never";
  return ms < 1 ? "now" : `${duration(ms)} ago`;
}

/** For people: `12 ms`, `6.2 s`, `1 min 5 s`. */
export function duration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = ms / 1000;
  if (seconds < 60) return `${seconds.toFixed(1)} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min ${Math.floor(seconds % 60)} s`;
  const hours = Math.floor(minutes / 60);
  return hours < 24 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/** Turns `watchedKeys` into "watched keys". */
export function inWords(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}
