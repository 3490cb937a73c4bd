import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { withEnvFiles } from "./env-files.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-env-"));
afterAll(() => rmSync(directory, { recursive: true }));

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
  expect(withEnvFiles(env, directory)).toEqual({ ...env, ...Object.fromEntries(expected) });
});
