/** Today's node joins a node of version 0.2.0, which does not announce its requirements. */
import { describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { THIS_PROGRAM } from "../../protocol/features.ts";
import { nodeId } from "../../protocol/ids.ts";
import { requirementsText } from "../../src/cli/views/requirements.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { JOINING_USER } from "../../src/cluster/access/access-control.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Transport } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { TestCertificates } from "../support/certificates.ts";
import { cli } from "../support/cli.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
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
        await eventually("admin exists", async () =>
          (await cluster.connect({ tls })).setUser("admin", ["on", "allkeys", "+@all"]).then(() => true),
        );
        const admin = await cluster.connect({ tls });
        // A limited default user is not a requirement.
        await admin.setUser("default", ["-@write"]);
        const file = join(certificates.directory, "token");
        writeFileSync(file, await admin.createToken());
        const n2 = cluster.joiner("n2", "--join-token-file", file, ...tlsFlags(certificates, "n2"));
        await n2.start();
        await eventually("n2 is ready", () => n2.lines.some((line) => line.startsWith("ready")));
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
  );

  test("today's node refuses a used token, which the leader would let move a member", async () => {
    const cluster = await TestCluster.prepare({ nodes: 1, shards: 1 });
    try {
      const fileWith = (name: string, text: string): string => {
        const file = join(cluster.node("n1").dataDirectory, "..", name);
        writeFileSync(file, text);
        return file;
      };
      const secret = ["--cluster-secret-file", fileWith("secret", "5eed".repeat(16))];
      await cluster.withFlags("n1", ...secret).start(main);
      const admin = await cluster.connect();
      await eventually("admin exists", () => admin.setUser("admin", ["on", ">pw"]).then(() => true));
      const n2 = cluster.joiner(
        "n2",
        "--join-token-file",
        fileWith("token", await admin.createToken()),
        ...secret,
      );
      await n2.start();
      await eventually("n2 is ready", () => n2.lines.some((line) => line.startsWith("ready")));

      const direct = bunTransport();
      const transport: Transport = {
        ...direct,
        connect: (host, _, handler) => direct.connect(host, n2.port, handler),
      };
      const env = { clock: systemClock(), random: systemRandom(), transport };
      const options = { addresses: [n2.address], user: JOINING_USER, password: await admin.createToken() };
      const client = await eventually("n2 knows the token", () => Client.open(options, env), {
        intervalMs: 2000,
      });
      try {
        const node = { node: nodeId("n3"), incarnation: "3".repeat(16), labels: {}, program: THIS_PROGRAM };
        const [first, second] = freePorts(2).map((port) => `127.0.0.1:${port}`);
        await client.join({ ...node, address: first! });
        await eventually(
          "n2 knows n3",
          async () => (await client.status({ scope: "cluster" })).nodes.length === 3,
        );
        await client.join({ ...node, address: first! });
        await expect(client.join({ ...node, address: second! })).rejects.toThrow(
          "the token was used already",
        );
      } finally {
        client.close();
      }
    } finally {
      await cluster.close();
    }
  });
});
