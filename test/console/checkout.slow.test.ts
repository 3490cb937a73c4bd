import { expect, test } from "bun:test";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../house/source-files.ts";
import { TestCluster } from "../support/cluster.ts";

test("a checkout that lacks a library of the console says what to do", async () => {
  const root = mkdtempSync(join(tmpdir(), "flotilla-checkout-"));
  const cluster = await TestCluster.prepare({ nodes: 1, http: true });
  try {
    for (const name of ["src", "protocol", "package.json"])
      cpSync(join(ROOT, name), join(root, name), { recursive: true });
    mkdirSync(join(root, "node_modules"));
    for (const name of readdirSync(join(ROOT, "node_modules")).filter((each) => each !== "uplot"))
      symlinkSync(join(ROOT, "node_modules", name), join(root, "node_modules", name));
    const node = cluster.node("n1");
    await node.start(join(root, "src/bin/node.ts"));
    expect(await (await fetch(`http://127.0.0.1:${node.httpPort}/`)).text()).toContain("run bun install");
  } finally {
    await cluster.close();
    rmSync(root, { recursive: true });
  }
});
