import type { HttpConfig } from "../../settings/config.ts";
import { Stop } from "./command-line.ts";
import type { Settings } from "./setting-flags.ts";

/** Reads the HTTP settings of a node whose main port listens on `host` and `mainPort`. Throws `Stop`. */
export function httpConfigOf(settings: Settings, host: string, mainPort: number): HttpConfig | undefined {
  const port = settings.get("httpPort");
  if (port === undefined) {
    for (const key of ["httpBind", "httpAdvertise", "httpHosts"] as const) {
      if (settings.get(key) !== undefined) throw new Stop(`${settings.nameOf(key)} needs --http-port`);
    }
    return undefined;
  }
  if (port === mainPort) {
    throw new Stop(`${settings.nameOf("httpPort")} must differ from the main port, ${mainPort}`);
  }
  return {
    host: settings.get("httpBind") ?? host,
    port,
    address: settings.get("httpAdvertise"),
    hostNames: settings.get("httpHosts") ?? [],
  };
}
