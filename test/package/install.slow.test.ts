/**
 * The package as users install it, in empty folders outside of the repository: from the tarball, and from a
 * git URL.
 */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { devDependencies } from "../../package.json";
import { ROOT } from "../house/source-files.ts";
import { expectConsoleAt } from "../support/browser.ts";
import { CommandProcess } from "../support/command-process.ts";
import { freePorts } from "../support/free-port.ts";
import { Monitor } from "../support/monitored-cluster.ts";
import { RUNTIMES } from "./runtimes.ts";

/**
 * The package has about 8 MB. This bound leaves room for ordinary growth, and catches the large mistakes that
 * no file name shows: a bundled runtime or development library, or commands that no longer share their code.
 */
const PACKAGE_BYTES_MAX = 12_000_000;
/**
 * Tests, benchmarks, source maps, archives, and the TypeScript sources of what `dist` holds as bundles. The
 * promtool test `alerts.test.yml` is wanted, because users adapt it along with the alerts.
 */
const UNWANTED_FILE =
  /\.(test|bench)\.(d\.)?[jt]sx?$|\.(map|tgz|tsbuildinfo)$|(^|\/)(node_modules|test|bench)\/|^dist\/.*(?<!\.d)\.tsx?$/;
/** More than a memtable: the engine's background thread has to write tables. */
const ENGINE_PROGRAM = `
import { open } from "flotilla/engine";
const db = await open(process.argv[2]!);
const value = new Uint8Array(1_000_000).map((_, at) => at * at);
for (let n = 0; n < 70; n++) await db.put(Buffer.from(\`key \${n}\`), value);
await db.flush();
let same = 0;
for (const [, found] of db.scanSync({})) if (Buffer.compare(found, value) === 0) same++;
await db.close();
console.log(same);`;
const CLIENT_PROGRAM = `
import { connect } from "flotilla";
const store = await connect({ addresses: [process.argv[2]] });
await store.put("greeting", "hello");
console.log(await store.getText("greeting"));
store.close();`;
const COMMONJS_PROGRAM = `
const { connect } = require("flotilla");
const { slotOf } = require("flotilla/protocol");
connect(process.argv[2]).then(async (store) => {
  console.log(await store.getText("greeting"), String(slotOf(Buffer.from("123456789"))));
  store.close();
});`;
const TYPED_PROGRAM = `
import { type Client, connect, FlotillaError } from "flotilla";
import { open } from "flotilla/engine";
import { type ClusterStatus, slotOf } from "flotilla/protocol";
export async function main(): Promise<ClusterStatus> {
  const store: Client = await connect({ addresses: ["127.0.0.1:7001"] });
  const text: string | undefined = await store.getText("key").catch((error: unknown) => {
    if (error instanceof FlotillaError && error.retryable) return undefined;
    throw error;
  });
  const db = await open("data");
  const value: Uint8Array | undefined = await db.get(new Uint8Array([slotOf(new Uint8Array([text?.length ?? 0]))]));
  await db.put(new Uint8Array([1]), value ?? new Uint8Array());
  return store.status();
}`;

const directory = mkdtempSync(join(tmpdir(), "flotilla-install-"));
const source = join(directory, "flotilla");
const project = join(directory, "project");
const running: CommandProcess[] = [];

/** Runs a command, and returns what it prints. */
function run(cwd: string, ...command: readonly string[]): string {
  const env = { ...process.env, PATH: `${dirname(process.execPath)}:${process.env.PATH}` };
  const { exitCode, stdout, stderr } = Bun.spawnSync([...command], { cwd, env, stdin: "ignore" });
  if (exitCode !== 0) throw new Error(`${command.join(" ")} failed:\n${stdout}${stderr}`);
  return stdout.toString();
}

function newProject(path: string): void {
  mkdirSync(path);
  writeFileSync(join(path, "package.json"), "{}");
}

const packagesOf = (path: string): string[] =>
  readdirSync(join(path, "node_modules")).filter((name) => !name.startsWith("."));

const filesIn = (path: string): string[] =>
  readdirSync(path, { recursive: true, encoding: "utf8" }).filter((name) =>
    statSync(join(path, name)).isFile(),
  );

