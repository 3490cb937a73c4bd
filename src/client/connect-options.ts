/** Turns the arguments of `connect` into the options of a client. */
import { FileError } from "../env/env.ts";
import { expandHome } from "../env/home-path.ts";
import { readTextFile } from "../env/text-file.ts";
import { parseAddress } from "../lib/address.ts";
import {
  ArgumentError,
  flag,
  integer,
  nullable,
  type OptionParsers,
  optionsOf,
  type Parser,
  type Synonyms,
  typeName,
  unchecked,
} from "../lib/arguments.ts";
import { bytes, describeAddress, identifier, milliseconds } from "./argument-types.ts";
import { type ClusterUrl, parseClusterUrl } from "./cluster-url.ts";
import type { ClientOptions, ClientTls, ConnectOptions } from "./options.ts";

/** The cluster that `flotilla start` runs. */
export const DEFAULT_ADDRESSES = "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003";

export interface ConnectSettings {
  readonly options: ClientOptions;
  readonly database: string | undefined;
}

type Variables = Readonly<Record<string, string | undefined>>;
type Location = Partial<ClusterUrl> & Pick<ClusterUrl, "addresses">;

const METHOD = "connect";
const ADDRESS_FORMS = "host:port or a URL";
/**
 * About three days. Timers fire at once beyond 2^31 ms, and a login waits several times as long as
 * connecting.
 */
const TIMEOUT_MS_MAX = 2 ** 28;
/** A session allocates a byte for each write of its window. */
const SESSION_WINDOW_MAX = 2 ** 30;

const SYNONYMS = {
  addresses: [
    "address",
    "addr",
    "url",
    "uri",
    "host",
    "hostname",
    "hosts",
    "port",
    "socket",
    "nodes",
    "endpoints",
  ],
  user: ["username"],
  tls: ["ssl", "ca", "cert", "key"],
  requestTimeoutMs: ["timeout", "timeoutms", "commandtimeout"],
  connectTimeoutMs: ["connectiontimeout"],
} satisfies Synonyms;

function timeout(min: number): Parser {
  return nullable((given, name, method) => Math.min(TIMEOUT_MS_MAX, milliseconds(min)(given, name, method)));
}

/** The runtimes also take the content as bytes or as a file, and lists of certificates. */
const pem: Parser = (given, name) => {
  const isContainer = ["Uint8Array", "ArrayBuffer", "Blob", "File", "Array"].includes(typeName(given));
  if (!given || isContainer || (typeof given === "string" && given.includes("-----BEGIN"))) return given;
  const found = typeof given === "string" ? "a string without a PEM block" : typeName(given);
  throw new ArgumentError(`tls.${name}`, "the content of a PEM file", found);
};

const tlsOptions = optionsOf({ ca: pem, cert: pem, key: pem, passphrase: unchecked, servername: unchecked });

const tls: Parser = (given, name, method) => {
  if (typeof given === "string" && given.includes("-----BEGIN"))
    throw new ArgumentError(name, "a boolean or { ca, cert, key }", "string");
  return (typeof given === "object" ? tlsOptions : flag)(given, name, method);
};

const PARSERS: OptionParsers<ConnectOptions> = {
  addresses: unchecked,
  tls,
  user: nullable(identifier),
  password: nullable(bytes),
  requestTimeoutMs: timeout(1),
  connectTimeoutMs: timeout(1),
  quietMs: timeout(0),
  silenceMs: timeout(1),
  sessions: flag,
  sessionWindow: nullable((given, name, method) =>
    integer(1, SESSION_WINDOW_MAX)((typeof given === "string" && Number(given)) || given, name, method),
  ),
};
const parseOptions = optionsOf(PARSERS, SYNONYMS);

/**
 * `variables` apply only if the arguments name no cluster, so that a login never goes to another cluster.
 * Throws `ArgumentError`.
 */
