/** What `import --follow` and `export --follow` ask and print. */
import { counted } from "../../lib/counted.ts";
import { parseRedisUrl } from "../../migration/import/redis/redis-url.ts";
import { type Job, JobError } from "../../migration/job.ts";
import type { MirrorOptions, MirrorResult } from "../../migration/mirror/mirror.ts";
import type { JobContext, Options } from "../command.ts";
import { type Reply, textReply } from "../reply.ts";
import { isConfirmed } from "./consent.ts";

/** `--detach` exits with 0, because the flag itself accepts the copy as it is. */
export const DETACHED =
  "the copy is not complete: nothing was checked, and any key may be missing or outdated";

export function expectAllDatabases({ keyspace }: JobContext, location: string): void {
  const problem = "--follow copies all databases, so";
  if (keyspace !== undefined)
    throw new JobError("BAD_INPUT", `${problem} it cannot be combined with --keyspace`);
  if (parseRedisUrl(location).database !== undefined)
    throw new JobError("BAD_INPUT", `${problem} the URL must not name one`);
}

/** `question` asks whether the command may empty `target`. */
export function dialogueOf(
  { ask, omissions, show, warn }: JobContext,
  options: Options,
  target: string,
  question: string,
): Omit<MirrorOptions, "openServer"> {
  const isAllowed = options.yes !== undefined;
  return {
    mayEmpty: async (reason) => {
      if (isAllowed) warn(`${reason}; emptying ${target} and starting again`);
      if (isAllowed || ask === undefined) return isAllowed;
      warn(reason);
      return await isConfirmed(ask, question);
    },
    caughtUp: () => {
      const omitted = omissions.count();
      const caveat = omitted === 0 ? "" : `, except for ${counted(omitted, "item")} that the warnings name`;
      const text = `caught up${caveat}; stop the programs that write, and then press Ctrl-C to complete the copy`;
      // The user should learn of this before the programs are stopped.
      if (!omissions.areAccepted) warn(`so far, the copy is ${omissions.summary}`);
      return show(textReply(true, text, { event: "caughtUp", ...(omitted > 0 && { omitted }) }));
    },
  };
}

export function completionOf({ omissions }: Job, { keys, writes }: MirrorResult, isMirrored: boolean): Reply {
  const work = isMirrored
    ? `checked ${counted(keys, "key")} and followed ${counted(writes, "change")}`
    : `loaded ${counted(keys, "key")} and applied ${counted(writes, "write")}`;
  const mayDiffer = omissions.count() > 0;
  const outcome = mayDiffer ? "is complete, except for what the warnings name" : "is complete";
  return textReply(true, `the copy ${outcome}; this run has ${work}`, {
    event: "complete",
    keys,
    writes,
    mayDiffer,
  });
}
