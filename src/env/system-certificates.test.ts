import { afterAll, afterEach, beforeEach, expect, jest, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expire, TestCertificates } from "../../test/support/certificates.ts";
import { buildChain, certificatesIn, chainDefects } from "./certificate-chain.ts";
import { consoleLog } from "./console-log.ts";
import { CertificateFiles, type TlsTexts } from "./system-certificates.ts";

const own = new TestCertificates("n1", "n2");
const foreign = new TestCertificates("n1");
const DAY_MS = 86_400_000;
const NODE = "subjectAltName=URI:flotilla:node:n1";

/** A certificate as another tool would issue it. */
function issue(name: string, issuer: string, days: number, ...extensions: string[]): Required<TlsTexts> {
  const openssl = (line: string): unknown =>
    execFileSync("openssl", line.split(" "), { cwd: own.directory, stdio: "pipe" });
  writeFileSync(join(own.directory, "extensions"), extensions.join("\n"));
  // With `req -newkey ec`, LibreSSL writes explicit curve parameters, which Bun rejects.
  openssl(`ecparam -name prime256v1 -genkey -noout -out ${name}.key`);
  openssl(`req -new -key ${name}.key -subj /CN=${name} -out request`);
  openssl(
    `x509 -req -in request -CA ${issuer}.crt -CAkey ${issuer}.key -CAcreateserial -days ${Math.abs(days)} -extfile extensions -out ${name}.crt`,
  );
  if (days < 0) expire(join(own.directory, `${name}.crt`), join(own.directory, `${issuer}.key`));
  return own.texts(name) as Required<TlsTexts>;
}

const intermediate = issue("intermediate", "ca", 5, "basicConstraints=CA:TRUE");
const leaf = issue("leaf", "intermediate", 90, NODE);
const chain = { ...leaf, cert: leaf.cert + intermediate.cert };
const renewed = issue("renewed", "ca", 90, NODE);
const unknownAuthority = { ...foreign.texts("n1"), ca: leaf.ca };

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());
afterAll(() => {
  own.remove();
  foreign.remove();
});

function start(texts: TlsTexts = own.texts("n1"), encode = (text: string): Buffer => Buffer.from(text)) {
  const directory = mkdtempSync(join(own.directory, "node-"));
  const paths = { ca: join(directory, "ca"), cert: join(directory, "cert"), key: join(directory, "key") };
  const replace = (next: TlsTexts): void => {
    for (const [name, text] of Object.entries(next)) {
      writeFileSync(join(directory, "new"), encode(text));
      renameSync(join(directory, "new"), join(directory, name));
    }
    jest.advanceTimersByTime(2_000);
  };
  replace(texts);
  const warnings: string[] = [];
  const files = new CertificateFiles(
    paths,
    true,
    consoleLog("warn", (line) => warnings.push(line)),
  );
  return { files, warnings, replace, directory };
}

test.each<[string, TlsTexts, string]>([
  ["a certificate without its key", { cert: renewed.cert }, "does not belong"],
  ["an expired certificate", issue("expired", "ca", -1, NODE), "has expired"],
  ["a certificate of another authority", unknownAuthority, "no authority"],
  ["another authority alone", foreign.texts(), "no authority"],
  ["a chain without its intermediate", leaf, "intermediate certificate is missing"],
  ["a truncated chain", { ...chain, cert: chain.cert.slice(0, -100) }, "--tls-cert is truncated"],
  ["a truncated list of authorities", { ca: leaf.ca + leaf.ca.slice(0, 100) }, "--tls-ca is truncated"],
  ["the certificate of another node", own.texts("n2"), "lacks the name flotilla:node:n1"],
  [
    "a certificate for servers only",
    issue("server", "ca", 90, NODE, "extendedKeyUsage=serverAuth"),
    "clientAuth",
  ],
])("%s is reported once, and does not replace working files", (_name, texts, reason) => {
  const { files, warnings, replace } = start();
  const before = files.texts;
  replace(texts);
  expect(files.texts).toBe(before);
  expect(warnings).toEqual([expect.stringContaining(reason)]);
  replace(chain);
  expect(files.texts).toEqual(chain);
});

test.each([
  [-1, "the certificate is not valid yet"],
  [6, "the certificate of an issuer has expired"],
])("%i days from now, %s", (days, defect) => {
  const built = buildChain(certificatesIn(chain.cert), certificatesIn(chain.ca));
  expect(chainDefects(built, Date.now() + days * DAY_MS)).toContain(defect);
});

test("an authority can be replaced in three steps", () => {
  const { files, warnings, replace } = start();
  const ca = leaf.ca + foreign.texts().ca;
  for (const step of [{ ca }, { ...foreign.texts("n1"), ca }, foreign.texts()]) {
    replace(step);
    expect(files.texts).toMatchObject(step);
  }
  expect(warnings).toEqual([]);
});

test("a node that starts with a certificate of an unlisted authority warns, and can renew it", () => {
  const { files, warnings, replace } = start({ ...own.texts("n1"), ...foreign.texts() });
  expect(warnings).toEqual([expect.stringContaining("no authority")]);
  replace({ cert: renewed.cert, key: renewed.key });
  expect(files.texts.cert).toBe(renewed.cert);
});

test("an unreadable directory is reported, and the certificate stays in use", () => {
  const { files, warnings, replace, directory } = start();
  // Unlike a missing permission, a link to itself also stops root.
  rmSync(directory, { recursive: true });
  symlinkSync(directory, directory);
  replace({});
  expect(warnings).toEqual([expect.stringContaining("cannot read")]);
  expect(files.texts).toEqual(own.texts("n1"));
});

test.each<[string, TlsTexts]>([
  ["certificate", chain],
  ["authority", { ...leaf, ca: foreign.texts().ca + leaf.ca + intermediate.cert }],
])("the expiry of an intermediate in the %s file counts", (_name, texts) => {
  const { authorityExpiresAtMs, expiresAtMs } = start(texts).files.certificate;
  expect(Math.round((expiresAtMs - authorityExpiresAtMs!) / DAY_MS)).toBe(85);
});

test.each(["utf8", "utf16le"] as const)("PEM files in %s may have a byte order mark and CRLF", (encoding) => {
  const { files } = start(chain, (text) => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, encoding));
  expect(files.texts).toEqual(chain);
});
