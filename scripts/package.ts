/**
 * Builds what the package installs: `bun scripts/package.ts [directory]`, by default into `dist/`.
 * `--no-types` leaves out the declarations, which take the most time.
 *
 * | file | what it is |
 * | --- | --- |
 * | `client.js`, `protocol.js` | the client library and the protocol, for Node and Bun |
 * | `*.cjs` | the files for Node as CommonJS, for versions that cannot `require` an ES module |
 * | `engine.js`, `engine-on-node.js` | the embedded engine for Bun, and an explanation for Node |
 * | `commands/` | all commands, for Bun; each loads only the parts that it needs |
 * | `licenses.txt` | the versions and licenses of the libraries that are in the bundles |
 * | `sbom.cdx.json` | the same libraries in the CycloneDX format, for vulnerability scanners |
 * | `types/`, `types-cjs/` | the declarations of all of them, for ES modules and for CommonJS |
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { bundleConsole } from "../src/server/http/console-bundle.ts";
import { bundled, consoleDefinition, workerDefinition } from "./bundle.ts";

const ROOT = join(import.meta.dir, "..");
const OPTIONS = process.argv.slice(2);
const TARGET = resolve(OPTIONS.find((option) => !option.startsWith("-")) ?? join(ROOT, "dist"));
const TYPES = join(TARGET, "types");
/** The relative imports of a declaration file. */
const IMPORT = /(from |import\()"(\.[^"]+)\.ts"/g;
/** A bundle names each of its source files in a comment. This captures the directory of a library. */
const LIBRARY = /^\s*\/\/ ((?:.*\/)?node_modules\/(?:@[^/\n]+\/)?[^/\n]+)\//gm;
/** The entry points with declarations. */
const TYPED = ["src/client/client.ts", "protocol/protocol.ts", "src/storage/open.ts"];
/** The bundles that Node loads, with their entry points. */
const FOR_NODE = {
  client: "src/client/client.ts",
  protocol: "protocol/protocol.ts",
  "engine-on-node": "src/bin/engine-on-node.ts",
};
/** The licenses of code that is compiled into a WebAssembly file, and has no npm package of its own. */
const COMPILED_LICENSES = join(import.meta.dir, "licenses");

rmSync(TARGET, { recursive: true, force: true });
mkdirSync(TARGET, { recursive: true });
const withWorker = await workerDefinition();
for (const [name, entry] of Object.entries(FOR_NODE)) {
  writeFileSync(join(TARGET, `${name}.js`), await bundled(entry, "node"));
  writeFileSync(join(TARGET, `${name}.cjs`), await bundled(entry, "node", {}, "cjs"));
}
writeFileSync(join(TARGET, "engine.js"), await bundled("src/storage/open.ts", "bun", withWorker));
await buildCommands();
const libraries = await bundledLibraries();
writeLicenses(libraries);
writeBillOfMaterials(libraries);
if (!OPTIONS.includes("--no-types")) writeDeclarations();

async function buildCommands(): Promise<void> {
  await Bun.build({
    entrypoints: [join(ROOT, "src/bin/flotilla.ts")],
    target: "bun",
    splitting: true,
    outdir: join(TARGET, "commands"),
    naming: { chunk: "part-[hash].[ext]" },
    define: { ...withWorker, ...(await consoleDefinition()) },
  });
}

interface Package {
  readonly name: string;
  readonly version: string;
  readonly directory: string;
}

function packageIn(directory: string): Package {
  const { name, version } = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
  return { name, version, directory };
}

async function bundledLibraries(): Promise<Package[]> {
  const bundles = [...new Bun.Glob("**/*.js").scanSync(TARGET)].map((path) =>
    readFileSync(join(TARGET, path), "utf8"),
  );
  // Those files hold the worker and the console as strings, and the minified console has no comments.
  bundles.push(JSON.parse(withWorker.WORKER_SOURCE!), (await bundleConsole({ minify: false })).script);
  const directories = Array.from(bundles.join("\n").matchAll(LIBRARY), ([, path]) => resolve(path!));
  return [...new Set(directories)].sort().map(packageIn);
}

