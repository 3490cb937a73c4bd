import { type Address, parseAddress } from "../../../lib/address.ts";
import { JobError } from "../../job.ts";

export interface RedisUrl {
  readonly address: Address;
  readonly isEncrypted: boolean;
  readonly user: string | undefined;
  readonly password: string | undefined;
  /** `undefined`: all of them. */
  readonly database: number | undefined;
}

const DEFAULT_PORT = 6379;

export function isRedisUrl(location: string): boolean {
  return /^(redis|valkey)s?:\/\//i.test(location);
}

/**
 * The credentials end at the last `@`, so a password works with or without percent-encoding. As in redis-cli,
 * credentials without a colon are a password. Errors never quote the URL, because any part of a mistyped one
 * may be the password.
 */
export function parseRedisUrl(location: string): RedisUrl {
  const match =
    /^(?:redis|valkey)(s?):\/\/(?:(?:([^:]*):)?(.*)@)?([\w.-]+|\[[\da-f:.]+\])(:\d+)?(?:\/(\d{1,9})?)?$/is.exec(
      location,
    );
  const [, secure, user, password, host, port = `:${DEFAULT_PORT}`, database] = match ?? [];
  const address = host === undefined ? undefined : parseAddress(`${host}${port}`);
  // An `@` in the password of a query would make the rest of that password the host.
  if (address === undefined || /\?([^?]*&)?password=/i.test(location)) {
    throw new JobError(
      "BAD_INPUT",
      "the URL must have the form redis://[[user]:password@]host[:port][/database], or rediss:// for TLS",
    );
  }
  return {
    address,
    isEncrypted: secure !== "",
    user: decoded(user),
    password: decoded(password),
    database: database === undefined ? undefined : Number(database),
  };
}

function decoded(text: string | undefined): string | undefined {
  if (text === undefined || text === "") return undefined;
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
