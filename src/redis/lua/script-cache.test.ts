import { expect, test } from "bun:test";
import { memoryAccount } from "../../../test/support/memory-account.ts";
import { ScriptCache } from "./script-cache.ts";

test("a full cache drops no loaded script, unless those take more than half of it", () => {
  const cache = new ScriptCache(memoryAccount(8 * 400), () => undefined);
  for (const sha of "aBCDefg") {
    const script = cache.keep({ sha, text: new Uint8Array(100) });
    if (sha < "a") cache.markLoaded(script);
  }
  expect([..."aBCDefg"].filter((sha) => cache.find(sha)).join("")).toBe("CDfg");
});
