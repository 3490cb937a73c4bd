import type { Clock } from "../../env/env.ts";

/** Sends `readBackup`. The caller has all parts before `firstMissing`. */
export type ReadPart = (part: number, firstMissing: number) => Promise<Uint8Array | undefined>;

/** A response that takes longer shows that parts queue up on the link, where they could time out. */
const SLOW_MS = 500;

/**
 * Yields the parts of a snapshot in order, with up to `windowMax` requests in flight. The window begins at
 * one request, and grows with each prompt response. A slow or declined request halves it.
 */
export async function* readParts(
  read: ReadPart,
  windowMax: number,
  clock: Pick<Clock, "nowMs">,
): AsyncGenerator<Uint8Array> {
  let window = 1;
  let next = 0;
  const request = (part: number): ReturnType<ReadPart> => {
    const sentMs = clock.nowMs();
    const response = read(part, next);
    const adapt = (bytes: Uint8Array | undefined): void => {
      const isPrompt = bytes?.length !== 0 && clock.nowMs() - sentMs < SLOW_MS;
      window = isPrompt ? Math.min(window + 1, windowMax) : Math.ceil(window / 2);
    };
    // The loop below throws the error when it reaches this part.
    response.then(adapt, () => {});
    return response;
  };
  const requests = [request(next)];
  for (;;) {
    let bytes = await requests.shift();
    if (bytes?.length === 0) bytes = await request(next);
    if (bytes === undefined) return;
    next++;
    // The node builds the next parts while this one is compressed and written.
    while (requests.length < window) requests.push(request(next + requests.length));
    yield bytes;
  }
}