function writeBillOfMaterials(libraries: readonly Package[]): void {
  const { name, version } = packageIn(ROOT);
  const bill = {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    metadata: { component: { type: "application", name, version } },
    components: libraries.map(({ name, version }) => ({
      type: "library",
      name,
      version,
      purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
    })),
  };
  writeFileSync(join(TARGET, "sbom.cdx.json"), `${JSON.stringify(bill, null, 2)}\n`);
}

function writeLicenses(libraries: readonly Package[]): void {
  const files = [
    ...libraries.map(({ name, version, directory }) => ({
      name: `${name} ${version}`,
      path: licenseIn(directory),
    })),
    ...readdirSync(COMPILED_LICENSES)
      .sort()
      .map((name) => ({ name, path: join(COMPILED_LICENSES, name) })),
  ];
  const licenses = files.map(({ name, path }) => `${name}\n\n${readFileSync(path, "utf8").trim()}\n`);
  writeFileSync(join(TARGET, "licenses.txt"), licenses.join(`\n${"-".repeat(80)}\n\n`));
}

/** Writes the declarations of the entry points, and of the files that they name. */
function writeDeclarations(): void {
  const settings = join(TARGET, "tsconfig.json");
  const compilerOptions = {
    noEmit: false,
    declaration: true,
    emitDeclarationOnly: true,
    rootDir: ROOT,
    outDir: TYPES,
    typeRoots: [join(ROOT, "node_modules")],
  };
  writeFileSync(
    settings,
    JSON.stringify({
      extends: join(ROOT, "tsconfig.json"),
      compilerOptions,
      include: [],
      files: TYPED.map((path) => join(ROOT, path)),
    }),
  );
  const { exitCode } = Bun.spawnSync([join(ROOT, "node_modules/.bin/tsc"), "-p", settings], {
    stdio: ["ignore", "inherit", "inherit"],
  });
  if (exitCode !== 0) process.exit(exitCode);
  rmSync(settings);
  const needed = new Set<string>();
  for (const path of TYPED) adapt(join(TYPES, path.replace(/\.ts$/, ".d.ts")), needed);
  for (const path of readdirSync(TYPES, { recursive: true, encoding: "utf8" })) {
    if (path.endsWith(".d.ts") && !needed.has(join(TYPES, path))) rmSync(join(TYPES, path));
  }
  // TypeScript takes the module format of a declaration file from the nearest package.json.
  cpSync(TYPES, `${TYPES}-cjs`, { recursive: true });
  writeFileSync(join(`${TYPES}-cjs`, "package.json"), JSON.stringify({ type: "commonjs" }));
}

/**
 * Makes a file of declarations and those that it imports fit projects of any kind: they name the files that
 * are there, and the libraries with the types that they use.
 */
function adapt(file: string, done: Set<string>): void {
  if (done.has(file)) return;
  done.add(file);
  const text = readFileSync(file, "utf8");
  for (const [, , target] of text.matchAll(IMPORT)) adapt(join(dirname(file), `${target}.d.ts`), done);
  const usesDisposal = /\bSymbol\.(async)?[dD]ispose\b|\b(Async)?Disposable\b/.test(text);
  const reference = usesDisposal ? '/// <reference lib="esnext.disposable" />\n' : "";
  // The default target of TypeScript 5 is ES5, which has no private identifiers.
  const adapted = text.replaceAll(IMPORT, '$1"$2.js"').replaceAll("#private;", 'private "#private";');
  writeFileSync(file, `/// <reference lib="es2022" />\n${reference}${adapted}`);
}

function licenseIn(library: string): string {
  return join(library, readdirSync(library).find((name) => name.startsWith("LICENSE")) ?? "LICENSE");
}
