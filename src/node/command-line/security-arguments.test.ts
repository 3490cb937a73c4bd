import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { lastStartOf } from "../../cluster/membership/identity.ts";
import type { NodeConfig } from "../../settings/config.ts";
import { parseNodeConfig } from "./node-arguments.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-test-"));
afterAll(() => rmSync(directory, { recursive: true }));
const file = join(directory, "node.toml");
writeFileSync(file, "require-auth = false\n");

/**
 * The configuration or the error of a restart with `flags`, after a first start that used `path` for every
 * file.
 */
function restart(flags: readonly string[], path = file): NodeConfig | string {
  const files = ["--tls-cert", "--tls-key", "--tls-ca", "--cluster-secret-file"];
  const first = parseNodeConfig(["--id", "n1", ...files.flatMap((flag) => [flag, relative(".", path)])]);
  if (first.kind === "stop") throw new Error(first.text);
  const known = {
    ...lastStartOf(first.config, ["auth", "tls"]),
    id: first.config.id,
    isDerived: false,
    isMember: true,
  };
  const second = parseNodeConfig(["--data", directory, ...flags], () => known);
  return second.kind === "run" ? second.config : second.text;
}

const SAVED = {
  tls: { cert: file, key: file, ca: file },
  clusterSecretFile: file,
  requireAuth: true,
  requireTls: true,
};

test.each([
  [[], {}],
  [["--no-require-auth"], { requireAuth: false }],
  [["--config", file], { requireAuth: false }],
  [["--config", file, "--require-auth"], {}],
  [["--allow-anonymous"], { requireAuth: false, allowAnonymous: true }],
  [["--allow-plain"], { requireTls: false, allowPlain: true }],
  [["--no-require-tls", "--forget-tls"], { requireTls: false, tls: undefined }],
  [["--forget-secret-file"], { clusterSecretFile: undefined }],
  [["--cluster-secret-file", "new"], { clusterSecretFile: "new" }],
])("a restart with %j keeps all other settings, with absolute paths", (flags, changed) => {
  expect(restart(flags)).toMatchObject({ ...SAVED, ...changed });
});

test("a missing file refuses the start and names the remedy", () => {
  const gone = join(directory, "gone");
  expect(restart([], gone)).toMatch(/cannot find .*gone.*--forget-tls/);
  expect(restart(["--allow-anonymous", "--require-auth"])).toContain("exclude each other");
  expect(restart(["--forget-tls"], gone)).toContain("also needs --no-require-tls");
  expect(restart(["--forget-tls", "--no-require-tls"], gone)).toContain("--forget-secret-file");
});
