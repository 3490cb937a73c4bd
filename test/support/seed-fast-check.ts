/**
 * `bunfig.toml` preloads this file into every test process, so that `SEED` reaches each call of fast-check.
 */
import fc from "fast-check";
import { testSeed } from "./seed.ts";

fc.configureGlobal({ seed: testSeed("fast-check") });
