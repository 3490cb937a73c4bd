/**
 * Finds the commonest prefixes among sampled keys. Keys with the same first word form a family, and its
 * prefix is what all of them share, up to a separator. So the samples decide where the names end and the ids
 * begin:
 *
 *     bull:mail:123, bull:mail:wait                  bull:mail:
 *     user:42:cart, user:7:cart                      user:
 *     celery-task-meta-4f1c, celery-task-meta-90ab   celery-task-meta-
 *     key17, key305                                  key
 *
 * Random keys, such as tokens and binary ids, form no family that is large enough to be listed.
 */
import type { KeyPrefix } from "../../../protocol/client/status-messages.ts";
import { DEFAULT_KEYSPACE, type KeyspaceId } from "../../../protocol/ids.ts";
import type { Sample } from "./request-sampler.ts";

const PREFIX_BYTES_MAX = 48;
/** A smaller family is not worth a change of the application. This also limits the list to 20 prefixes. */
const SHARE_MIN = 0.05;
/** One sample can stand for many requests, so its keys alone may reach that share. */
const SAMPLES_MIN = 3;
const FIRST_WORD = /^[-:_./|#} ]*[^-:_./|#} ]*/;
const AFTER_LAST_SEPARATOR = /[^-:_./|#} ]*$/;

interface Family {
  readonly keyspace: KeyspaceId | undefined;
  readonly word: string;
  /** What all of its keys begin with. */
  shared: string;
  keys: number;
  readonly samples: Set<Sample>;
}

/** Commonest first. `nameOf` returns an empty name for a keyspace that was dropped. */
export function keyPrefixes(
  samples: readonly Sample[],
  nameOf: (keyspace: KeyspaceId) => string,
): readonly KeyPrefix[] {
  const families = familiesOf(samples);
  const total = families.reduce((sum, { keys }) => sum + keys, 0);
  return families
    .filter((family) => family.word !== "" && family.keys >= SHARE_MIN * total)
    .filter((family) => family.samples.size >= SAMPLES_MIN)
    .sort((a, b) => b.keys - a.keys)
    .map(({ keyspace, word, shared, keys }) => ({
      keyspace: keyspace === undefined ? DEFAULT_KEYSPACE : nameOf(keyspace),
      prefix: word + shared.slice(word.length).replace(AFTER_LAST_SEPARATOR, ""),
      share: keys / total,
    }))
    .filter(({ keyspace }) => keyspace !== "");
}

function familiesOf(samples: readonly Sample[]): readonly Family[] {
  const families = new Map<string, Family>();
  for (const sample of samples) {
    const { keyspace, stride, weight } = sample;
    for (const { name } of sample.keys) {
      const start = name.slice(0, PREFIX_BYTES_MAX);
      const word = FIRST_WORD.exec(start)![0].replace(/\d+$/, "");
      const id = `${keyspace} ${word}`;
      const family = families.get(id) ?? { keyspace, word, shared: start, keys: 0, samples: new Set() };
      families.set(id, family);
      while (!start.startsWith(family.shared)) family.shared = family.shared.slice(0, -1);
      family.keys += weight * stride;
      family.samples.add(sample);
    }
  }
  return [...families.values()];
}
