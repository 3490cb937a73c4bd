import { parseAddress } from "../client/client.ts";
import { DEFAULT_ADDRESSES } from "../client/connect-options.ts";
import { UsageError } from "./command.ts";

/**
 * The nodes to ask: from `--addr`, else the variable FLOTILLA_ADDR, else the local cluster. Throws
 * `UsageError`.
 */
export function addressesFrom(option: string | undefined, variable: string | undefined): string[] {
  const source = option !== undefined ? "--addr" : "FLOTILLA_ADDR";
  const addresses = (option ?? (variable || DEFAULT_ADDRESSES)).split(",").map((text) => text.trim());
  if (addresses.some((address) => /[@/]/.test(address))) {
    // The message must not quote a password.
    throw new UsageError(
      `${source} must be host:port, not a URL: use --user, --tls and --keyspace for the other parts.`,
    );
  }
  for (const address of addresses) {
    if (parseAddress(address) === undefined) {
      throw new UsageError(
        `${source} contains "${address}": it must be host:port, or several with commas between them.`,
      );
    }
  }
  return addresses;
}

/** `--timeout` in milliseconds; `undefined` without it. Throws `UsageError`. */
export function timeoutFrom(option: string | undefined): number | undefined {
  if (option === undefined) return undefined;
  const ms = Number(option);
  if (!Number.isSafeInteger(ms) || ms < 1) {
    throw new UsageError(`--timeout is "${option}": it must be a whole number of milliseconds.`);
  }
  return ms;
}
