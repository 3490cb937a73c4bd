/**
 * Runs a long command: it shows progress, stops cleanly after Ctrl-C, and connects only if it needs a
 * cluster.
 */

import type { Client } from "../client/client.ts";
import { escapeControls } from "../lib/printable-text.ts";
import { type JobEnv, JobError } from "../migration/job.ts";
import type { JobAction, JobContext } from "./command.ts";
import { ProgressReporter } from "./progress.ts";
import type { Reply } from "./reply.ts";

/** What jobs need from the process. */
export interface JobHost {
  readonly env: JobEnv;
  /** Called for Ctrl-C and SIGTERM, which then no longer end the process at once. */
  onStop(listener: (signal: string) => void): void;
  /** The width of standard error; `undefined`: it is not a terminal. */
  errorColumns(): number | undefined;
}

interface JobParts
  extends Pick<JobContext, "ask" | "askSecret" | "connect" | "keyspace" | "show" | "variables" | "warn"> {
  readonly asJson: boolean;
  writeError(text: string): void;
}

export async function runJob(action: JobAction, host: JobHost, parts: JobParts): Promise<Reply | undefined> {
  const { asJson, writeError, ...context } = parts;
  const { env, errorColumns } = host;
  const progress = new ProgressReporter(env.clock, { asJson, columns: errorColumns, write: writeError });
  const stop = new AbortController();
  host.onStop((cause) =>
    stop.abort(new JobError("INTERRUPTED", "interrupted; run the command again", { cause })),
  );
  const clients: Client[] = [];
  try {
    return await action.job({
      ...context,
      env,
      progress,
      signal: stop.signal,
      warn: (text) => {
        progress.erase();
        parts.warn(escapeControls(text));
      },
      show: (reply) => {
        progress.erase();
        return parts.show(reply);
      },
      connect: async () => {
        const client = await parts.connect();
        clients.push(client);
        return client;
      },
    });
  } finally {
    progress.end();
    for (const client of clients) client.close();
  }
}
