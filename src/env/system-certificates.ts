/**
 * The certificate of this process and the authority that it trusts, from PEM files. The files may be replaced
 * while the process runs: new connections then use the new ones.
 */
import { createPrivateKey, type X509Certificate } from "node:crypto";
import { statSync } from "node:fs";
import {
  buildChain,
  type CertificateChain,
  certificatesIn,
  chainDefects,
  firstExpiryMs,
  isTruncated,
} from "./certificate-chain.ts";
import { FileError, type Log, type OwnCertificate } from "./env.ts";
import { codeOf } from "./file-errors.ts";
import { readTextFile } from "./text-file.ts";

/** PEM texts, as Bun's sockets take them. */
export interface TlsTexts {
  /** Without it, connections trust the authorities of the system. */
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** What a transport needs for TLS. */
export interface TlsSource {
  /** A new object after a change. */
  readonly texts: TlsTexts;
  /** Whether outgoing connections are encrypted if the caller does not say. */
  readonly isDefault: boolean;
  readonly certificate?: OwnCertificate | undefined;
}

/** The paths of PEM files. */
export interface TlsFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

const CHECK_MS = 1_000;
const NAME = /^URI:(flotilla:(?:node|user):[\w.-]+)$/;

interface LoadedFiles {
  readonly texts: Required<TlsTexts>;
  readonly certificate: OwnCertificate;
  readonly chain: CertificateChain;
}

export class CertificateFiles implements TlsSource {
  readonly isDefault: boolean;
  readonly #files: TlsFiles;
  readonly #log: Log;
  #stamp: string;
  #loggedProblem = "";
  #loaded: LoadedFiles;

  /** Throws `FileError` if a file can't be read or used. */
  constructor(files: TlsFiles, isDefault: boolean, log: Log) {
    this.#files = files;
    this.isDefault = isDefault;
    this.#log = log;
    this.#stamp = this.#currentStamp();
    this.#loaded = load(files);
    // Not an error: a single node may have a public certificate, and use its authority only for clients.
    for (const reason of defectsOf(this.#loaded))
      log.warn("other nodes and clients may refuse the certificate", { file: files.cert, reason });
    setInterval(() => this.#check(), CHECK_MS).unref();
  }

  get texts(): TlsTexts {
    return this.#loaded.texts;
  }

  get certificate(): OwnCertificate {
    return this.#loaded.certificate;
  }

  /** Changes with each of the files. */
  #currentStamp(): string {
    const { ca, cert, key } = this.#files;
    return [ca, cert, key]
      .map((path) => {
        try {
          const { ino, size, mtimeMs } = statSync(path);
          return `${ino}.${size}.${mtimeMs}`;
        } catch (error) {
          return codeOf(error);
        }
      })
      .join();
  }

  /**
   * Reads changed files. While only some are replaced they do not fit together, and the former ones stay in
   * use.
   */
  #check(): void {
    const stamp = this.#currentStamp();
    if (stamp === this.#stamp) {
      this.#loggedProblem = "";
      return;
    }
    try {
      const loaded = load(this.#files);
      const defect = newDefect(this.#loaded, loaded);
      if (defect !== undefined) throw new FileError("EINVAL", `${this.#files.cert}: ${defect}`);
      this.#loaded = loaded;
      this.#stamp = stamp;
      this.#loggedProblem = "";
      this.#log.info("new connections use the new certificate", {
        file: this.#files.cert,
        expires: new Date(loaded.certificate.expiresAtMs).toISOString(),
      });
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      if (error.message === this.#loggedProblem) return;
      this.#loggedProblem = error.message;
      this.#log.warn("cannot use the new certificate yet; the former one stays in use", { error });
    }
  }
}

/**
 * The names of nodes and users in a certificate. Its text has other commas escaped, so that a name can't
 * contain a second one.
 */
export function namesIn(certificate: X509Certificate): readonly string[] {
  return (certificate.subjectAltName ?? "").split(", ").flatMap((entry) => NAME.exec(entry)?.[1] ?? []);
}

/**
 * Whether a server whose certificate lacks its host's name is to be trusted all the same: if the certificate
 * names a node, and the cluster's own authority has signed it. Nodes move, and each may speak for the
 * cluster. `code`: the fault of the certificate.
 */
export function isMovedNode(
  code: string | undefined,
  certificate: X509Certificate | undefined,
  hasOwnAuthority: boolean,
): boolean {
  if (code !== "ERR_TLS_CERT_ALTNAME_INVALID" || !hasOwnAuthority || certificate === undefined) return false;
  return namesIn(certificate).some((name) => name.startsWith("flotilla:node:"));
}

/** Why `next` would break connections that work with `current`, or `undefined`. */
function newDefect(current: LoadedFiles, next: LoadedFiles): string | undefined {
  const nodes = current.certificate.names.filter((name) => name.startsWith("flotilla:node:"));
  if (nodes.length > 0 && !nodes.some((name) => next.certificate.names.includes(name))) {
    return `the certificate lacks the name ${nodes.join(" or ")}`;
  }
  const tolerated = defectsOf(current);
  return defectsOf(next).find((defect) => !tolerated.includes(defect));
}

function defectsOf({ texts, chain }: LoadedFiles): string[] {
  const truncated = (["ca", "cert"] as const).filter((file) => isTruncated(texts[file]));
  return [
    ...truncated.map((file) => `the file of --tls-${file} is truncated`),
    ...chainDefects(chain, Date.now()),
  ];
}

function load(files: TlsFiles): LoadedFiles {
  const texts = { ca: readTextFile(files.ca), cert: readTextFile(files.cert), key: readTextFile(files.key) };
  const presented = parsed(files.cert, () => certificatesIn(texts.cert));
  const leaf = presented[0]!;
  const privateKey = parsed(files.key, () => createPrivateKey(texts.key));
  if (!leaf.checkPrivateKey(privateKey)) {
    throw new FileError(
      "EINVAL",
      `the key in ${files.key} does not belong to the certificate in ${files.cert}`,
    );
  }
  const authorities = parsed(files.ca, () => certificatesIn(texts.ca));
  const chain = parsed(files.cert, () => buildChain(presented, authorities));
  const issuers = chain.path.slice(1);
  const certificate = {
    names: namesIn(leaf),
    expiresAtMs: Date.parse(leaf.validTo),
    authorityExpiresAtMs: firstExpiryMs(issuers.length > 0 ? issuers : authorities.slice(0, 1)),
  };
  return { texts, certificate, chain };
}

function parsed<Value>(path: string, parse: () => Value): Value {
  try {
    return parse();
  } catch (error) {
    // The message must not quote the file: it may be a key.
    throw new FileError("EINVAL", `${path} is not a PEM file of the expected kind`, { cause: error });
  }
}
