import type { TestCertificates } from "./certificates.ts";

/** The flags with which a node or the command line uses the certificate `name`. */
export function tlsFlags(certificates: TestCertificates, name: string): string[] {
  const { ca, cert, key } = certificates.files(name);
  return ["--tls-ca", ca, "--tls-cert", cert, "--tls-key", key];
}
