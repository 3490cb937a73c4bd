/**
 * Checks the README and the pages in docs/: their programs run, their commands exist, and every command and
 * flag is documented.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseLine, shellWord } from "../../src/cli/command-parser.ts";
import { COMMANDS } from "../../src/cli/commands.ts";
import { programOf } from "../../src/cli/programs.ts";
import { splitLine } from "../../src/cli/quoting.ts";
import { engineCommand } from "../../src/node/command-line/engine-command.ts";
import { parseNodeConfig } from "../../src/node/command-line/node-arguments.ts";
import { installBuiltPackage } from "../support/built-package.ts";
import { HANGING_WAIT_MS } from "../support/hang-limit.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const ROOT = join(import.meta.dir, "../..");
const pagesIn = (folder: string): string[] =>
  [...new Bun.Glob(`${folder}/*.md`).scanSync({ cwd: ROOT })].sort();
const PAGES = ["README.md", ...pagesIn("docs"), ...pagesIn("docs/internals")];
const textOf = (page: string): string => readFileSync(join(ROOT, page), "utf8");

interface Example {
  readonly page: string;
  readonly code: string;
}

function examples(language: string): Example[] {
  const block = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, "gms");
  return PAGES.flatMap((page) =>
    [...textOf(page).matchAll(block)].map((match) => ({ page, code: match[1]! })),
  );
}

/**
 * The shell commands in the examples that start with `start`: their arguments, without comments and
 * redirections.
 */
function shellLines(start: string): string[] {
  return examples("sh")
    .flatMap(({ code }) => code.replaceAll(/ \\\n */g, " ").split("\n"))
    .filter((line) => line.startsWith(`${start} `))
    .map((line) => line.slice(start.length + 1).replace(/\s+#.*$|\s[<>]\s.*$/g, ""));
}

describe("programs", () => {
  const cluster = sharedCluster({ shards: 4 });
  const project = mkdtempSync(join(tmpdir(), "flotilla-readme-"));
  installBuiltPackage(project);
  symlinkSync(join(ROOT, "node_modules/redis"), join(project, "node_modules/redis"));
  afterAll(() => rmSync(project, { recursive: true }));

  const programs = examples("ts").filter(({ code }) => /^import \{.*await /ms.test(code));

  test("the pages that need programs have some", () => {
    const pages = new Set(programs.map(({ page }) => page));
    expect([...pages]).toEqual(["docs/client.md", "docs/engine.md", "docs/redis.md"]);
  });

  test.each(programs.map(({ page, code }, i) => [page, i, code] as const))(
    "%s, program %i prints the output in its comments, also when it runs again",
    async (_page, i, code) => {
      const addresses = `addresses: ${JSON.stringify(cluster().addresses())}`;
      const file = `program-${i}.ts`;
      const located = code
        .replace(/addresses: \[[^\]]*\]/, addresses)
        .replace("redis://127.0.0.1:7001", `redis://${cluster().addresses()[0]}`);
      writeFileSync(join(project, file), located);
      const expected = [...code.matchAll(/^ *console\.log\(.*\); \/\/ (.*)$/gm)].map((match) => match[1]!);
      expect(expected).toHaveLength(code.split("console.log(").length - 1);
      for (let run = 0; run < 2; run++) {
        const child = Bun.spawn([process.execPath, file], {
          cwd: project,
          stdout: "pipe",
          stderr: "pipe",
          timeout: HANGING_WAIT_MS,
        });
        const [output, errors] = await Promise.all([child.stdout.text(), child.stderr.text()]);
        expect({ errors, code: await child.exited }).toEqual({ errors: "", code: 0 });
        expect(output.trimEnd().split("\n")).toEqual(expected);
      }
    },
  );
});

describe("commands", () => {
  const lines = [...shellLines("flotilla"), ...shellLines("npx flotilla")];

  test("the examples on a cluster are valid", () => {
    const onCluster = lines.filter((line) => programOf(line.split(" ")) === undefined);
    expect(onCluster.length).toBeGreaterThan(10);
    const wrong = onCluster.filter((line) => {
      const split = splitLine(line);
      return split.kind === "malformed" || parseLine(split.words, "cli").kind === "usage";
    });
    expect(wrong).toEqual([]);
  });

  test("the examples of flotilla node are valid, with the config file from the docs", () => {
    const directory = mkdtempSync(join(tmpdir(), "flotilla-readme-"));
    try {
      const [file] = examples("toml");
      const files = { "node.toml": file!.code, token: "a token" };
      for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
      const located = (word: string) => (word in files ? join(directory, word) : word);
      const nodes = lines
        .map((line) => programOf(line.split(/\s+/)))
        .filter((program) => program?.name === "node");
      expect(nodes.length).toBeGreaterThan(3);
      for (const node of nodes) {
        const parsed = parseNodeConfig(node!.args.map(located));
        expect(parsed.kind === "stop" ? parsed.text : "").toBe("");
      }
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  test("docs/reference/cli.md has every command", () => {
    const page = textOf("docs/reference/cli.md");
    const words = COMMANDS.flatMap(({ name, alias }) => (alias === undefined ? [name] : [name, alias]));
    expect(words.filter((word) => !page.includes(`\`${word}\``) && !page.includes(`\`${word} `))).toEqual([]);
  });

  test("--help has every option of a command, and every option that docs/commands.md names", () => {
    const helpOf = (...words: string[]): string => {
      const parsed = parseLine([...words, "--help"].map(shellWord), "flotilla");
      return "text" in parsed ? parsed.text : "";
    };
    const flagsIn = (text: string): string[] => text.match(/--[a-z][a-z-]*/g) ?? [];
    for (const { name, options } of COMMANDS) {
      const flags = options.flatMap((option) => flagsIn(option.flags));
      expect(flagsIn(helpOf(name)), name).toEqual(expect.arrayContaining(flags));
    }
    const programs = ["bench", "repl"].map((name) =>
      Bun.spawnSync([process.execPath, join(ROOT, `src/bin/${name}.ts`), "--help"]).stdout.toString(),
    );
    const known = [helpOf(), ...programs, ...COMMANDS.map(({ name }) => helpOf(name))].flatMap(flagsIn);
    expect(flagsIn(textOf("docs/commands.md")).filter((flag) => !known.includes(flag))).toEqual([]);
  });

  test.each(["deployment", "failover", "monitoring", "operations"])(
    "the flags that docs/%s.md names exist",
    (name) => {
      const help = parseNodeConfig(["--help"]);
      const known = [
        ...((help.kind === "stop" ? help.text : "").match(/(?<=^ {2})--[a-z-]+/gm) ?? []),
        ...COMMANDS.flatMap(({ options }) => options.map(({ flags }) => flags.split(" ")[0]!)),
        ...engineCommand("").commands.flatMap(({ options }) => options.map(({ long }) => long)),
      ];
      const named = textOf(`docs/${name}.md`).match(/(?<=`)--[a-z-]+/g) ?? [];
      expect(named.length).toBeGreaterThan(2);
      expect(named.filter((flag) => !known.includes(flag))).toEqual([]);
    },
  );
});
