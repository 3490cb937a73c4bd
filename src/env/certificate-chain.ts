/**
 * Predicts whether peers and clients will accept a node's certificate. The TLS library remains the one that
 * authenticates connections.
 */
import { X509Certificate } from "node:crypto";

export interface CertificateChain {
  /** The node's certificate, followed by its issuers. */
  readonly path: readonly X509Certificate[];
  /** The path ends at a trusted root. Otherwise it is the content of the certificate file. */
  readonly isTrusted: boolean;
}

/** The extended key usages of a node, which both accepts and opens connections (RFC 5280, 4.2.1.12). */
const USAGES = { serverAuth: "1.3.6.1.5.5.7.3.1", clientAuth: "1.3.6.1.5.5.7.3.2" } as const;

/** Throws if the text has no certificate, or an invalid one. */
export function certificatesIn(pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (blocks === null) throw new Error("it has no certificate");
  return blocks.map((block) => new X509Certificate(block));
}

export function isTruncated(pem: string): boolean {
  return pem.match(/-----BEGIN /g)?.length !== pem.match(/-----END [A-Z\d ]+-----/g)?.length;
}

/** Of several paths to a trusted root, chooses the one that stays valid longest. */
export function buildChain(
  presented: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): CertificateChain {
  const extend = (path: readonly X509Certificate[]): (readonly X509Certificate[])[] => {
    const last = path.at(-1)!;
    if (last.subject === last.issuer && last.verify(last.publicKey)) {
      return trusted.some(({ raw }) => raw.equals(last.raw)) ? [path] : [];
    }
    return [...trusted, ...presented.filter(({ ca }) => ca)]
      .filter((issuer) => !path.includes(issuer) && last.checkIssued(issuer) && last.verify(issuer.publicKey))
      .flatMap((issuer) => extend([...path, issuer]));
  };
  const [path] = extend(presented.slice(0, 1)).sort(
    (a, b) => firstExpiryMs(b.slice(1)) - firstExpiryMs(a.slice(1)),
  );
  return { path: path ?? presented, isTrusted: path !== undefined };
}

export function firstExpiryMs(certificates: readonly X509Certificate[]): number {
  return Math.min(...certificates.map(({ validTo }) => Date.parse(validTo)));
}

/** The reasons for which connections would fail. A kind of defect always has the same text. */
export function chainDefects({ path, isTrusted }: CertificateChain, nowMs: number): string[] {
  const defects = isTrusted
    ? []
    : ["no authority in --tls-ca has signed the certificate, or an intermediate certificate is missing"];
  for (const [index, { validFrom, validTo, keyUsage }] of path.entries()) {
    const subject = index === 0 ? "the certificate" : "the certificate of an issuer";
    if (nowMs > Date.parse(validTo)) defects.push(`${subject} has expired`);
    if (nowMs < Date.parse(validFrom)) defects.push(`${subject} is not valid yet`);
    for (const [name, id] of Object.entries(USAGES)) {
      // A certificate without the extension serves every purpose.
      if (keyUsage?.includes(id) === false) defects.push(`${subject} lacks the extended key usage ${name}`);
    }
  }
  return defects;
}
