import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { withEnvFiles } from "./env-files.ts";

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "flotilla-env-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

test("FLOTILLA_ variables get the values that Bun gives them, and others are ignored", () => {
  const values = [
    "a b # c",
    '"a#b\\nc"',
    "$HOST:1",
    "'$HOST'",
    "a\\$b",
    "a$",
    "a$$b",
    "a$!b",
    "a$-",
    "a$1b",
    "$OUTER",
    "$NONE",
    `\${HOST}x`,
    `\${NONE:-d}`,
    `\${NONE:-$HOST}:1`,
    `\${NONE:-\${HOST}}`,
    "$FLOTILLA_2",
  ];
  const lines = [
    "export HOST=h",
    ...values.map((value, at) => `FLOTILLA_${at}=${value}`),
    "FLOTILLA_USER=file",
    "FLOTILLA_ADDR=shared",
  ];
  writeFileSync(join(directory, ".env"), lines.join("\n"));
  writeFileSync(join(directory, ".env.local"), "FLOTILLA_ADDR=local");
  const env = { OUTER: "o", FLOTILLA_USER: "environment" };
  const bun = Bun.spawnSync([process.execPath, "--print", "JSON.stringify(process.env)"], {
    cwd: directory,
    env,
  });
  const expected = Object.entries<string>(JSON.parse(bun.stdout.toString())).filter(([name]) =>
    name.startsWith("FLOTILLA_"),
  );
  expect(withEnvFiles(env, { addr: "h:1" }, directory).variables).toEqual({
    ...env,
    ...Object.fromEntries(expected),
  });
});

const ADDRESS = "FLOTILLA_ADDR=file:1";

test.each([
  ["FLOTILLA_PASSWORD", ADDRESS, { FLOTILLA_PASSWORD: "p" }, {}],
  ["FLOTILLA_PASSWORD", `${ADDRESS}\nFLOTILLA_PASSWORD=own`, { FLOTILLA_PASSWORD: "p" }, {}],
  ["FLOTILLA_PASSWORD", `${ADDRESS}\nFLOTILLA_PASSWORD=$SECRET`, { SECRET: "p" }, {}],
  ["FLOTILLA_PASSWORD", `${ADDRESS}\nFLOTILLA_PASSWORD=own`, { FLOTILLA_ADDR: "shell:1" }, {}],
  ["FLOTILLA_TLS_CA", "FLOTILLA_TLS_CA=ca.crt", { FLOTILLA_ADDR: "shell:1", FLOTILLA_PASSWORD: "p" }, {}],
  ["--password-file", ADDRESS, {}, { passwordFile: "password" }],
  ["--tls-key", ADDRESS, {}, { tlsKey: "admin.key" }],
])("%s is refused with an address from another source (%#)", (name, file, environment, flags) => {
  writeFileSync(join(directory, ".env"), file);
  expect(() => withEnvFiles(environment, flags, directory)).toThrow(`but ${name} does not`);
  expect(withEnvFiles(environment, { ...flags, addr: "h:1" }, directory).isAddressFromFile).toBe(false);
});

test.each([
  [`${ADDRESS}\nSECRET=p\nFLOTILLA_PASSWORD=$SECRET`, {}, true],
  [ADDRESS, { FLOTILLA_ADDR: "shell:1", FLOTILLA_PASSWORD: "p" }, false],
  ["FLOTILLA_PASSWORD=p", {}, false],
])(
  "a login is used with the address of its source, or the default one (%#)",
  (file, environment, isAddressFromFile) => {
    writeFileSync(join(directory, ".env"), file);
    expect(withEnvFiles(environment, {}, directory)).toMatchObject({
      variables: { FLOTILLA_PASSWORD: "p" },
      isAddressFromFile,
    });
  },
);
