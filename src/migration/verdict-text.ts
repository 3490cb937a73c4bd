import { escapeControls } from "../lib/printable-text.ts";
import type { Verdict } from "./mirror/compare.ts";

/** The rest of a sentence about a key or a function library that differs. */
export function predicateOf(verdict: Verdict): string {
  if (verdict.kind === "differs") return `differs in its ${verdict.aspect}`;
  if (verdict.kind === "unreadable") return `cannot be compared: ${escapeControls(verdict.reason)}`;
  return `exists only in ${verdict.kind === "onlyInRedis" ? "Redis" : "the cluster"}`;
}
