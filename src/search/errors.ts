import { bytesOfName, fromUtf8 } from "../lib/bytes.ts";

/** An invalid search command. The message is the whole error reply, because programs compare these texts. */
export class SearchError extends Error {
  override readonly name = "SearchError";
}

/**
 * For a feature of Redis that Flotilla lacks. It is refused,
 * because ignoring it would change results.
 */
export function unsupported(feature: string): SearchError {
  return new SearchError(`ERR search does not support ${feature}`);
}

/** The beginning of a byte string, as text for a message. */
export function shown(word: string): string {
  return fromUtf8(bytesOfName(word.slice(0, 128)));
}
