import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { KEY_TYPE_ROWS, type KeyType } from "../../../protocol/key-types.ts";
import { expandHome } from "../../env/home-path.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import { warnOfMissingCommands } from "../../migration/import/follow/missing-commands.ts";
import { IMPORT_FORMATS } from "../../migration/import/formats.ts";
import { importItems } from "../../migration/import/import.ts";
import { ImportTally, type SampleKey } from "../../migration/import/import-tally.ts";
import { isRedisUrl } from "../../migration/import/redis/redis-url.ts";
import type { SourceOptions } from "../../migration/import/source.ts";
import type { JobOmissions } from "../../migration/job.ts";
import { type Command, type JobAction, type Options, UsageError } from "../command.ts";
import { ACCEPT_OPTION, EXCLUDE_OPTIONS } from "../job-options.ts";
import { quoteWithin } from "../layout.ts";
import type { Reply } from "../reply.ts";
import { bytesOf, textOf } from "./arguments.ts";
import { chosenFormat, chosenKeyspace, formatOption } from "./file-formats.ts";
import { FOLLOW_OPTIONS, planFollow } from "./import-follow.ts";
import { SERVER_OPTIONS, serverOptions, serverSource } from "./import-server.ts";
import { withLimitWarnings } from "./size-limits.ts";

const SAMPLE_COLUMNS = 36;

export const IMPORT_COMMAND: Command<JobAction> = {
  name: "import",
  arguments: [{ syntax: "<source>", summary: "a file, or the URL of a Redis server" }],
  options: [
    formatOption(IMPORT_FORMATS),
    { flags: "--replace", summary: "overwrite existing keys and function libraries" },
    { flags: "--dry-run", summary: "show what would be written, and write nothing" },
    { flags: "--key-prefix <prefix>", summary: "add this prefix to every key" },
    { flags: "--key-column <name>", summary: "column or field of the keys (default: key)" },
    { flags: "--value-column <name>", summary: "column or field of the values (default: value)" },
    { flags: "--whole-rows", summary: "store each row of CSV or JSON as a hash" },
    {
      flags: "--ttl-column <name>",
      summary: "column or field with each key's time to live in seconds, or its expiry time",
    },
    { flags: "--omit-nulls", summary: "skip JSON null values, instead of storing the text null" },
    {
      flags: "--delimiter <character>",
      summary: "separator of the columns in a CSV file (default: detected from the header)",
    },
    { flags: "--encoding <name>", summary: "encoding of a text file (default: detected)" },
    ...EXCLUDE_OPTIONS,
    ACCEPT_OPTION,
    ...SERVER_OPTIONS,
    ...FOLLOW_OPTIONS,
  ],
  summary: "load keys from a file or from Redis",
  details: [
    "The import keeps the type, database and expiry time of each key. It does not",
    "change existing keys, so you can repeat an interrupted import. With --keyspace,",
    "keys of the default keyspace go into the named keyspace instead.",
    "",
    "The exit code is 1 if the copy is not complete: something was skipped, an",
    "existing key differs, or the source has changed meanwhile. Standard error lists",
    "each case. You can pass the password of a Redis server in the variable",
    "REDISCLI_AUTH.",
  ],
  examples: [
    "import dump.rdb",
    "import redis://127.0.0.1:6379",
    "import redis://127.0.0.1:6379 --follow",
    "import redis://127.0.0.1:6379 --exclude 'cache:*' --exclude-type vectorset",
    "import users.csv --key-column id --value-column email --dry-run",
    "import users.csv --key-column id --whole-rows --key-prefix user:",
  ],
  takesKeys: false,
  plan: ([argument], options) => {
    const location = fromUtf8(argument!);
    const follow = planFollow(location, options);
    if (follow !== undefined) return follow;
    // A URL may hold a password, so it must never be taken for a path and appear in a message.
    const format = isRedisUrl(location) ? undefined : chosenFormat(IMPORT_FORMATS, location, options);
    const source = format?.source ?? serverSource(options);
    const sourceOptions = sourceOptionsOf(options);
    if (format === undefined || format.name === "rdb") {
      if (sourceOptions.hasWholeRows) throw new UsageError("--whole-rows needs a CSV or JSON file.");
      if (sourceOptions.ttlColumn !== undefined)
        throw new UsageError("--ttl-column needs a CSV or JSON file.");
    }
    if (sourceOptions.omitsNulls && !format?.name.startsWith("json"))
      throw new UsageError("--omit-nulls needs a JSON file.");
    const keyPrefix = bytesOf(options.keyPrefix);
    const isDryRun = options.dryRun === true;
    return {
      job: async (job) => {
        const client = await job.connect();
        const keyspace = chosenKeyspace(job) ?? DEFAULT_KEYSPACE;
        const tally = new ImportTally(job);
        const itemPages = source(expandHome(location), job, sourceOptions);
        try {
          const settings = {
            keyspace,
            replaces: options.replace === true,
            isDryRun,
            keyPrefix,
            comparesExisting: true,
          };
          await withLimitWarnings(job, client, () => importItems(job, client, itemPages, settings, tally));
        } catch (error) {
          if (tally.written > 0 && !isDryRun)
            job.warn(`${counted(tally.written, "key")} had been imported when the import stopped`);
          throw error;
        }
        if (isDryRun && format === undefined)
          await warnOfMissingCommands(job, client, location, serverOptions(options)(job));
        return importReply(tally, job.omissions, isDryRun);
      },
    };
  },
};

