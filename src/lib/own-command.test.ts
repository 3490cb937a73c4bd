import { expect, test } from "bun:test";
import { ownCommand } from "./own-command.ts";

test("commands are printed as the user ran this program", () => {
  const byNpm = { npm_config_user_agent: "npm/11.19.1 node/v20.20.2 linux x64" };
  expect(ownCommand("repl", [], byNpm)).toBe("npm run repl");
  expect(ownCommand("node", ["--id", "n1"], byNpm)).toBe("npm run node -- --id n1");
  expect(ownCommand("start", [], { npm_config_user_agent: "bun/1.4.4" })).toBe("bun run cluster");
  expect(ownCommand("start", [], byNpm)).toBe("npm start");
  expect(ownCommand("start", ["--data", "x"], byNpm)).toBe("npm start -- --data x");
  expect(ownCommand("get", ["a"], {})).toBe("bun run cli get a");
  expect(ownCommand("get", ["a"], byNpm)).toBe("npm run cli -- get a");
  expect(ownCommand("node", ["--data", "it's mine"], {})).toBe("bun run node --data 'it'\\''s mine'");
  const installed = { ...byNpm, FLOTILLA_COMMAND: "npx flotilla" };
  expect(ownCommand("start", ["--nodes", "1"], installed)).toBe("npx flotilla start --nodes 1");
  expect(ownCommand("", [], installed)).toBe("npx flotilla");
});
