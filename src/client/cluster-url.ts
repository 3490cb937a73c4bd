/** URLs of clusters: `scheme://[[user][:password]@]host[:port][,host[:port]...][/database]`. */
import { parseAddress } from "../lib/address.ts";
import { ArgumentError } from "../lib/arguments.ts";
import { concatBytes, fromUtf8, utf8 } from "../lib/bytes.ts";

export interface ClusterUrl {
  readonly addresses: readonly string[];
  readonly requiresTls: boolean;
  readonly user: string | undefined;
  readonly password: Uint8Array | undefined;
  /** The number of a Redis database, or the name of a keyspace. */
  readonly database: string | undefined;
}

const DEFAULT_PORTS = new Map([
  ["flotilla", 7001],
  ["redis", 6379],
  ["rediss", 6379],
]);

/** The class `URL` cannot parse a list of hosts. */
const URL_PARTS = /^(\w+):\/\/(?:([^:]*)(?::(.*))?@)?([^/?#@]*)(?:\/([\w.-]*)\/?)?$/;

/** Throws `ArgumentError`. The message never quotes the URL, which may contain a password. */
export function parseClusterUrl(url: string): ClusterUrl {
  const parts = URL_PARTS.exec(url);
  if (parts === null)
    throw malformed(url.includes("?") ? "a query; pass options as the second argument" : "another form");
  const [, schemeAsGiven = "", user = "", password = "", hosts = "", database] = parts;
  const scheme = schemeAsGiven.toLowerCase();
  const port = DEFAULT_PORTS.get(scheme);
  if (port === undefined)
    throw new ArgumentError("the scheme of the URL", "flotilla, redis or rediss", scheme);
  const addresses = (hosts || "127.0.0.1")
    .split(",")
    .map((host) => (/:\d+$/.test(host) ? host : `${host}:${port}`));
  if (!addresses.every(parseAddress)) throw malformed("an invalid host or port");
  return {
    addresses,
    requiresTls: scheme === "rediss",
    user: user === "" ? undefined : fromUtf8(percentDecoded(user)),
    // A user with the rule `nopass` logs in with an empty password.
    password: user === "" && password === "" ? undefined : percentDecoded(password),
    database: database || undefined,
  };
}

function malformed(found: string): ArgumentError {
  return new ArgumentError("the URL", "scheme://[user:password@]host[:port][/database]", found);
}

/** Unlike `decodeURIComponent`, this accepts any bytes, and keeps a `%` that begins no escape. */
function percentDecoded(text: string): Uint8Array {
  const parts = text.split(/%([0-9a-f]{2})/i);
  return concatBytes(
    parts.map((part, i) => (i % 2 === 0 ? utf8(part) : Uint8Array.of(Number.parseInt(part, 16)))),
  );
}
