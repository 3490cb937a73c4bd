/** What systemd expects of a service: see sd_notify(3) and systemd.exec(5). */
import { fstatSync } from "node:fs";
import type { Log, LogLevel } from "./env.ts";
import { sendDatagram } from "./system-calls.ts";

const SYSLOG_PRIORITIES: Readonly<Record<LogLevel, number>> = { debug: 7, info: 6, warn: 4, error: 3 };

/** Completes the start of a unit with `Type=notify`. Does nothing in any other process. */
export function notifyReady(log: Log): void {
  const socket = process.env.NOTIFY_SOCKET;
  if (socket && !sendDatagram(socket.replace(/^@/, "\0"), "READY=1"))
    log.warn("cannot tell systemd that the node has started", { socket });
}

/** The variable alone proves nothing, because a process with redirected output inherits it too. */
export function isJournal(descriptor: number): boolean {
  const stream = process.env.JOURNAL_STREAM;
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(descriptor, { bigint: true });
  return stream === `${dev}:${ino}`;
}

/** Begins each line with the prefix from which the journal takes its priority. */
export function withPriority(lines: string, level: LogLevel): string {
  return lines.replace(/[^\n]+/g, `<${SYSLOG_PRIORITIES[level]}>$&`);
}
