/** The users and certificates of docs/security.md. Flotilla and Redis get the same. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { authorityIn, createAuthority, createNodeCertificate } from "../../src/env/certificate-authority.ts";

export interface Login {
  readonly user: string;
  readonly password: string;
}

export const ADMIN: Login = { user: "admin", password: crypto.randomUUID() };
export const APPLICATION: Login = { user: "shop", password: crypto.randomUUID() };
const CLUSTER_SECRET = crypto.randomUUID();
/** The application may access only the keys with this prefix. */
export const KEY_PREFIX = "shop:";

export const ADMIN_RULES = `on >${ADMIN.password} allkeys allchannels +@all`;
export const APPLICATION_RULES = `on >${APPLICATION.password} ~${KEY_PREFIX}* &${KEY_PREFIX}* &+switch-master +@all -@dangerous +info +role -function +function|list`;

/** Creates a certificate authority in `directory`, and returns the TLS options of its clients. */
export function createTrust(directory: string): { readonly ca: string } {
  return { ca: readFileSync(createAuthority(directory).cert, "utf8") };
}

/** Returns the paths of a server's files. `directory` must have a certificate authority. */
export function issueCertificate(directory: string, id: string): Record<"ca" | "cert" | "key", string> {
  return { ca: authorityIn(directory).cert, ...createNodeCertificate(directory, id) };
}

/** A cluster without certificates can have users only if its nodes share a secret. Returns a node's file. */
export function writeClusterSecret(directory: string, id: string): string {
  const path = join(directory, `${id}.secret`);
  writeFileSync(path, CLUSTER_SECRET, { mode: 0o600 });
  return path;
}
