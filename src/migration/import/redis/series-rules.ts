/** The DUMP of Redis lacks the compaction rules of a time series, so an import takes them from TS.INFO. */
import { NO_TIME } from "../../../data/time-series/accumulator.ts";
import { advance, newRule, type Rule } from "../../../data/time-series/rule.ts";
import { type Links, oldestTimeOf } from "../../../data/time-series/series.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import { aggregatorNamed } from "../../../redis/commands/time-series-options.ts";
import { samplesIn } from "../../../redis/rdb/time-series-codec.ts";
import { decodeHead, encodeHead } from "../../../redis/rdb/time-series-head.ts";
import { HEADER_ITERATOR, headerIn, type RdbChunks, type ValueChunk } from "../../../redis/rdb/value.ts";
import type { Subject } from "../../items.ts";
import type { Job } from "../../job.ts";
import { ErrorReply, type RedisLink, type RedisReply } from "./redis-link.ts";
import { fieldOf, listOf, textOf } from "./redis-server.ts";

const UNKNOWN = "TS.INFO has failed, so this and other time series may lack their compaction rules";
const PARTIAL =
  "a rule's open bucket is longer than the retention, so the next sample of its destination covers only the retained samples; other series may be affected too. An RDB file has the whole bucket";

/**
 * Returns `undefined` if the series has no links. `info` is the reply to TS.INFO. The open buckets are
 * computed from the samples, so the result reads the value twice.
 */
export function withRules(
  { omissions }: Job,
  subject: Subject,
  [link, info]: readonly [RedisLink, unknown],
  open: () => RdbChunks,
): (() => RdbChunks) | undefined {
  // The key is gone.
  if (info instanceof ErrorReply && /key does not exist|WRONGTYPE/.test(info.text)) return undefined;
  if (!Array.isArray(info)) return void omissions.hold(UNKNOWN, "unchecked", subject, UNKNOWN);
  const { source, rules } = linksIn(link, info);
  if (source === undefined && rules.length === 0) return undefined;
  function* elements(): Generator<ValueChunk, void> {
    const chunks = Iterator.from(open().elements);
    const head = decodeHead(headerIn(chunks.next().value));
    // The DUMP of Flotilla has the exact buckets.
    if (head.rules.length > 0) return yield* open().elements;
    const filled = rules.map((rule) => newRule(rule.destination, rule.aggregator, rule));
    for (const { data } of rules.length === 0 ? [] : Iterator.from(open().elements).drop(1))
      for (const sample of samplesIn(data)) for (const rule of filled) advance(rule, sample);
    if (filled.some(({ start }) => start !== NO_TIME && start < oldestTimeOf(head.settings, head.last.time)))
      omissions.hold(PARTIAL, "altered", subject, PARTIAL);
    const name = nameOfBytes(subject.key!);
    yield { iterator: HEADER_ITERATOR, data: encodeHead({ ...head, name, source, rules: filled }) };
    yield* chunks;
  }
  return () => ({ type: "timeseries", elements: elements() });
}

function linksIn(link: RedisLink, info: RedisReply): Links {
  const source = fieldOf(link, info, "sourceKey");
  const rules = listOf(link, fieldOf(link, info, "rules")).map((entry): Rule => {
    const [destination, duration, name, alignment = 0] = listOf(link, entry);
    const aggregator = aggregatorNamed(textOf(link, name));
    const isValid = typeof duration === "number" && duration > 0 && typeof alignment === "number";
    if (!(destination instanceof Uint8Array) || aggregator === undefined || !isValid) throw link.unexpected();
    const buckets = { duration: BigInt(duration), alignment: BigInt(alignment) };
    return newRule(nameOfBytes(destination), aggregator, buckets);
  });
  return { source: source instanceof Uint8Array ? nameOfBytes(source) : undefined, rules };
}
