import { statSync } from "node:fs";
import { expandHome } from "../../env/home-path.ts";
import { bytes } from "../../health/figures.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { exportFile } from "../../migration/export/export.ts";
import { EXPORT_FORMATS } from "../../migration/export/formats.ts";
import { JobError } from "../../migration/job.ts";
import type { Command, JobAction } from "../command.ts";
import { ACCEPT_OPTION } from "../job-options.ts";
import { textReply } from "../reply.ts";
import { leaderlessNotes } from "../views/leaderless-notes.ts";
import { bytesOf } from "./arguments.ts";
import { EXPORT_FOLLOW_OPTIONS, planExportFollow } from "./export-follow.ts";
import { chosenFormat, chosenKeyspace, formatOption } from "./file-formats.ts";

export const EXPORT_COMMAND: Command<JobAction> = {
  name: "export",
  arguments: [{ syntax: "<file>", summary: "the file to write, or the URL of a Redis server" }],
  options: [
    formatOption(EXPORT_FORMATS),
    { flags: "--prefix <prefix>", summary: "export only the keys that begin with this prefix" },
    { flags: "--replace", summary: "overwrite the file if it exists" },
    ACCEPT_OPTION,
    ...EXPORT_FOLLOW_OPTIONS,
  ],
  summary: "write all keys into a file or to Redis",
  details: [
    "The file has all keyspaces and functions, and the type and expiry time of each",
    "key. JSON Lines also holds the definitions of search indexes. With --keyspace,",
    "the file has only that keyspace, as if it were the default keyspace.",
    "",
    "The file shows one moment, except for leaderless keyspaces, and appears only",
    "when it is complete. The exit code is 1 if something is left out, such as keys",
    "that the user may not read.",
    "",
    "With --follow, the command copies the databases 0 to 15 and the functions to a",
    "running Redis or Valkey, and then each key that changes. You can pass the",
    "password of that server in the variable REDISCLI_AUTH.",
  ],
  examples: [
    "export all.jsonl",
    "export users.jsonl --prefix user:",
    "export redis://127.0.0.1:6379 --follow",
  ],
  takesKeys: false,
  plan: ([file], options) => {
    const location = fromUtf8(file!);
    const follow = planExportFollow(location, options);
    if (follow !== undefined) return follow;
    const format = chosenFormat(EXPORT_FORMATS, location, options).output;
    return {
      job: async (job) => {
        const path = expandHome(location);
        if (job.env.fs.exists(path)) {
          // The final rename would put a file in the place of a device or a pipe.
          if (!statSync(path).isFile()) throw new JobError("EEXIST", `${path} is not a regular file`);
          if (options.replace !== true)
            throw new JobError("EEXIST", `${path} exists; --replace overwrites it`);
        }
        const settings = { path, format, keyspace: chosenKeyspace(job), prefix: bytesOf(options.prefix) };
        const result = await exportFile(job, await job.connect(), settings);
        const libraries =
          result.libraries === 0
            ? ""
            : ` and ${counted(result.libraries, "function library", "function libraries")}`;
        const indexes =
          result.indexes === 0 ? "" : ` and ${counted(result.indexes, "search index", "search indexes")}`;
        const lines = [
          `exported ${counted(result.keys, "key")}${libraries}${indexes} (${bytes(result.bytes)})`,
          ...(result.keys === 0 && settings.prefix
            ? ["no key begins with the prefix, which is not a pattern"]
            : []),
          ...leaderlessNotes(result.leaderless),
        ];
        return textReply(true, lines.join("\n"), { ...result, ...job.omissions.json() });
      },
    };
  },
};
