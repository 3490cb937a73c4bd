/** The HTTP port under redirects, failover, TLS, slow clients and shutdown. */

import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { connect as connectTls } from "node:tls";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { createNodeCertificate } from "../../src/env/certificate-authority.ts";
import { TestCertificates } from "../support/certificates.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually, within } from "../support/eventually.ts";
import { HttpClient } from "../support/http-client.ts";
import { RawClient } from "../support/server/raw-client.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { tlsFlags } from "../support/tls-flags.ts";
import { loopCpuMs } from "../support/watched-command.ts";

const MIB = 1024 * 1024;
const ONE_NODE = { nodes: 1, shards: 1, http: true } as const;
const certificates = new TestCertificates("n1");
afterAll(() => certificates.remove());

test("a follower redirects to the leader, and reports the loss of its majority", () =>
  withCluster({ shards: 1, http: true, flags: ["--redirect", "moved"] }, async (cluster) => {
    const target = "/v1/keys/a%2Fb?ttl=1h";
    const follower = await eventually(
      "a follower names the leader",
      async () => {
        const leader = await cluster.busiestLeader();
        const other = cluster.others(leader)[0]!;
        const { status, headers } = await (await HttpClient.connect(other)).send(`PUT ${target}`);
        return (
          status === 307 &&
          headers.get("location") === `http://127.0.0.1:${leader.httpPort}${target}` &&
          other
        );
      },
      { intervalMs: 100 },
    );
    const http = await HttpClient.connect(follower);
    expect((await fetch(http.origin + target, { method: "PUT", body: "1" })).status).toBe(204);
    expect((await http.send("GET /v1/keys/a/b?redirect=0")).text).toBe("1");
    expect((await http.command(["INCR", "a/b"])).json).toEqual({ result: 2 });

    for (const { id } of cluster.others(follower)) {
      await cluster.node(id).kill("SIGTERM");
      await cluster.withFlags(id).start();
    }
    await cluster.untilCaughtUp(follower);
    // No other node has an HTTP port now.
    expect((await http.send("GET /v1/keys/a/b")).text).toBe("2");

    await Promise.all(cluster.others(follower).map((node) => node.kill()));
    const { headers, json } = await eventually(
      "writes are refused",
      async () => {
        const result = await http.send("PUT /v1/keys/other");
        return result.status === 503 && result;
      },
      { intervalMs: 200 },
    );
    expect([headers.get("retry-after"), json]).toMatchObject(["1", { retryable: true, outcome: "notDone" }]);
    expect((await http.send("GET /v1/keys/a/b?consistency=stale")).text).toBe("2");
    expect(await http.status("GET /livez")).toBe(200);
  }));

test("writes in flight happen once when their leader dies", () =>
  withCluster({ shards: 1, http: true }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    const http = await HttpClient.connect(cluster.others(leader)[0]!);
    let rounds = 0;
    const writers = Array.from({ length: 32 }, async (_, writer) => {
      const path = `/v1/keys/k${writer}`;
      for (let round = 1; round <= 20; round++) {
        if (++rounds === 200) await leader.kill();
        // A second execution of any of these writes would have another result.
        expect(await http.with({ "if-none-match": "*" }).status(`PUT ${path}`)).toBe(204);
        const etag = (await http.send(`GET ${path}`)).headers.get("etag")!;
        expect(await http.with({ "if-match": etag }).status(`PUT ${path}`, "1")).toBe(204);
        expect((await http.command(["INCR", `k${writer}`])).json).toEqual({ result: 2 });
        expect(await http.status(`DELETE ${path}`)).toBe(204);
      }
    });
    await Promise.all(writers);
  }));

test("with --allow-plain the port serves HTTP and HTTPS, and follows a renewal", () =>
  withCluster({ ...ONE_NODE, flags: [...tlsFlags(certificates, "n1"), "--allow-plain"] }, async (cluster) => {
    const port = cluster.node("n1").httpPort;
    const { ca } = certificates.texts();
    expect((await fetch(`http://127.0.0.1:${port}/livez`)).status).toBe(200);
    createNodeCertificate(certificates.directory, "n1");
    const renewed = new X509Certificate(certificates.texts("n1").cert!).fingerprint256;
    await eventually(
      "new connections get the new certificate",
      () =>
        new Promise<boolean>((resolve, reject) => {
          const socket = connectTls({ host: "127.0.0.1", port, ca }, () => {
            resolve(socket.getPeerCertificate().fingerprint256 === renewed);
            socket.destroy();
          }).on("error", reject);
        }),
    );
    expect((await fetch(`https://127.0.0.1:${port}/v1/keys/a`, { method: "PUT", tls: { ca } })).status).toBe(
      204,
    );
  }));