function sourceOptionsOf(options: Options): SourceOptions {
  const text = (name: string): string | undefined => textOf(bytesOf(options[name]));
  const delimiter = text("delimiter")?.replace(/^(\\t|tab)$/i, "\t");
  if (delimiter !== undefined && !/^[^"\r\n]$/u.test(delimiter))
    throw new UsageError("--delimiter must be one character other than a quote, or the word tab.");
  if (options.wholeRows === true && options.valueColumn !== undefined)
    throw new UsageError("--whole-rows imports every column, so it cannot be combined with --value-column.");
  return {
    hasWholeRows: options.wholeRows === true,
    keyColumn: text("keyColumn"),
    valueColumn: text("valueColumn"),
    ttlColumn: text("ttlColumn"),
    omitsNulls: options.omitNulls === true,
    delimiter,
    encoding: text("encoding"),
  };
}

function importReply(tally: ImportTally, omissions: JobOmissions, isDryRun: boolean): Reply {
  const { written, existing, repeated, expired, excluded, libraries, indexes, keyspaces, sample } = tally;
  const lines = [`${isDryRun ? "would import" : "imported"} ${counted(written, "key")}`];
  if (libraries.written > 0)
    lines[0] += ` and ${counted(libraries.written, "function library", "function libraries")}`;
  if (indexes.written > 0) lines[0] += ` and ${counted(indexes.written, "search index", "search indexes")}`;
  for (const [name, types] of keyspaces) {
    const counts = Object.entries(types)
      .sort()
      .map(([type, count]) => {
        const [one, several] = KEY_TYPE_ROWS[type as KeyType].noun;
        return counted(count, one, several);
      });
    lines.push(`  keyspace ${name}: ${counts.join(", ")}`);
  }
  if (isDryRun && sample.length > 0)
    lines.push(written > sample.length ? "for example:" : "the keys:", ...sample.map(sampleLine));
  const kept = isDryRun ? "would keep" : "kept";
  if (existing > repeated)
    lines.push(`${kept} ${counted(existing - repeated, "existing key")}; --replace overwrites existing keys`);
  if (repeated > 0)
    lines.push(`left out ${counted(repeated, "repeated key")}; with --replace, the last value wins`);
  if (libraries.existing > 0)
    lines.push(
      `${kept} ${counted(libraries.existing, "existing function library", "existing function libraries")}`,
    );
  if (indexes.existing > 0)
    lines.push(`${kept} ${counted(indexes.existing, "existing search index", "existing search indexes")}`);
  if (expired > 0) lines.push(`left out ${counted(expired, "expired key")}`);
  if (excluded > 0) lines.push(`left out ${counted(excluded, "excluded key")}`);
  return {
    ok: true,
    text: () => lines.join("\n"),
    json: () => ({
      dryRun: isDryRun,
      written,
      existing,
      repeated,
      expired,
      excluded,
      libraries,
      indexes,
      keyspaces: Object.fromEntries(keyspaces),
      ...omissions.json(),
      sample: isDryRun
        ? sample.map((one) => ({
            ...one,
            key: bytesAsJson(one.key),
            value: one.value && bytesAsJson(one.value),
          }))
        : undefined,
    }),
  };
}

function sampleLine({ key, type, value }: SampleKey): string {
  return `  ${quoteWithin(key, SAMPLE_COLUMNS)} ${value === undefined ? `(${type})` : quoteWithin(value, SAMPLE_COLUMNS)}`;
}
