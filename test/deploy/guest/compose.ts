import { equal, match } from "node:assert/strict";
import { documented } from "../../support/deploy/image.ts";
import { inside, LOGIN, runPart, until } from "./guest.ts";
import { Writer } from "./writer.ts";

const NODES = "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003";
const ADMIN = `${LOGIN} FLOTILLA_ADDR=${NODES}`;
const writers = [new Writer("sentinel", NODES), new Writer("cluster", NODES)] as const;

const inDeploy = (script: string) => inside(`cd source/deploy\n${script}`);
const masterAt = (address: string) =>
  inside(`${LOGIN}; redis-cli ${address} --user admin sentinel get-master-addr-by-name mymaster`);
const ready = (n: number) => until(`curl -fs http://127.0.0.1:800${n}/readyz`);
async function writesContinue(): Promise<void> {
  for (const writer of writers) await writer.advances();
}

await runPart(
  {
    async "load the stand-ins of the base images"() {
      await inside(
        "systemctl start docker; docker load -i /mnt/debian.tar; docker load -i /mnt/bun.tar; cp -r /mnt/source .",
      );
    },
    async "build the image, and run a single node"() {
      const [start, createAdmin] = documented("docker run -d").split(/^(?=docker exec)/m);
      await inside(`cd source\n${start}`);
      await ready(1);
      await inside(createAdmin!);
      await inside(`${ADMIN}; flotilla --addr 127.0.0.1:7001 put a 1; docker stop n1`);
      equal(await inside("docker inspect -f {{.State.ExitCode}} n1"), "0");
    },
    async "start three nodes"() {
      // One of the writers is a Cluster client.
      await inDeploy(
        `sed -i '/FLOTILLA_NODE_PRESET:/a\\  FLOTILLA_NODE_REPORT_STANDALONE: "false"' compose.yaml`,
      );
      await inside(`cd source\n${documented("docker compose up --build").replace("--askpass", "--version")}`);
      for (const writer of writers) await writer.start();
    },
    async "name their own addresses to other containers"() {
      const ip =
        "$(docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' flotilla-n1-1)";
      match(await masterAt(`-h ${ip} -p 7001`), /"n\d"\s+2\) "7001"/);
    },
    async "fail over from a killed leader"() {
      const leader = Number(/"700(\d)"/.exec(await masterAt("-p 7001"))![1]);
      await inDeploy(`docker compose kill n${leader}`);
      await writesContinue();
      await inDeploy(`docker start flotilla-n${leader}-1`);
      await ready(leader);
    },
    async "restart all nodes in turn"() {
      for (const n of [1, 2, 3]) {
        await inDeploy(`docker compose restart --no-deps n${n}`);
        await ready(n);
        await writesContinue();
      }
    },
    async "back up and restore"() {
      await inside(`${ADMIN}\n${documented("backups --keep 7", "backup.md")}`);
      await writers[0].survivesMistake(
        `${ADMIN}; flotilla restore backups --prefix customer: --only-missing`,
      );
    },
    async "replace a node that has lost its volume"() {
      await inDeploy(documented("compose.override.yaml"));
      // The new node must be able to stand in for another one.
      await inDeploy("docker compose stop n1");
      await writesContinue();
      for (const writer of writers) await writer.hasLostNothing();
    },
  },
  "journalctl -n 30 -u 'writer-*'; cd source/deploy; docker compose logs --tail 40",
);
