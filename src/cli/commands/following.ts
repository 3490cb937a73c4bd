/** What `import --follow` and `export --follow` ask and print. */
import { counted } from "../../lib/counted.ts";
import { parseRedisUrl } from "../../migration/import/redis/redis-url.ts";
import { JobError } from "../../migration/job.ts";
import type { MirrorOptions, MirrorResult } from "../../migration/mirror/mirror.ts";
import type { JobContext, Options } from "../command.ts";
import { type Reply, textReply } from "../reply.ts";
import { isConfirmed } from "./consent.ts";

export function expectAllDatabases({ keyspace }: JobContext, location: string): void {
  const problem = "--follow copies all databases, so";
  if (keyspace !== undefined)
    throw new JobError("BAD_INPUT", `${problem} it cannot be combined with --keyspace`);
  if (parseRedisUrl(location).database !== undefined)
    throw new JobError("BAD_INPUT", `${problem} the URL must not name one`);
}

/** `question` asks whether the command may empty `target`. */
export function dialogueOf(
  { ask, show, warn }: JobContext,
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
    caughtUp: (omitted) => {
      const caveat = omitted === 0 ? "" : `, except for ${counted(omitted, "item")} that cannot be copied`;
      const text = `caught up${caveat}; stop the programs that write, and then press Ctrl-C to complete the copy`;
      return show(textReply(true, text, { event: "caughtUp", ...(omitted > 0 && { omitted }) }));
    },
  };
}

export function completionOf({ keys, writes }: MirrorResult): Reply {
  const text = `the copy is complete; this run has checked ${counted(keys, "key")} and followed ${counted(writes, "change")}`;
  return textReply(true, text, { event: "complete", keys, writes, mayDiffer: false });
}
