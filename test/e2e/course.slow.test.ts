/**
 * Takes the course of docs/internals/course.md in a copy of the source tree. It runs the `console` blocks and
 * applies the `diff` blocks, in their order. In a block that is marked `console varying`, the output depends
 * on timing or on the seed.
 */
import { expect, test } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { ROOT, withoutCommentsAndStrings } from "../house/source-files.ts";
import { plant } from "../sim/mutants/mutant.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { commandsOf, isShown, ShellSession, type ShownCommand } from "../support/shell-session.ts";

const PAGE = readFileSync(join(ROOT, "docs/internals/course.md"), "utf8");
/**
 * A reader types more slowly than the cluster settles, so the test may repeat commands that change nothing.
 */
const ONLY_LOOKS = /^bun run cli (--keyspace \w+ )?(status|log|explain|get)\b|^cart$/;

test("the functions that the course names are in the files that it links to", () => {
  const links = [...PAGE.matchAll(/\[`(?:(\w+)\.)?(#?\w+)`\]\(\.\.\/\.\.\/(\S+\.ts)\)/g)];
  expect(links.length).toBe(PAGE.split("[`").length - 1);
  const missing = links.filter(([, owner, name, path]) => {
    const code = withoutCommentsAndStrings(readFileSync(join(ROOT, path!), "utf8"));
    const inClass = `^(export )?class ${owner}\\b(?:(?!^}$).)*^  (async )?${name}[(<]`;
    return !new RegExp(owner === undefined ? `function\\*? ${name}[(<]` : inClass, "ms").test(code);
  });
  expect(missing.map(([link]) => link)).toEqual([]);
});

test("the commands of the course print what the page shows", async () => {
  const clone = mkdtempSync(join(tmpdir(), "flotilla-course-"));
  const ports = freePorts(3);
  const withPorts = (text: string): string => text.replaceAll(/:700([123])\b/g, (_, n) => `:${ports[n - 1]}`);
  try {
    for (const part of [
      "src",
      "protocol",
      "test",
      "examples",
      "package.json",
      "tsconfig.json",
      "bunfig.toml",
    ])
      cpSync(join(ROOT, part), join(clone, part), { recursive: true });
    symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
    rewrite(join(clone, "examples/course/nodes.sh"), withPorts);
    const PATH = `${dirname(process.execPath)}:${process.env.PATH}`;
    await using shell = new ShellSession(clone, { PATH, HOME: clone });
    expect(await shell.run("git init --quiet 2> /dev/null && git add src/raft")).toBe("");

    const blocks = [...withPorts(PAGE).matchAll(/^```(console|console varying|diff)\n(.*?)^```$/gms)];
    expect(blocks.length).toBe(PAGE.split(/^```(?:console|diff)/m).length - 1);
    for (const [, kind, block] of blocks) {
      if (kind === "diff") applyDiff(clone, block!);
      else for (const shown of commandsOf(block!)) await check(shell, shown, kind === "console varying");
    }
  } finally {
    rmSync(clone, { recursive: true });
  }
});

async function check(shell: ShellSession, { command, output }: ShownCommand, varies: boolean): Promise<void> {
  const attempt = async (): Promise<true> => {
    const actual = await shell.run(command);
    // The planted bug may show in either Raft group.
    if (isShown(actual.replaceAll("the system group: ", "shard 0: "), output, varies)) return true;
    throw new Error(`$ ${command}\n${actual}\nbut the page shows:\n${output}`);
  };
  await (ONLY_LOOKS.test(command) ? eventually(command, attempt, { intervalMs: 500 }) : attempt());
}

/** The block names a file, and replaces one of its lines. */
function applyDiff(clone: string, block: string): void {
  const [file, find, replace] = [/^--- (.*)/m, /^-( .*)/m, /^\+( .*)/m].map((line) => line.exec(block)![1]!);
  const bug = { name: "of the course", file: file!, edits: [{ find: find!, replace: replace! }] };
  rewrite(join(clone, bug.file), (text) => plant(bug, text));
}

function rewrite(path: string, change: (text: string) => string): void {
  writeFileSync(path, change(readFileSync(path, "utf8")));
}