beforeAll(() => {
  // A clone with the changes that are not committed yet.
  const files = run(
    ROOT,
    "git",
    "ls-files",
    "-z",
    "--cached",
    "--others",
    "--exclude-standard",
    "--deduplicate",
  );
  for (const file of files.split("\0").filter((name) => name !== "")) {
    cpSync(join(ROOT, file), join(source, file), { force: false });
  }
  mkdirSync(join(source, "data/n1"), { recursive: true });
  writeFileSync(join(source, "data/n1/LOCK"), "");
  symlinkSync(join(ROOT, "node_modules"), join(source, "node_modules"));
  newProject(project);
  const tarball = run(source, process.execPath, "pm", "pack", "--quiet", "--destination", directory).trim();
  if (RUNTIMES.includes("node")) run(project, "npm", "install", "--offline", "--no-audit", tarball);
  else run(project, process.execPath, "add", tarball);
});
// Removing the installations, some 400 MB in 10,000 files, takes long while other tests use the disk.
afterAll(async () => {
  for (const started of running) await started.kill();
  rmSync(directory, { recursive: true });
});

test("the package has neither data nor dependencies", () => {
  expect(packagesOf(project)).toEqual(["flotilla"]);
  const installed = join(project, "node_modules/flotilla");
  expect(readdirSync(installed).sort()).toEqual([
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "bin",
    "deploy",
    "dist",
    "docs",
    "examples",
    "package.json",
    "protocol",
  ]);
});

test("a pack that fails after the build leaves package.json unchanged", () => {
  const pack = RUNTIMES.includes("node")
    ? ["npm", "pack", "--pack-destination"]
    : [process.execPath, "pm", "pack", "--destination"];
  rmSync(join(source, "dist"), { recursive: true });
  // npm would otherwise adopt the user agent that the test runner sets.
  expect(() => run(source, "env", "-u", "npm_config_user_agent", ...pack, "LICENSE/missing")).toThrow(
    "ENOTDIR",
  );
  expect(filesIn(join(source, "dist"))).toContain("client.js");
  expect(run(source, "cat", "package.json")).toBe(run(ROOT, "cat", "package.json"));
});

test.each(["prepare", "prepack"])("%s succeeds in the unpacked package, which has no sources", (script) => {
  expect(run(join(project, "node_modules/flotilla"), process.execPath, "run", script)).toBe("");
});

test("the package has no tests, source maps or duplicated bundles, and stays small", () => {
  const installed = join(project, "node_modules/flotilla");
  const files = filesIn(installed);
  expect(files.filter((name) => UNWANTED_FILE.test(name))).toEqual([]);
  const bundles = files.filter((name) => /^dist\/.*\.(c?js|wasm)$/.test(name));
  expect(bundles).toContain("dist/client.js");
  const textOf = (name: string): string => readFileSync(join(installed, name), "latin1");
  expect(bundles.filter((name) => textOf(name).includes("//# sourceMappingURL=data:"))).toEqual([]);
  expect([...Map.groupBy(bundles, textOf).values()].filter((equal) => equal.length > 1)).toEqual([]);
  const bytes = files.reduce((sum, name) => sum + statSync(join(installed, name)).size, 0);
  expect(bytes).toBeLessThan(PACKAGE_BYTES_MAX);
});

test("the package has every page of the reference", () => {
  const pages = filesIn(join(project, "node_modules/flotilla/docs/reference")).sort();
  expect(pages).toContain("README.md");
  expect(pages).toEqual(filesIn(join(ROOT, "docs/reference")).sort());
});

test("the package lists the versions and licenses of its bundled libraries", () => {
  const dist = join(project, "node_modules/flotilla/dist");
  const licenses = readFileSync(join(dist, "licenses.txt"), "utf8");
  const { components } = JSON.parse(readFileSync(join(dist, "sbom.cdx.json"), "utf8"));
  expect(licenses).toContain("Lua.org, PUC-Rio");
  for (const { name, version } of components) expect(licenses).toContain(`${name} ${version}\n`);
  const urls = components.map(({ purl }: { purl: string }) => purl).join(" ");
  for (const name of ["aws4fetch", "preact", "uplot", "wasmoon-lua5.1"] as const)
    expect(urls).toContain(`pkg:npm/${name}@${devDependencies[name]}`);
  // Only tests and benchmarks use this library.
  expect(urls).not.toContain("ioredis");
});

