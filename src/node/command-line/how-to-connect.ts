import { parseAddress } from "../../lib/address.ts";
import { ownCommand } from "../../lib/own-command.ts";
import { DEFAULT_HOST, DEFAULT_PORT } from "../../settings/config.ts";

/**
 * The commands with which the user reaches a node. `ca`: the file with the authority of its certificate, if
 * it has one.
 */
export function howToConnect(address: string, ca: string | undefined): string {
  const { host, port } = parseAddress(address)!;
  const isDefault = host === DEFAULT_HOST && port === DEFAULT_PORT;
  const tls = ca === undefined ? [] : ["--tls-ca", ca];
  const repl = ownCommand("repl", [...(isDefault ? [] : ["--addr", address]), ...tls], process.env);
  const redis = [
    "redis-cli",
    ...(host === DEFAULT_HOST ? [] : [`-h ${host}`]),
    `-p ${port}`,
    ...(ca === undefined ? [] : [`--tls --cacert ${ca}`]),
  ];
  return `${repl}  or  ${redis.join(" ")}`;
}