test("--require-auth applies to the HTTP port", () =>
  withCluster(ONE_NODE, async (cluster) => {
    const node = cluster.node("n1");
    const http = await HttpClient.connect(node);
    await http.command(["ACL", "SETUSER", "root", "on", ">secret", "allkeys", "allchannels", "+@all"]);
    expect(await http.status("PUT /v1/keys/a")).toBe(204);
    await node.kill("SIGTERM");
    await cluster.withFlags("n1", "--require-auth", "--http-port", String(node.httpPort)).start();
    await eventually("the node is ready", async () => (await http.status("GET /readyz")) === 200);
    expect(await http.status("PUT /v1/keys/a")).toBe(401);
    expect(await http.as("default").status("PUT /v1/keys/a")).toBe(401);
    expect(await http.as("root", "secret").status("PUT /v1/keys/a")).toBe(204);
  }));

test("repeated wrong passwords are throttled, but a connection that has logged in keeps working", () =>
  withCluster(ONE_NODE, async (cluster) => {
    const http = await HttpClient.connect(cluster.node("n1"));
    await http.command(["ACL", "SETUSER", "app", "on", ">right"]);
    const raw = await RawClient.connect(cluster.node("n1").httpPort);
    const onSameConnection = async (password: string): Promise<string> => {
      raw.write(
        `GET /v1/keyspaces HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic ${btoa(`app:${password}`)}\r\n\r\n`,
      );
      await raw.until(() => raw.over || raw.received.includes("}\n"));
      return (await raw.take(raw.received.length)).toString().split(" ")[1]!;
    };
    expect(await onSameConnection("right")).toBe("200");
    await eventually("logins are throttled", async () => {
      expect(await onSameConnection("right")).toBe("200");
      return (await http.as("app", "wrong").status("GET /v1/keyspaces")) === 503;
    });
    expect([
      await onSameConnection("right"),
      await onSameConnection("wrong"),
      await onSameConnection("right"),
    ]).toEqual(["200", "503", "503"]);
    raw.close();
  }));

test("slow readers take bounded memory, and release it when they leave", () =>
  withCluster({ ...ONE_NODE, flags: ["--memory-mib", "512"] }, async (cluster) => {
    const node = cluster.node("n1");
    const http = await HttpClient.connect(node);
    await http.send("PUT /v1/keys/large", Buffer.alloc(VALUE_BYTES_MAX, "x"));
    const readers: RawClient[] = [];
    for (let i = 0; i < 200; i++) {
      const reader = await RawClient.connect(node.httpPort);
      readers.push(reader);
      reader.pause();
      reader.write("GET /v1/keys/large HTTP/1.1\r\nHost: localhost\r\n\r\n");
      expect(await http.status("GET /v1/keys/missing")).toBe(404);
    }
    const waiting = http.status("GET /v1/keys/large");
    expect(node.residentBytes() / MIB).toBeLessThan(512);
    for (const reader of readers) reader.close();
    expect(await waiting).toBe(200);
  }));

test.skipIf(process.platform !== "linux").each([
  ["nested arrays", 400, () => "[".repeat(16e6)],
  ["a reply that grows sixfold as JSON", 200, () => JSON.stringify(["MGET", ...Array(7).fill("zeros")])],
])("one command with %s takes bounded memory", (_, status, body) =>
  withCluster(ONE_NODE, async (cluster) => {
    const { httpPort, pid } = cluster.node("n1");
    await (await cluster.connect()).put("zeros", new Uint8Array(VALUE_BYTES_MAX));
    const response = await fetch(`http://127.0.0.1:${httpPort}/v1/command`, {
      method: "POST",
      body: body(),
    });
    await response.body!.cancel();
    expect(response.status).toBe(status);
    const peakKib = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]);
    expect(peakKib / 1024).toBeLessThan(800);
  }),
);

test("a node whose HTTP port alone is exposed counts as open to the network", () =>
  withCluster({ ...ONE_NODE, flags: ["--http-bind", "0.0.0.0", "--allow-anonymous"] }, async (cluster) => {
    const node = cluster.node("n1");
    expect((await cli([node.address], "doctor")).output).toContain("open to the network");
  }));

test("a scan waits for its reader, and does not look complete after a failure", () =>
  withCluster(ONE_NODE, async (cluster) => {
    const client = await cluster.connect();
    await client.createKeyspace("dropped");
    const keyspace = await client.keyspace("dropped");
    for (let i = 0; i < 64; i++) await keyspace.put(`k${i}`, Buffer.alloc(MIB, "x"));
    const reader = await RawClient.connect(cluster.node("n1").httpPort);
    reader.write("GET /v1/keys?keyspace=dropped HTTP/1.1\r\nHost: localhost\r\n\r\n");
    expect((await reader.take(12)).toString()).toBe("HTTP/1.1 200");
    reader.pause();
    await client.dropKeyspace("dropped");
    reader.resume();
    expect((await reader.end()).slice(-5)).not.toBe("0\r\n\r\n");
    await client.ping();
  }));

