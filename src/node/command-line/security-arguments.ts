/**
 * The security settings of `flotilla node`. A protection that is not given keeps its value from the last
 * start.
 */
import { existsSync } from "node:fs";
import type { SavedSecurity } from "../../cluster/membership/identity.ts";
import type { NodeConfig } from "../../settings/config.ts";
import { Stop } from "./command-line.ts";
import type { Settings } from "./setting-flags.ts";

const TLS_FLAGS = "--tls-cert, --tls-key and --tls-ca";

/** Throws `Stop` if the settings contradict each other, or a remembered file is missing. */
export function securityOf(
  settings: Settings,
  saved: SavedSecurity = { requires: [] },
): Pick<
  NodeConfig,
  "tls" | "clusterSecretFile" | "requireAuth" | "requireTls" | "allowAnonymous" | "allowPlain"
> {
  const tls = tlsOf(settings, saved);
  const requireAuth = requirementOf(
    settings,
    "requireAuth",
    "allowAnonymous",
    saved.requires.includes("auth"),
  );
  const requireTls = requirementOf(settings, "requireTls", "allowPlain", saved.requires.includes("tls"));
  if (requireTls === true && tls === undefined) {
    throw new Stop(
      settings.get("requireTls") === true
        ? `--require-tls needs the node's certificate: ${TLS_FLAGS}`
        : "this node requires TLS: --forget-tls also needs --no-require-tls",
    );
  }
  return {
    tls,
    clusterSecretFile: secretFileOf(settings, saved),
    requireAuth,
    requireTls,
    allowAnonymous: settings.get("allowAnonymous"),
    allowPlain: settings.get("allowPlain"),
  };
}

/** The flag `opposite` withdraws a remembered requirement. */
function requirementOf(
  settings: Settings,
  key: "requireAuth" | "requireTls",
  opposite: "allowAnonymous" | "allowPlain",
  isRemembered: boolean,
): boolean | undefined {
  if (settings.get(opposite) !== true) return settings.get(key) ?? (isRemembered || undefined);
  if (settings.get(key) === true)
    throw new Stop(
      `${settings.nameOf(opposite)} and ${settings.nameOf(key)} exclude each other: turn one of them off`,
    );
  return false;
}

function tlsOf(settings: Settings, { tls: saved }: SavedSecurity): NodeConfig["tls"] {
  const [cert, key, ca] = [settings.get("tlsCert"), settings.get("tlsKey"), settings.get("tlsCa")];
  const isGiven = (cert ?? key ?? ca) !== undefined;
  if (settings.get("forgetTls") === true) {
    if (isGiven) throw new Stop(`--forget-tls cannot be combined with ${TLS_FLAGS}`);
    return undefined;
  }
  if (cert !== undefined && key !== undefined && ca !== undefined) return { cert, key, ca };
  if (isGiven) throw new Stop(`${TLS_FLAGS} belong together: give all three or none`);
  for (const path of Object.values(saved ?? {})) expectFile(path, TLS_FLAGS, "--forget-tls");
  return saved;
}

function secretFileOf(settings: Settings, { clusterSecretFile: saved }: SavedSecurity): string | undefined {
  const given = settings.get("clusterSecretFile");
  if (settings.get("forgetSecretFile") === true) {
    if (given !== undefined)
      throw new Stop("--forget-secret-file cannot be combined with --cluster-secret-file");
    return undefined;
  }
  if (given !== undefined) return given;
  if (saved !== undefined) expectFile(saved, "--cluster-secret-file", "--forget-secret-file");
  return saved;
}

function expectFile(path: string, flags: string, forgetFlag: string): void {
  if (existsSync(path)) return;
  throw new Stop(
    `cannot find ${path}, which this node used at its last start: restore the file, give the new location with ${flags}, ` +
      `or stop using it with ${forgetFlag}`,
  );
}
