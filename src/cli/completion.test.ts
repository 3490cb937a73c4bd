import { expect, test } from "bun:test";
import { completionScript } from "./completion.ts";

const OPTIONS = [{ word: "--addr", summary: "the node's address" }];
const FLAGS = { node: [{ word: "--port", summary: "" }] };

/** The completions in bash for the words of a line. */
function completed(...words: string[]): string[] {
  const script = `${completionScript("bash", OPTIONS, FLAGS)}
    COMP_WORDS=(flotilla "$@"); COMP_CWORD=$#; _flotilla; printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout, stderr } = Bun.spawnSync(["bash", "-c", script, "bash", ...words]);
  expect(stderr.toString()).toBe("");
  return stdout.toString().trim().split("\n");
}

test("bash completes commands, their options and the fixed values of arguments", () => {
  expect(completed("sta")).toEqual(["start", "status"]);
  expect(completed("--addr", "get:1", "demo", "")).toEqual([""]);
  expect(completed("node", "--p")).toEqual(["--port"]);
  expect(completed("engine", "ver")).toEqual(["verify"]);
  expect(completed("keyspace", "d")).toEqual(["drop"]);
  expect(completed("--addr", "a:1", "set", "k", "v", "--if")).toEqual(["--if-absent", "--if-present"]);
  expect(completed("help", "exp")).toEqual(["expire", "explain", "export"]);
});

test("zsh and fish get the same words, with what they mean", () => {
  expect(completionScript("zsh", OPTIONS, FLAGS)).toContain("'--addr:the node'\\''s address'");
  const fish = completionScript("fish", OPTIONS, FLAGS);
  expect(fish).toContain(
    "complete -c flotilla -n '__fish_use_subcommand' -a ttl -d 'print how long until a key expires'",
  );
  expect(fish).toContain("complete -c flotilla -n '__fish_seen_subcommand_from node' -l port -d ''");
});
