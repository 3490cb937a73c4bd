/** The part of `import` that reads from a running Redis server. */
import { tmpdir } from "node:os";
import { readRedisServer, type ServerOptions } from "../../transfer/import/redis/server-source.ts";
import type { ItemPage } from "../../transfer/import/source.ts";
import type { CommandOption, JobContext, Options } from "../command.ts";
import { readTlsFiles } from "../connection-options.ts";
import { bytesOf, textOf } from "./arguments.ts";

export const SERVER_OPTIONS: readonly CommandOption[] = [
  { flags: "--source-tls-ca <file>", summary: "CA certificate of a rediss:// server" },
  { flags: "--source-tls-cert <file>", summary: "client certificate for a rediss:// server (PEM)" },
  { flags: "--source-tls-key <file>", summary: "private key of --source-tls-cert (PEM)" },
];

/** Throws `UsageError`. */
export function serverSource(options: Options): (url: string, job: JobContext) => AsyncIterable<ItemPage> {
  const optionsOf = serverOptions(options);
  return (url, job) => readRedisServer(url, job, optionsOf(job));
}

/** Throws `UsageError`. */
export function serverOptions(options: Options): (job: JobContext) => ServerOptions {
  const path = (name: string): string | undefined => textOf(bytesOf(options[name]));
  const tls = readTlsFiles("--source-tls", path("sourceTlsCa"), path("sourceTlsCert"), path("sourceTlsKey"));
  return (job) => ({
    password: job.variables.REDISCLI_AUTH || undefined,
    tls,
    temporaryDirectory: tmpdir(),
    hasKeyspace: job.keyspace !== undefined,
  });
}