test("connections beyond the limit are refused, while admitted clients and probes keep working", () =>
  withCluster(
    { ...ONE_NODE, wrappers: { n1: ["sh", "-c", 'ulimit -n 256 && exec "$@"', "sh"] } },
    async (cluster) => {
      const node = cluster.node("n1");
      const open: RawClient[] = [];
      const connect = async (port = node.httpPort) => open[open.push(await RawClient.connect(port)) - 1]!;
      const get = async (raw: RawClient, path: string): Promise<string> => {
        raw.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
        await raw.until(() => raw.over || /\r\n\r\n.*\n/.test(raw.received.toString()));
        return (await raw.take(raw.received.length)).toString();
      };
      let response: string;
      do response = await get(await connect(), "/v1/keys/a");
      while (response.includes("NO_KEY") && open.length < 256);
      expect(response).toMatch(/^HTTP\/1.1 503.*too many clients/s);
      for (const path of ["/livez", "/metrics"])
        expect(await get(await connect(), path)).toMatch(/^HTTP\/1.1 200.*Connection: close/s);
      const redis = await connect(node.port);
      redis.write("PING\r\n");
      expect(await redis.end()).toContain("max number of clients");

      await Promise.allSettled(Array.from({ length: 300 }, () => connect()));
      expect(await get(open[0]!, "/v1/keys/a")).toContain("NO_KEY");
      if (process.platform === "linux") expect(readdirSync(`/proc/${node.pid}/fd`).length).toBeLessThan(200);
      for (const raw of open) raw.close();
      await eventually("new clients are admitted", () =>
        HttpClient.connect(node).then(({ description }) => description.paths),
      );
    },
  ));

test("a certificate refuses plain HTTP, and a client certificate authenticates its user", () =>
  withCluster(ONE_NODE, async (cluster) => {
    const node = cluster.node("n1");
    const http = await HttpClient.connect(node);
    await http.command(["ACL", "SETUSER", "root", "on", ">secret", "allkeys", "allchannels", "+@all"]);
    await http.command(["ACL", "SETUSER", "app", "on", "~app:*", "+set"]);
    await node.kill("SIGTERM");
    const flags = ["--require-auth", "--no-allow-plain", "--http-port", String(node.httpPort)];
    await cluster.withFlags("n1", ...flags, ...tlsFlags(certificates, "n1")).start();
    certificates.user("app");
    const put = async (key: string, name?: string): Promise<number> => {
      const tls = certificates.texts(name) as Bun.TLSOptions;
      return (await fetch(`https://127.0.0.1:${node.httpPort}/v1/keys/${key}`, { method: "PUT", tls }))
        .status;
    };
    await eventually("the node knows its users", async () => (await put("app:1")) === 401);
    expect([await put("app:1", "app"), await put("other", "app")]).toEqual([204, 403]);
    expect((await http.as("root", "secret").send("PUT /v1/keys/a")).json).toMatchObject({
      status: 400,
      detail: expect.stringContaining("https://"),
    });
  }));

test("a stopping node finishes a request in flight, and does not wait for a stalled one", () =>
  withCluster(ONE_NODE, async (cluster) => {
    const node = cluster.node("n1");
    const [writer, stalled] = await Promise.all([
      RawClient.connect(node.httpPort),
      RawClient.connect(node.httpPort),
    ]);
    for (const raw of [writer, stalled]) {
      raw.write(
        "PUT /v1/keys/a HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n",
      );
      await raw.until(() => raw.received.includes("100 Continue"));
    }
    const exit = within("the node stops", node.kill("SIGTERM"), { deadlineMs: 20_000 });
    await eventually("the port closes", () =>
      RawClient.connect(node.httpPort).then(
        (raw) => void raw.close(),
        () => true,
      ),
    );
    writer.write("1");
    expect(await writer.end()).toContain("HTTP/1.1 204");
    expect((await exit).code).toBe(0);
  }));

test("a node does not share the HTTP port of another node", () =>
  withCluster(ONE_NODE, async (cluster) => {
    const second = cluster.joiner("n2", "--http-port", String(cluster.node("n1").httpPort));
    await expect(second.start()).rejects.toThrow(/listens there already.*--http-port/);
  }));

test("other clients are served between the parsing of a long command and its execution", () =>
  withCluster({ ...ONE_NODE, flags: ["--command-cpu-ms", "300"] }, async ({ nodes: [node] }) => {
    const http = await HttpClient.connect(node!);
    using other = await RespClient.connect(node!.port);
    const members = Array.from({ length: 500_000 }, (_, at) => [`${at}`, `m${at}`]).flat();
    const startMs = loopCpuMs(node!);
    let isOver = false;
    const response = http.command(["ZADD", "z"].concat(members)).finally(() => {
      isOver = true;
    });
    let longestMs = 0;
    while (!isOver) {
      const beforeMs = loopCpuMs(node!);
      await other.call("PING");
      longestMs = Math.max(longestMs, loopCpuMs(node!) - beforeMs);
    }
    expect((await response).text).toContain("of CPU time");
    // Without a pause, one stall takes nearly all of the time. The shares of the two steps depend on the
    // processor.
    expect(longestMs / (loopCpuMs(node!) - startMs)).toBeLessThan(0.85);
  }));
