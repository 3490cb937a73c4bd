/**
 * Requests arrive at a fixed rate, first above the peak rate and then below it. Their clients give up and
 * retry, which can sustain the overload after the surge has ended.
 */
import { secondsSince } from "../harness/timing.ts";
import { LoadSocket } from "../load/load-socket.ts";
import { peakRateOf } from "./crowd.ts";
import { countError } from "./errors.ts";
import type { Result, Trial } from "./trial.ts";
import type { Work } from "./work.ts";

const SURGE = { seconds: 3, timesPeak: 2.5 };
const CALM = { seconds: 6, timesPeak: 0.5 };
/** The rate counts the timely replies between these seconds. */
const [RATE_FROM, RATE_TO] = [2, 5];
/** A failure in this last part of the calm phase means that the servers have not recovered. */
const LAST_SECONDS = 1;
const TIMEOUT_MS = 1000;
const ATTEMPTS = 3;
const TICK_MS = 5;

export async function measureSurge(trial: Trial, work: Work): Promise<Result> {
  const { scale } = trial;
  const peakRate = await peakRateOf(trial, work);
  const idle: LoadSocket[] = [];
  let [timelyCommands, lastFailureSeconds] = [0, 0];
  await trial.observe(async () => {
    const startMs = performance.now();
    const request = async (): Promise<void> => {
      for (let attempts = 0; attempts < ATTEMPTS; attempts++) {
        const socket = await attempt(trial, work, attempts === 0 ? idle.pop() : undefined);
        const seconds = secondsSince(startMs);
        if (socket === undefined) {
          lastFailureSeconds = seconds;
          continue;
        }
        if (seconds >= scale * RATE_FROM && seconds < scale * RATE_TO) timelyCommands += work.commands;
        idle.push(socket);
        return;
      }
    };
    const requests: Promise<void>[] = [];
    for (const { seconds, timesPeak } of [SURGE, CALM]) {
      const [phaseStartMs, earlier] = [performance.now(), requests.length];
      for (let elapsed = 0; elapsed < scale * seconds; await Bun.sleep(TICK_MS)) {
        elapsed = Math.min(secondsSince(phaseStartMs), scale * seconds);
        while (requests.length - earlier < (elapsed * timesPeak * peakRate) / work.commands)
          requests.push(request());
      }
    }
    await Promise.all(requests);
  });
  for (const socket of idle) socket[Symbol.dispose]();
  const recoverySeconds = Math.max(0, lastFailureSeconds - scale * SURGE.seconds);
  return {
    rate: timelyCommands / (scale * (RATE_TO - RATE_FROM)),
    peakRate,
    recoverySeconds:
      recoverySeconds > scale * (CALM.seconds - LAST_SECONDS) ? Number.POSITIVE_INFINITY : recoverySeconds,
    ...(await work.check?.()),
  };
}

/** Returns the connection if the request succeeded in time. A timeout does not count as an error. */
async function attempt(
  { port, errors }: Trial,
  work: Work,
  socket?: LoadSocket,
): Promise<LoadSocket | undefined> {
  const { promise: timeout, resolve } = Promise.withResolvers<undefined>();
  using _timer = setTimeout(resolve, TIMEOUT_MS);
  const connecting = socket ? Promise.resolve(socket) : LoadSocket.connect(port);
  try {
    const connection = await Promise.race([connecting, timeout]);
    const succeeded = connection && (await Promise.race([work.send(connection, errors, 0), timeout]));
    if (succeeded === work.commands) return connection;
  } catch (error) {
    countError(errors, (error as Error).message);
  }
  // Like a client library, close the connection in order. Disposing of it would reset it.
  connecting.then(({ socket }) => socket.end()).catch(() => undefined);
  return undefined;
}
