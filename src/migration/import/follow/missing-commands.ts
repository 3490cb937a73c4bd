/**
 * Finds the commands and options of the source that the cluster lacks, by comparing the replies of both to
 * COMMAND DOCS.
 */

import type { Client } from "../../../client/cluster-client.ts";
import { FlotillaError } from "../../../client/errors.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { REFUSED_COMMANDS } from "../../../redis/commands/refused.ts";
import { type Job, JobError } from "../../job.ts";
import { type ConnectionOptions, connectorOf } from "../redis/connector.ts";
import type { RedisLink } from "../redis/redis-link.ts";
import { accepted, listOf, textOf } from "../redis/redis-server.ts";
import { parseRedisUrl } from "../redis/redis-url.ts";
import { Source } from "./source.ts";

/** The cluster also documents the commands that it always refuses, such as SWAPDB. */
const REFUSED = new Set(REFUSED_COMMANDS.map(({ name }) => name.toUpperCase()));

/** For a dry run. A failure is only a warning too, because the import itself does not need these commands. */
export async function warnOfMissingCommands(
  job: Job,
  client: Pick<Client, "commandBytes">,
  location: string,
  options: ConnectionOptions,
): Promise<void> {
  const url = parseRedisUrl(location);
  const warnings = new Set<string>();
  try {
    const source = await Source.open(job.env.clock, url.address, connectorOf(url, job, options));
    for (const primary of source.primaries.keys()) {
      using link = await source.connect(primary);
      for (const name of await writesInUse(link)) {
        const docs = await client.commandBytes(["COMMAND", "DOCS", name]);
        const shown = shorten(name.replace("|", " "));
        const isDocumented = textsOf("summary", docs).length > 0;
        if (!isDocumented || REFUSED.has(name)) {
          warnings.add(`Flotilla lacks ${shown}, which the source has run; your programs must stop using it`);
          continue;
        }
        // The cluster does not document each option of search. The import checks the definitions instead.
        const missing = name.startsWith("FT.") ? [] : await missingOptions(link, name, docs);
        if (missing.length > 0)
          warnings.add(
            `the source has run ${shown}; check that your programs do not use these options, which Flotilla lacks: ${shorten(missing.join(", "))}`,
          );
      }
    }
  } catch (error) {
    job.signal.throwIfAborted();
    if (!(error instanceof JobError || error instanceof FlotillaError)) throw error;
    warnings.add(`cannot check whether Flotilla has the commands that the source runs: ${error.message}`);
  }
  for (const warning of [...warnings].sort()) job.warn(warning);
}

/**
 * The options of a command that the source has and the cluster lacks; none if the source does not describe
 * its commands. `docs`: the cluster's reply to COMMAND DOCS.
 */
export async function missingOptions(link: RedisLink, name: string, docs: unknown): Promise<string[]> {
  const tokensOf = (reply: unknown): Set<string> =>
    new Set(textsOf("token", reply).map((token) => token.toUpperCase()));
  return [...tokensOf(await link.call("COMMAND", "DOCS", name)).difference(tokensOf(docs))];
}

/**
 * The names of the write commands that the server has run since its start or CONFIG RESETSTAT, in upper case.
 */
async function writesInUse(link: RedisLink): Promise<string[]> {
  const statistics = textOf(link, accepted(link, "INFO", await link.call("INFO", "commandstats")));
  const names = Array.from(statistics.matchAll(/^cmdstat_(.+):calls=[1-9]/gm), ([, name]) =>
    name!.toUpperCase(),
  );
  const infos = listOf(link, accepted(link, "COMMAND INFO", await link.call("COMMAND", "INFO", ...names)));
  return names.filter((_, at) => {
    const info = infos[at];
    return Array.isArray(info) && listOf(link, info[2]).includes("write");
  });
}

/** The values of a field in a reply to COMMAND DOCS, at any depth. The source sends its maps as lists. */
function textsOf(field: string, reply: unknown): string[] {
  const items: unknown = reply instanceof Map ? [...reply].flat() : reply;
  if (!Array.isArray(items)) return [];
  const text = (item: unknown): unknown => (item instanceof Uint8Array ? fromUtf8(item) : item);
  return items.flatMap((item, at) =>
    at % 2 === 1 && text(items[at - 1]) === field ? [`${text(item)}`] : textsOf(field, item),
  );
}
