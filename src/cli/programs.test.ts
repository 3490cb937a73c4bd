import { expect, test } from "bun:test";
import { Command } from "commander";
import { addConnectionOptions } from "./connection-options.ts";
import { OPTIONS_WITH_VALUE, programOf } from "./programs.ts";

test.each([
  ["", undefined],
  ["--help", undefined],
  ["get repl", undefined],
  ["--addr demo get a", undefined],
  ["help get", undefined],
  ["node --id n1", { name: "node", args: ["--id", "n1"] }],
  ["cluster", { name: "start", args: [] }],
  ["--addr a:1 repl --tls", { name: "repl", args: ["--addr", "a:1", "--tls"] }],
  ["help start", { name: "start", args: ["--help"] }],
])("%j asks for the program %j", (line, program) => {
  expect(programOf(line.split(" ").filter(Boolean))).toEqual(program);
});

test("all options with a value are known", () => {
  const options = addConnectionOptions(new Command()).options.filter(({ required }) => required);
  expect(options.map(({ long }) => long!)).toEqual([...OPTIONS_WITH_VALUE]);
});
