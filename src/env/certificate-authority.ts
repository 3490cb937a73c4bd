/**
 * Makes the certificates of a cluster with `openssl`: those of its own authority, of nodes and of users. A
 * node's certificate names the node, a user's the user: `flotilla:node:n1`, `flotilla:user:app`. The name is
 * one of the certificate's alternative names, where both sides of a connection look for it.
 */
import { X509Certificate } from "node:crypto";
import { chmodSync, mkdirSync, mkdtempSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { attempt, fileError } from "./file-errors.ts";
import { namesIn } from "./system-certificates.ts";
import { readTextFile } from "./text-file.ts";

/** The certificate can't be made; the message is a sentence for the user. */
export class CertificateError extends Error {
  override readonly name = "CertificateError";
}

/** The files of a certificate in its directory. */
export interface CertificatePaths {
  readonly cert: string;
  readonly key: string;
}

const AUTHORITY = "ca";
const AUTHORITY_DAYS = 3650;
export const DEFAULT_DAYS = 365;
/** Where clients on the same machine find a node. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1", "::1"] as const;
const HOST = /^[A-Za-z0-9*][A-Za-z0-9._-]*$/;

export function pathsIn(directory: string, name: string): CertificatePaths {
  return { cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) };
}

export function authorityIn(directory: string): CertificatePaths {
  return pathsIn(directory, AUTHORITY);
}

/**
 * Creates an authority in `directory`. Refuses to replace one: its certificates would all become worthless.
 */
export function createAuthority(directory: string): CertificatePaths {
  const paths = authorityIn(directory);
  if (exists(paths.key) || exists(paths.cert)) {
    throw new CertificateError(
      `${directory} has an authority already; delete ${paths.key} and ${paths.cert} to start again`,
    );
  }
  attempt(`cannot create ${directory}`, () => mkdirSync(directory, { recursive: true, mode: 0o700 }));
  const extensions = [
    "basicConstraints=critical,CA:TRUE",
    "keyUsage=critical,keyCertSign,cRLSign",
    "subjectKeyIdentifier=hash",
  ];
  // Verifiers find an issuer by its subject, and a file holds two authorities while one replaces the other.
  const subject = `Flotilla authority ${crypto.randomUUID()}`;
  make(directory, AUTHORITY, subject, extensions, AUTHORITY_DAYS, undefined);
  return paths;
}

/**
 * Creates or replaces the certificate of a node. `hosts`: names and addresses at which clients reach it,
 * beside those of its own machine; by default those of the certificate that is replaced.
 */
export function createNodeCertificate(
  directory: string,
  node: string,
  hosts?: readonly string[],
  days = DEFAULT_DAYS,
): CertificatePaths {
  const wanted = hosts ?? hostsIn(existingCertificate(pathsIn(directory, node).cert));
  const alternatives = [...new Set([...LOCAL_HOSTS, ...wanted])].map((host) => {
    if (isIP(host) !== 0) return `IP:${host}`;
    if (HOST.test(host)) return `DNS:${host}`;
    throw new CertificateError(`"${host}" is neither a host name nor an address`);
  });
  return create(directory, node, `flotilla:node:${node}`, alternatives, "serverAuth,clientAuth", days);
}

/** Creates or replaces the certificate of a user, for its clients. */
export function createUserCertificate(
  directory: string,
  user: string,
  days = DEFAULT_DAYS,
): CertificatePaths {
  return create(directory, user, `flotilla:user:${user}`, [], "clientAuth", days);
}

function create(
  directory: string,
  name: string,
  identity: string,
  alternatives: readonly string[],
  usage: string,
  days: number,
): CertificatePaths {
  if (!/^[A-Za-z0-9_][\w.-]{0,63}$/.test(name) || name === AUTHORITY) {
    throw new CertificateError(
      `"${name}" can't be the name in a certificate: use letters, digits, dots, _ or -`,
    );
  }
  const authority = authorityIn(directory);
  if (!exists(authority.key)) {
    throw new CertificateError(
      `${directory} has no authority; create one with: certs init --dir ${directory}`,
    );
  }
  const paths = pathsIn(directory, name);
  const existing = existingCertificate(paths.cert);
  if (existing !== undefined && !namesIn(existing).includes(identity)) {
    throw new CertificateError(
      `${paths.cert} belongs to another node or user; choose another name, or another directory`,
    );
  }
  const extensions = [
    "basicConstraints=critical,CA:FALSE",
    "keyUsage=critical,digitalSignature",
    // RFC 5280, 4.2.1.1. OpenSSL adds these by itself only since version 3.
    "subjectKeyIdentifier=hash",
    "authorityKeyIdentifier=keyid,issuer",
    `extendedKeyUsage=${usage}`,
    `subjectAltName=${[`URI:${identity}`, ...alternatives].join(",")}`,
  ];
  make(directory, name, name, extensions, days, authority);
  return paths;
}

/** Unlike `existsSync`, reports a directory that cannot be read. */
function exists(path: string): boolean {
  return attempt(`cannot read ${path}`, () => statSync(path, { throwIfNoEntry: false })) !== undefined;
}

function existingCertificate(path: string): X509Certificate | undefined {
  if (!exists(path)) return undefined;
  const text = readTextFile(path);
  try {
    return new X509Certificate(text);
  } catch (cause) {
    throw new CertificateError(`${path} is not a PEM certificate; move it away and try again`, { cause });
  }
}

function hostsIn(certificate: X509Certificate | undefined): string[] {
  return (certificate?.subjectAltName ?? "")
    .split(", ")
    .flatMap((entry) => /^(?:DNS|IP Address):(.+)$/.exec(entry)?.[1] ?? [])
    .map((host) => (host === "0:0:0:0:0:0:0:1" ? "::1" : host));
}

/**
 * Makes a key and a certificate, signed by `authority` or by itself. They appear together, so that a node
 * never reads half of them.
 */
function make(
  directory: string,
  name: string,
  commonName: string,
  extensions: readonly string[],
  days: number,
  authority: CertificatePaths | undefined,
): void {
  const work = attempt(`cannot write to ${directory}`, () => mkdtempSync(join(directory, ".new-")));
  try {
    const made = pathsIn(work, name);
    const request = join(work, "request");
    const config = join(work, "config");
    writeFileSync(
      config,
      `[req]\nprompt=no\ndistinguished_name=subject\n[subject]\nCN=${commonName}\n[extensions]\n${extensions.join("\n")}\n`,
    );
    openssl(["ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", made.key]);
    chmodSync(made.key, 0o600);
    openssl(["req", "-new", "-sha256", "-config", config, "-key", made.key, "-out", request]);
    const signer =
      authority === undefined
        ? ["-signkey", made.key]
        : ["-CA", authority.cert, "-CAkey", authority.key, "-set_serial", randomSerial()];
    openssl([
      ...["x509", "-req", "-sha256", "-in", request, "-out", made.cert, "-days", String(days)],
      ...["-extfile", config, "-extensions", "extensions", ...signer],
    ]);
    const final = pathsIn(directory, name);
    renameSync(made.key, final.key);
    renameSync(made.cert, final.cert);
  } catch (error) {
    throw error instanceof CertificateError ? error : fileError(`cannot write to ${directory}`, error);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

function randomSerial(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  // The number must be positive.
  bytes[0] = (bytes[0]! & 0x7f) | 0x40;
  return `0x${Buffer.from(bytes).toString("hex")}`;
}

function openssl(args: readonly string[]): void {
  const program = Bun.which("openssl");
  if (program === null) throw new CertificateError("openssl is not installed; it makes the certificates");
  const { exitCode, stderr } = Bun.spawnSync([program, ...args], {
    stdin: "ignore",
    stdout: "ignore",
    stderr: "pipe",
  });
  if (exitCode === 0) return;
  throw new CertificateError(`openssl ${args[0]} failed: ${stderr.toString().trim()}`);
}
