/**
 * Runs a long command: it shows progress, stops cleanly after Ctrl-C, and connects only if it needs a
 * cluster. The omissions of the job decide its exit code.
 */

import type { Client } from "../client/client.ts";
import { escapeControls } from "../lib/printable-text.ts";
import { type JobEnv, JobError } from "../migration/job.ts";
import { Omissions } from "../migration/omissions.ts";
import type { JobAction, JobContext, Options } from "./command.ts";
import { acceptedKinds, exclusionsOf } from "./job-options.ts";
import { ProgressReporter } from "./progress.ts";
import type { Reply } from "./reply.ts";

/** What jobs need from the process. */
export interface JobHost {
  readonly env: JobEnv;
  /** Called for Ctrl-C, SIGTERM and SIGHUP, which then no longer end the process at once. */
  onStop(listener: (signal: string) => void): void;
  /** The width of standard error; `undefined`: it is not a terminal. */
  errorColumns(): number | undefined;
}

interface JobParts
  extends Pick<JobContext, "ask" | "askSecret" | "connect" | "keyspace" | "show" | "variables" | "warn"> {
  readonly asJson: boolean;
  writeError(text: string): void;
}

export async function runJob(
  action: JobAction,
  options: Options,
  host: JobHost,
  parts: JobParts,
): Promise<Reply | undefined> {
  const { asJson, writeError, ...context } = parts;
  const { env, errorColumns } = host;
  const progress = new ProgressReporter(env.clock, { asJson, columns: errorColumns, write: writeError });
  const warn = (text: string): void => {
    progress.erase();
    parts.warn(escapeControls(text));
  };
  const omissions = new Omissions(warn, acceptedKinds(options));
  const stop = new AbortController();
  host.onStop((cause) =>
    stop.abort(new JobError("INTERRUPTED", "interrupted; run the command again", { cause })),
  );
  const clients: Client[] = [];
  try {
    const reply = await action.job({
      ...context,
      env,
      progress,
      signal: stop.signal,
      exclusions: exclusionsOf(options),
      omissions,
      warn,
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
    return omissions.count() === 0 ? reply : withOmissions(reply, omissions);
  } finally {
    progress.end();
    for (const client of clients) client.close();
  }
}

function withOmissions(reply: Reply | undefined, omissions: Omissions): Reply {
  return {
    ok: (reply?.ok ?? true) && omissions.areAccepted,
    text: (look) => [reply?.text(look), omissions.summary].filter(Boolean).join("\n"),
    json: () => ({ ...(reply?.json() as object), ...omissions.json() }),
  };
}
