/** The options with which a command connects to a running Redis server. */
import { tmpdir } from "node:os";
import { Source } from "../../migration/import/follow/source.ts";
import { connectorOf } from "../../migration/import/redis/connector.ts";
import { parseRedisUrl } from "../../migration/import/redis/redis-url.ts";
import { readRedisServer, type ServerOptions } from "../../migration/import/redis/server-source.ts";
import type { ItemPage } from "../../migration/import/source.ts";
import type { CommandOption, JobContext, Options } from "../command.ts";
import { readTlsFiles } from "../connection-options.ts";
import { bytesOf, textOf } from "./arguments.ts";

/** The first word of the options. Only for `import` is the server always the source. */
type Role = "source" | "redis";

export const SERVER_OPTIONS = optionsFor("source");
export const REDIS_OPTIONS = optionsFor("redis");

function optionsFor(role: Role): readonly CommandOption[] {
  return [
    { flags: `--${role}-tls-ca <file>`, summary: "CA certificate of a rediss:// server" },
    { flags: `--${role}-tls-cert <file>`, summary: "client certificate for a rediss:// server (PEM)" },
    { flags: `--${role}-tls-key <file>`, summary: `private key of --${role}-tls-cert (PEM)` },
  ];
}

/** Throws `UsageError`. */
export function serverSource(options: Options): (url: string, job: JobContext) => AsyncIterable<ItemPage> {
  const optionsOf = serverOptions(options);
  return (url, job) => readRedisServer(url, job, optionsOf(job));
}

/** Throws `UsageError`. The links of the server end with the signal of `job`. */
export function serverOpener(
  options: Options,
  role: Role,
): (location: string, job: JobContext) => Promise<Source> {
  const optionsOf = serverOptions(options, role);
  return (location, job) => {
    const url = parseRedisUrl(location);
    return Source.open(job.env.clock, url.address, connectorOf(url, job, optionsOf(job)));
  };
}

/** Throws `UsageError`. */
export function serverOptions(options: Options, role: Role = "source"): (job: JobContext) => ServerOptions {
  const path = (name: string): string | undefined => textOf(bytesOf(options[`${role}Tls${name}`]));
  const tls = readTlsFiles(`--${role}-tls`, path("Ca"), path("Cert"), path("Key"));
  return (job) => ({
    password: job.variables.REDISCLI_AUTH || undefined,
    tls,
    temporaryDirectory: tmpdir(),
    hasKeyspace: job.keyspace !== undefined,
    isDryRun: options.dryRun === true,
  });
}
