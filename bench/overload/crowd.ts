/** Clients that each send their next request as soon as they have the reply to the previous one. */
import { closedLoop } from "../harness/meter.ts";
import { LoadSocket } from "../load/load-socket.ts";
import { connectClients } from "../load/redis-load.ts";
import { countError } from "./errors.ts";
import type { Result, Trial } from "./trial.ts";
import { scaled, type Work } from "./work.ts";

export const PEAK_CLIENTS = 4;
export const PEAK_SECONDS = 1;
/** After this time, the clients only wait for their last replies. That wait counts towards the rate. */
export const LOAD_SECONDS = 3;

export async function measureCrowd(trial: Trial, clients: number, work: Work): Promise<Result> {
  const peakRate = await peakRateOf(trial, work);
  using sockets = await connectClients(trial.servers, scaled(trial, clients), trial.port);
  const rate = await trial.observe(() => repeat(trial, sockets, work, LOAD_SECONDS));
  return { rate, peakRate, ...(await work.check?.()) };
}

/** The first of two runs also warms up the servers, and the better one counts. */
export async function peakRateOf(trial: Trial, work: Work): Promise<number> {
  using sockets = await connectClients(trial.servers, PEAK_CLIENTS, trial.port);
  const run = (): Promise<number> => repeat(trial, sockets, work, PEAK_SECONDS);
  return Math.max(await run(), await run());
}

/** Returns the successful commands per second. A client whose connection closes opens a new one. */
export async function repeat(
  trial: Trial,
  sockets: LoadSocket[],
  work: Work,
  seconds: number,
): Promise<number> {
  const { servers, errors, port, scale } = trial;
  const sample = await closedLoop(servers, { clients: sockets.length, seconds: scale * seconds }, (client) =>
    work.send(sockets[client]!, errors, client).catch(async ({ message }) => {
      countError(errors, message);
      sockets[client] = await LoadSocket.connect(port);
      return 0;
    }),
  );
  return sample.opsPerSecond;
}
