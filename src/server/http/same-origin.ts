/** Keeps web pages of other sites from using a node through their visitor's browser. */

import { shorten } from "../../lib/printable-text.ts";
import type { RequestHeaders } from "./connection/request.ts";
import { Problem } from "./problem.ts";

/** Hosts that DNS cannot point to another machine. */
const FIXED_HOST = /^(\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\]|localhost)(:\d+)?$/;

/**
 * Throws `Problem` for a cross-origin request, or for a host name that may be the result of DNS rebinding.
 */
export function requireSameOrigin(headers: RequestHeaders, hostNames: readonly string[]): void {
  const host = headers.get("host")?.toLowerCase();
  if (host !== undefined && !FIXED_HOST.test(host)) {
    const name = bareName(host);
    if (!hostNames.some((allowed) => bareName(allowed) === name)) {
      throw new Problem(
        "DENIED",
        `this node does not serve the host name "${shorten(name)}"; add it to --http-hosts`,
      );
    }
  }
  const origin = headers.get("origin");
  // A proxy may terminate TLS, so the scheme is unknown.
  const isOwnOrigin = origin === undefined || origin.replace(/^https?:\/\//, "") === host;
  // Browsers send no Origin for images, scripts and links.
  const site = headers.get("sec-fetch-site");
  if (!isOwnOrigin || site === "cross-site" || site === "same-site") {
    throw new Problem("DENIED", "requests from web pages of another origin are not allowed");
  }
}

function bareName(host: string): string {
  return host.toLowerCase().replace(/\.?(:\d+)?$/, "");
}
