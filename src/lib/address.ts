/** The host and port of a node. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** For each advertised address, the address at which clients behind forwarded ports reach that node. */
export type ExternalAddresses = ReadonlyMap<string, string>;

/** The port on which such clients arrive. */
export interface ExternalPort {
  readonly port: number;
  readonly addresses: ExternalAddresses;
}

/**
 * Parses `host:port`, with an IPv6 host in brackets (`[::1]:7001`). Returns `undefined` for anything else.
 */
export function parseAddress(text: string): Address | undefined {
  const match = /^(?:\[([0-9A-Fa-f:.]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(text);
  if (match === null) return undefined;
  const port = Number(match[3]);
  if (port < 1 || port > 65_535) return undefined;
  return { host: match[1] ?? match[2]!, port };
}

/** Whether only programs on the same machine reach this host. */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || /^(::ffff:)?127\./.test(host);
}

/** The inverse of `parseAddress`: `host:port`, with an IPv6 host in brackets. */
export function formatAddress({ host, port }: Address): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
