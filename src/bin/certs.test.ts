import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCertificates } from "../../test/support/certificates.ts";

const first = new TestCertificates("n1");
const second = new TestCertificates("n1");
afterAll(() => {
  first.remove();
  second.remove();
});

function certs(directory: string, ...args: string[]): { code: number; errors: string } {
  const { exitCode, stderr } = Bun.spawnSync([
    process.execPath,
    join(import.meta.dir, "certs.ts"),
    ...args,
    "--dir",
    directory,
  ]);
  return { code: exitCode, errors: stderr.toString() };
}

test("renewal keeps the hosts of a node, unless --host names others", () => {
  const renew = (...flags: string[]): string | undefined => {
    expect(certs(first.directory, "node", "n1", ...flags).code).toBe(0);
    return new X509Certificate(first.texts("n1").cert!).subjectAltName;
  };
  const names = renew("--host", "db1.example,*.db.example,192.0.2.1,2001:db8::1");
  expect(names).toContain("db1.example");
  expect(renew()).toBe(names);
  expect(renew("--host", "db2.example")).not.toContain("db1.example");
});

test("two authorities differ in their subject, and can share a file", () => {
  const [a, b] = [first.texts().ca!, second.texts().ca!];
  expect(new X509Certificate(a).subject).not.toBe(new X509Certificate(b).subject);
  const both = join(first.directory, "both.pem");
  writeFileSync(both, a + b);
  const verify = ["openssl", "verify", "-x509_strict", "-CAfile", both];
  expect(Bun.spawnSync([...verify, first.files("n1").cert, second.files("n1").cert]).exitCode).toBe(0);
});

test("an unusable directory or certificate is reported in one line", () => {
  const { cert } = first.files("damaged");
  writeFileSync(cert, "damaged");
  expect(certs(join(cert, "certs"), "init")).toEqual({
    code: 1,
    errors: expect.stringMatching(/^cannot .*\n$/),
  });
  expect(certs(first.directory, "node", "damaged")).toEqual({
    code: 1,
    errors: expect.stringMatching(/^.* is not a PEM certificate.*\n$/),
  });
});

test("the error about an unquoted space names the extra word", () => {
  expect(certs(first.directory, "node", "n1", "--host", "db1.example,", "db2.example")).toEqual({
    code: 2,
    errors: expect.stringMatching(/^unexpected "db2.example".*quotes/),
  });
});
