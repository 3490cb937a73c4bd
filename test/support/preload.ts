/** `bunfig.toml` preloads this file into every test process. It applies the seed and the hang limit. */
import { setDefaultTimeout } from "bun:test";
import { readFileSync } from "node:fs";
import fc from "fast-check";
import { HANG_MS } from "./hang-limit.ts";
import { testSeed } from "./seed.ts";

fc.configureGlobal({ seed: testSeed("fast-check") });

// Bun runs a preload once, but resets the default timeout after each test file. So set it as each file loads.
Bun.plugin({
  name: "hang limit",
  setup(build) {
    build.onLoad({ filter: /\.test\.ts$/ }, ({ path }) => {
      setDefaultTimeout(HANG_MS);
      return { contents: readFileSync(path, "utf8"), loader: "ts" };
    });
  },
});
