/** Today's node joins a node of version 0.2.0, which does not announce its requirements. */
import { describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { requirementsText } from "../../src/cli/views/requirements.ts";
import { TestCertificates } from "../support/certificates.ts";
import { cli } from "../support/cli.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { tlsFlags } from "../support/tls-flags.ts";
import { RELEASES } from "./earlier-release.ts";
import { releasedNodes } from "./released-nodes.ts";

describe.each(await releasedNodes([RELEASES[1]]))("$version", ({ main }) => {
  test.each([[["auth", "tls"]], [["auth"]], [[]]])(
    "a joining node inherits %j",
    async (requires: readonly string[]) => {
      const certificates = new TestCertificates("n1", "n2").user("admin");
      const tls = certificates.texts("admin");
      const cluster = await TestCluster.prepare({
        nodes: 1,
        shards: 1,
        flags: [...tlsFlags(certificates, "n1"), ...requires.map((name) => `--require-${name}`)],
      });
      try {
        await cluster.node("n1").start(main);
        await eventually("admin exists", 20_000, async () =>
          (await cluster.connect({ tls })).setUser("admin", ["on", "allkeys", "+@all"]).then(() => true),
        );
        const admin = await cluster.connect({ tls });
        // A limited default user is not a requirement.
        await admin.setUser("default", ["-@write"]);
        const file = join(certificates.directory, "token");
        writeFileSync(file, await admin.createToken());
        const n2 = cluster.joiner("n2", "--join-token-file", file, ...tlsFlags(certificates, "n2"));
        await n2.start();
        await eventually("n2 is ready", 20_000, () => n2.lines.some((line) => line.startsWith("ready")));
        const { access } = await admin.status({ scope: "node", address: n2.address });
        expect(access?.requires).toEqual(requires);

        const lifting = await cli([n2.address], ...tlsFlags(certificates, "admin"), "require", "auth", "off");
        expect(lifting.errors).toContain("needs feature level 3");
        const lines = requirementsText(await admin.status({ address: n2.address }), { colors: false });
        expect(lines.join().includes("required by n2; unknown for n1")).toBe(requires.length > 0);
      } finally {
        await cluster.close();
        certificates.remove();
      }
    },
    90_000,
  );
});
