/** Figures and sentences for the page, besides those of `health/figures.ts`. */
import type { ShardRow } from "../../protocol/client/shard-rows.ts";
import { NONE, percent } from "../health/figures.ts";

const INTEGER = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const TIME = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

export const count = (value: number): string => INTEGER.format(value);

export const timeOfDay = (ms: number): string => TIME.format(ms);

export const milliseconds = (ms: number | null | undefined): string =>
  ms === null || ms === undefined ? NONE : `${ms >= 100 ? count(ms) : Number(ms.toPrecision(2))} ms`;

export const share = (part: number, whole: number): string => (whole === 0 ? NONE : percent(part / whole));

export const groupName = ({ shard, group }: ShardRow): string =>
  group === undefined ? `shard ${shard}` : `shards ${group.first}–${group.end - 1}`;

/**
 * Turns a message of the API into a sentence. The first word stays as it is if it may be a name, such as
 * `n1`.
 */
export function sentence(text: string): string {
  const capitalized = text.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase());
  return /[.?]$/.test(text) ? capitalized : `${capitalized}.`;
}
