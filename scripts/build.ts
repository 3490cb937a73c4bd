/**
 * `bun run build`: makes one executable with all commands, for this machine's system or for `--target
 * bun-linux-arm64` and the like.
 */
import { parseArgs } from "node:util";
import { compile } from "./bundle.ts";

const { values } = parseArgs({
  options: { outfile: { type: "string", default: "build/flotilla" }, target: { type: "string" } },
});
await compile("src/bin/flotilla.ts", values.outfile, values.target);
console.log(`made ${values.outfile}`);