export function connectSettings(target: unknown, options: unknown, variables: Variables): ConnectSettings {
  const isOptionsOnly = typeName(target) === "object";
  const parsed = {
    ...(isOptionsOnly ? parseOptions(target, "options", METHOD) : undefined),
    // `configurations.map(connect)` passes an index.
    ...(isOptionsOnly && typeof options === "number" ? undefined : parseOptions(options, "options", METHOD)),
  };
  const named = isOptionsOnly ? undefined : target;
  if (named !== undefined && named !== null && parsed.addresses !== undefined)
    throw new ArgumentError("the first argument and the option addresses both name the nodes; omit one");
  const given = named ?? parsed.addresses ?? undefined;
  const defaults = given === undefined ? variables : {};
  const location = locationOf(given ?? (defaults.FLOTILLA_ADDR || DEFAULT_ADDRESSES));
  if (location.requiresTls && parsed.tls === false)
    throw new ArgumentError("tls", "enabled for a rediss:// URL", "false");
  const login = location.password === undefined ? defaults : {};
  const {
    user = location.user ?? (login.FLOTILLA_USER || undefined),
    password = location.password ?? (login.FLOTILLA_PASSWORD || undefined),
    tls = tlsOf(defaults) ?? location.requiresTls ?? false,
  } = parsed;
  if (user !== undefined && password === undefined) {
    throw new ArgumentError(
      parsed.user === undefined
        ? "FLOTILLA_USER needs FLOTILLA_PASSWORD, or the option password"
        : 'the option user needs a password, which is "" for a user with nopass; with a client certificate, omit user',
    );
  }
  const credentials = {
    ...(user === undefined ? {} : { user }),
    ...(password === undefined ? {} : { password }),
  };
  return {
    options: { ...parsed, ...credentials, tls, addresses: location.addresses },
    database: location.database,
  };
}

/** `undefined`: no variable names a file. */
function tlsOf(variables: Variables): ClientTls | undefined {
  const texts = ["ca", "cert", "key"].flatMap((part) => {
    const name = `FLOTILLA_TLS_${part.toUpperCase()}`;
    const path = variables[name];
    try {
      return path ? [[part, readTextFile(expandHome(path))]] : [];
    } catch (error) {
      throw error instanceof FileError ? new ArgumentError(`${name}: ${error.message}`) : error;
    }
  });
  return texts.length === 0 ? undefined : (tlsOptions(Object.fromEntries(texts), "tls", METHOD) as ClientTls);
}

function locationOf(given: unknown): Location {
  const items = Array.isArray(given) || given instanceof Set ? [...given] : [given];
  const urls: ClusterUrl[] = [];
  const candidates = items.flatMap((item: unknown): readonly unknown[] => {
    if (typeof item !== "string" && typeName(item) !== "URL") return [item];
    const text = String(item).trim();
    if (!text.includes("://"))
      return text.includes("@") ? [text] : text.split(",").map((part) => part.trim());
    const listed = text.split(/,\s*(?=\w+:\/\/)/).map(parseClusterUrl);
    urls.push(...listed);
    return listed.flatMap(({ addresses }) => addresses);
  });
  if (new Set(urls.map((url) => JSON.stringify({ ...url, addresses: [] }))).size > 1) {
    throw new ArgumentError("addresses", "URLs that differ only in host and port", "different settings");
  }
  return { ...urls[0], addresses: validAddresses(candidates) };
}

function validAddresses(candidates: readonly unknown[]): string[] {
  if (candidates.length === 0) throw new ArgumentError("addresses", ADDRESS_FORMS, "an empty list");
  return candidates.map((candidate) => {
    if (isAddress(candidate)) return candidate;
    throw new ArgumentError("addresses", ADDRESS_FORMS, describeAddress(candidate));
  });
}

function isAddress(candidate: unknown): candidate is string {
  return typeof candidate === "string" && !/[@/]/.test(candidate) && parseAddress(candidate) !== undefined;
}
