/** Certificates for tests, made by the product's own commands. */
import { sign, X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  authorityIn,
  createAuthority,
  createNodeCertificate,
  createUserCertificate,
  pathsIn,
} from "../../src/env/certificate-authority.ts";
import type { TlsTexts } from "../../src/env/system-certificates.ts";

export class TestCertificates {
  readonly directory = mkdtempSync(join(tmpdir(), "flotilla-certs-"));

  /** With an authority and a certificate for each of these nodes. */
  constructor(...nodes: readonly string[]) {
    createAuthority(this.directory);
    for (const node of nodes) createNodeCertificate(this.directory, node);
  }

  user(name: string): this {
    createUserCertificate(this.directory, name);
    return this;
  }

  /** A certificate that has expired. */
  expired(node: string): this {
    expire(createNodeCertificate(this.directory, node, []).cert, authorityIn(this.directory).key);
    return this;
  }

  /** The paths of a certificate, as flags name them. */
  files(name: string): { readonly ca: string; readonly cert: string; readonly key: string } {
    return { ca: authorityIn(this.directory).cert, ...pathsIn(this.directory, name) };
  }

  /** The texts of a certificate, or of the authority alone. */
  texts(name?: string): TlsTexts {
    const ca = readFileSync(authorityIn(this.directory).cert, "utf8");
    if (name === undefined) return { ca };
    const { cert, key } = pathsIn(this.directory, name);
    return { ca, cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/**
 * Moves the dates of the certificate in the file `cert` into the past, and signs it again. Recent versions of
 * OpenSSL refuse a negative number of days.
 */
export function expire(cert: string, issuerKey: string): void {
  const der = Buffer.from(new X509Certificate(readFileSync(cert)).raw);
  // The DER encoding is the signed part, the algorithm and the signature. No length may change.
  const signedEnd = 8 + der.readUInt16BE(6);
  const signature = der.subarray(signedEnd + 2 + der[signedEnd + 1]! + 3);
  const validity = der.indexOf(Buffer.of(0x30, 30, 0x17, 13));
  der.write("200101", validity + 4);
  der.write("200102", validity + 19);
  const key = readFileSync(issuerKey);
  let renewed: Buffer;
  do renewed = sign("sha256", der.subarray(4, signedEnd), key);
  while (renewed.length !== signature.length);
  signature.set(renewed);
  writeFileSync(cert, new X509Certificate(der).toString());
}