test("its command runs a cluster, and its client works on it", async () => {
  const command = join(project, "node_modules/.bin/flotilla");
  const [port, httpPort] = freePorts(2);
  const cluster = new CommandProcess(
    [
      command,
      "start",
      "--nodes",
      "1",
      "--port",
      `${port}`,
      "--http-port",
      `${httpPort}`,
      "--shards",
      "2",
      "--json",
    ],
    project,
  );
  running.push(cluster);
  await cluster.says(/"ready"/);
  const address = `127.0.0.1:${port}`;
  writeFileSync(join(project, "client.mjs"), CLIENT_PROGRAM);
  for (const runtime of RUNTIMES) expect(run(project, runtime, "client.mjs", address)).toBe("hello\n");
  writeFileSync(join(project, "client.cjs"), COMMONJS_PROGRAM);
  for (const runtime of RUNTIMES) {
    // Node before 20.19 cannot require an ES module.
    const isRecentNode =
      runtime === "node" && run(project, "node", "-p", "process.features.require_module") === "true\n";
    const flags = isRecentNode ? ["--no-experimental-require-module"] : [];
    expect(run(project, runtime, ...flags, "client.cjs", address)).toBe("hello 12739\n");
  }
  expect(run(project, command, "--addr", address, "get", "greeting")).toBe('"hello"\n');
  expect(await new Monitor(httpPort!).samples()).toMatchObject({ nodes: 1 });
  await expectConsoleAt(httpPort!);
  expect(run(project, command, "--addr", address, "bench", "--seconds", "0.1", "--warmup", "0")).toContain(
    " 0 errors",
  );
  cluster.process.kill("SIGTERM");
  expect(await cluster.exitCode()).toBe(0);
  // The command of the first release.
  const verify = run(project, join(project, "node_modules/.bin/flotilla-engine"), "verify", "data/n1/engine");
  expect(verify).toStartWith("no problems");
});

describe("a program with the engine works beyond the first flush", () => {
  const program = join(project, "engine.ts");
  const bundle = join(directory, "bundle.js");
  const executable = join(directory, "executable");
  beforeAll(() => writeFileSync(program, ENGINE_PROGRAM));

  test.each<[string, string[], string[]]>([
    ["as it is", [], [process.execPath, program]],
    ["after bun build", ["--target=bun", `--outfile=${bundle}`], [process.execPath, bundle]],
    ["after bun build --compile", ["--compile", `--outfile=${executable}`], [executable]],
  ])("%s", (name, options, command) => {
    if (options.length > 0) run(project, process.execPath, "build", program, ...options);
    expect(run(directory, ...command, join(directory, name))).toBe("70\n");
  });
});

test("on Node, the engine says that it needs Bun", () => {
  if (!RUNTIMES.includes("node")) return;
  writeFileSync(join(project, "engine.mjs"), 'import { open } from "flotilla/engine";\nawait open("data");');
  expect(() => run(project, "node", "engine.mjs")).toThrow("flotilla/engine needs Bun");
});

test.each([
  ["nodenext", "nodenext"],
  ["node16", "node16"],
  ["esnext", "bundler"],
])(
  "a strict TypeScript project has no errors with module %s, resolved as in %s",
  (module, moduleResolution) => {
    writeFileSync(join(project, "typed.ts"), TYPED_PROGRAM);
    const compilerOptions = {
      module,
      moduleResolution,
      target: "es2017",
      strict: true,
      exactOptionalPropertyTypes: true,
      noUncheckedIndexedAccess: true,
      skipLibCheck: false,
      noEmit: true,
      types: [],
    };
    writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions, files: ["typed.ts"] }));
    expect(run(project, join(ROOT, "node_modules/.bin/tsc"))).toBe("");
  },
);

test("a git URL installs the same", () => {
  const other = join(directory, "from-git");
  newProject(other);
  const author = ["-c", "user.name=test", "-c", "user.email=test@localhost"];
  run(source, "git", "init", "--quiet");
  run(source, "git", "add", "--all");
  run(source, "git", ...author, "commit", "--quiet", "--message=all");
  run(other, process.execPath, "add", "--trust", `git+file://${source}`);
  expect(packagesOf(other)).toEqual(["flotilla"]);
  // The other names contain hashes, which depend on the paths of libraries.
  const builtFrom = (path: string): string[] =>
    filesIn(join(path, "node_modules/flotilla/dist"))
      .filter((name) => !name.startsWith("commands/part-"))
      .sort();
  expect(builtFrom(other)).toEqual(builtFrom(project));
  expect(run(other, join(other, "node_modules/.bin/flotilla"), "--version")).toMatch(/^\d/);
});
