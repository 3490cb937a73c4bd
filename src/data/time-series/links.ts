/**
 * A rule is alive while its source and its destination name each other. So deleting or replacing one of them
 * need not touch the other. The two may belong to different Raft groups: opening the partner then sends the
 * step to the coordinator.
 */
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { typeOf } from "../collection-header.ts";
import type { Transaction } from "../transaction.ts";
import type { Rule } from "./rule.ts";
import { type Links, NO_LINKS, Series } from "./series.ts";

/** Returns `undefined` if the rule is dead. */
export function destinationOf(transaction: Transaction, source: Series, rule: Rule): Series | undefined {
  const destination = openIfSeries(transaction, bytesOfName(rule.destination));
  return destination?.links.source === nameOfBytes(source.key) ? destination : undefined;
}

/** The living rule that writes to a series, with its source. */
export function originOf(transaction: Transaction, series: Series): readonly [Series, Rule] | undefined {
  const name = series.links.source;
  const source = name === undefined ? undefined : openIfSeries(transaction, bytesOfName(name));
  const rule = source?.links.rules.find(({ destination }) => destination === nameOfBytes(series.key));
  return rule && [source!, rule];
}

export function livingLinks(transaction: Transaction, series: Series): Links {
  const { source, rules } = series.links;
  return {
    source: originOf(transaction, series) && source,
    rules: rules.filter((rule) => destinationOf(transaction, series, rule) !== undefined),
  };
}

/** Call it before any key is renamed. */
export function renameLinks(transaction: Transaction, from: Uint8Array, to: Uint8Array): void {
  const series = openIfSeries(transaction, from);
  if (series === undefined || series.links === NO_LINKS) return;
  const name = nameOfBytes(to);
  const relink = (one: Series, links: Links, owner?: string): void => {
    one.link(links, owner);
    one.save("ts.relink");
  };
  const living = livingLinks(transaction, series);
  // The new name may be that of a partner, which is then replaced.
  const source = living.source === name ? undefined : living.source;
  const rules = living.rules.filter(({ destination }) => destination !== name);
  if (source !== undefined) {
    const [partner, own] = originOf(transaction, series)!;
    const others = partner.links.rules.filter(({ destination }) => destination !== name);
    const renamed = others.map((rule) =>
      rule.destination === own.destination ? { ...rule, destination: name } : rule,
    );
    relink(partner, { source: undefined, rules: renamed });
  }
  for (const rule of rules) relink(destinationOf(transaction, series, rule)!, { source: name, rules: [] });
  relink(series, { source, rules }, name);
}

/** Call it after any key was copied. The links would otherwise count if the copy got the original's name. */
export function unlinkCopy(transaction: Transaction, key: Uint8Array): void {
  const series = openIfSeries(transaction, key);
  series?.link(NO_LINKS);
  series?.save("ts.relink");
}

function openIfSeries(transaction: Transaction, key: Uint8Array): Series | undefined {
  const entry = transaction.get(key, false);
  return entry !== undefined && typeOf(entry) === "timeseries" ? Series.open(transaction, key) : undefined;
}
