import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { devDependencies } from "../package.json";

const PINNED = devDependencies.bun;

let project: string;
let tools: string;
beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), "flotilla-with-bun-"));
  tools = join(project, "tools");
  mkdirSync(tools);
  mkdirSync(join(project, "scripts"));
  copyFileSync(join(import.meta.dir, "with-bun.sh"), join(project, "scripts/with-bun.sh"));
  mkdirSync(join(project, "bin"));
  copyFileSync(join(import.meta.dir, "../bin/find-bun.sh"), join(project, "bin/find-bun.sh"));
  for (const name of ["sh", "sed", "head", "dirname", "mkdir", "cat", "chmod", "rm", "mv"]) {
    symlinkSync(Bun.which(name)!, join(tools, name));
  }
});
afterEach(() => rmSync(project, { recursive: true }));

/** Creates a program on the script's PATH. */
function tool(name: string, script: string): void {
  writeFileSync(join(tools, name), `#!/bin/sh\n${script}\n`);
  chmodSync(join(tools, name), 0o755);
}

const bunOf = (version: string): string =>
  `case $1 in --version) echo ${version};; install) ;; *) echo "bun ${version} $*";; esac`;

/** An npm that installs a package whose program works only after its install script has run. */
const NPM_WITHOUT_SCRIPTS = `
  mkdir -p "$3" && cd "$3" || exit 1
  mkdir node_modules node_modules/bun node_modules/.bin || exit 1
  echo "script" > node_modules/bun/install.js
  echo 'exit 1' > node_modules/.bin/bun
  chmod +x node_modules/.bin/bun`;
/** The install script. */
const NODE = `cat > ../.bin/bun <<'EOF'
#!/bin/sh
${bunOf(PINNED)}
EOF`;

async function run() {
  const child = Bun.spawn([join(tools, "sh"), join(project, "scripts/with-bun.sh"), "run", "x"], {
    env: { PATH: tools },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const [out, err] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { exitCode: await child.exited, out, err };
}

test("uses a Bun of the pinned version on the PATH", async () => {
  tool("bun", bunOf(PINNED));
  expect(await run()).toMatchObject({ exitCode: 0, out: `bun ${PINNED} run x\n`, err: "" });
});

test("runs the install script if npm does not", async () => {
  tool("npm", NPM_WITHOUT_SCRIPTS);
  tool("node", NODE);
  const { exitCode, out, err } = await run();
  expect({ exitCode, out, err }).toMatchObject({
    exitCode: 0,
    out: `bun ${PINNED} run x\n`,
    err: `installing Bun ${PINNED} into .bun/${PINNED}/ (once)\n`,
  });
});

test("several commands can install it at the same time", async () => {
  tool("npm", NPM_WITHOUT_SCRIPTS);
  tool("node", NODE);
  const done = await Promise.all(Array.from({ length: 5 }, run));
  expect(done.map(({ out }) => out)).toEqual(done.map(() => `bun ${PINNED} run x\n`));
  expect(readdirSync(join(project, ".bun"))).toEqual([PINNED]);
  expect(readdirSync(join(project, `.bun/${PINNED}`))).toEqual(["node_modules"]);
});

test("explains a failed installation", async () => {
  tool("npm", "echo 'npm error network' >&2; exit 1");
  const { exitCode, err } = await run();
  expect(exitCode).toBe(1);
  expect(err).toContain(
    `npm error network\nBun ${PINNED} could not be installed into .bun/${PINNED}/: see above.`,
  );
});

test("explains what is needed if there is neither Bun nor npm", async () => {
  expect(await run()).toMatchObject({
    exitCode: 1,
    err: `Flotilla needs Bun ${PINNED}, and neither bun nor npm is on the PATH: install one of them first.\n`,
  });
});
