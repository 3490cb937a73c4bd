import { equal, match } from "node:assert/strict";
import { documented } from "../../support/deploy/image.ts";
import { connect, inside, LOGIN, runPart, SCRIPTS, until } from "./guest.ts";
import { Writer } from "./writer.ts";

const CA = "/etc/flotilla/ca.crt";
const NODES = "db1.example:7001,db2.example:7001,db3.example:7001";
const ADMIN = `${LOGIN} FLOTILLA_ADDR=${NODES} FLOTILLA_TLS_CA=${CA}`;
const writer = new Writer("sentinel", NODES, CA);

const unitOf = (server: number): string => (server === 1 ? "flotilla" : `db${server}`);
const ready = (server: number) => until(`curl -fs --cacert ${CA} https://db${server}.example:8001/readyz`);
const property = (unit: string, name: string) => inside(`systemctl show ${unit} -P ${name}`);
const backups = async () =>
  Number(await inside("journalctl -u flotilla-backup -o cat | grep -c ^saved || true"));

await runPart(
  {
    async "install three nodes"() {
      await inside(`install -m 755 /mnt/bin/flotilla /usr/local/bin; cp /mnt/source/deploy/systemd/* .
        ${documented("certs init", "security.md")} cp certs/{ca.crt,n1.*} .`);
      // This returns although the other nodes do not exist yet.
      await inside(documented("useradd").replace("journalctl -u flotilla -f", ""));
      for (const n of [2, 3])
        await inside(`sed 's/"n1"/"n${n}"/' node.toml | bash ${SCRIPTS}/add-server.sh ${n}`);
      for (const n of [1, 2, 3]) await ready(n);
      await inside(documented("/etc/flotilla/ca.crt --password-file"));
      await writer.start();
    },
    async "ignore SIGHUP, and restart a killed leader"() {
      const before = await property("flotilla", "MainPID");
      await inside("systemctl kill -s HUP flotilla");
      await writer.advances();
      equal(await property("flotilla", "MainPID"), before);
      const ask = `redis-cli --tls --cacert ${CA} -p 7001 --user admin sentinel get-master-addr-by-name mymaster`;
      const leader = Number(/db(\d)/.exec(await inside(`${LOGIN}; ${ask}`))![1]);
      await inside(`systemctl kill -s KILL ${unitOf(leader)}`);
      await writer.advances();
      await ready(leader);
      equal(await property(unitOf(leader), "NRestarts"), "1");
    },
    async "restart all nodes in turn"() {
      for (const n of [1, 2, 3]) {
        const restart = documented("systemctl restart flotilla");
        await inside(
          restart.replace("restart flotilla", `restart ${unitOf(n)}`).replace("localhost", `db${n}.example`),
        );
        await writer.advances();
      }
    },
    async "report a misspelled setting as an error"() {
      await inside("echo 'htpp-port = 1' >> /etc/flotilla/node.toml; ! systemctl restart flotilla");
      match(await inside("journalctl -u flotilla -p err"), /htpp-port/);
      equal(await property("flotilla", "SubState"), "failed");
    },
    async "back up while the local node is down, and restore"() {
      await inside(`${ADMIN}\n${documented("user set backup", "backup.md")} cp certs/backup.* .
        ${documented("flotilla-backup.timer", "backup.md")} systemctl start flotilla-backup`);
      await inside("sed -i /htpp-port/d /etc/flotilla/node.toml; systemctl start flotilla");
      await ready(1);
      await writer.survivesMistake(
        `${ADMIN}; flotilla restore /var/lib/flotilla-backup --prefix customer: --only-missing`,
      );
    },
    async "replace a node that has lost its disk"() {
      await inside("systemctl stop db3; rm -r /var/lib/db3; systemctl start db3");
      await until("systemctl is-failed db3");
      equal(await property("db3", "ExecMainStatus"), "4");
      await inside(`systemctl disable db3; ${ADMIN}\n${documented("certs node n4 --host db4")}
        { cat <<'END'\n${documented("join-token-file = ")}END
          grep -Ev '^(id|peers) ' node.toml; } | bash ${SCRIPTS}/add-server.sh 4`);
      await ready(4);
      await inside(`${ADMIN}\n${documented("replace n3 n4")}`);
      await writer.advances();
    },
    async "make up for a missed backup after a reboot"() {
      const before = await backups();
      await inside("touch -d '2 days ago' /var/lib/systemd/timers/stamp-flotilla-backup.timer");
      await inside("systemd-run --on-active=1 systemctl start reboot.target");
      await connect(2);
      await until(`[ $(journalctl -u flotilla-backup -o cat | grep -c ^saved) -gt ${before} ]`);
      await writer.hasLostNothing();
    },
    async "stay within a limit of 512 MiB"() {
      await inside("systemctl stop flotilla db2 db4");
      const limit = "-p Type=notify -p MemoryMax=512M -p MemorySwapMax=0";
      await inside(
        `systemd-run -u limited ${limit} flotilla node --id limited --port 7100 --data /var/lib/limited`,
      );
      await until("head -c 8000000 /dev/urandom | redis-cli -e -p 7100 -x set large");
      const peak = await inside(`
        for i in $(seq 100); do exec {stalled}<> /dev/tcp/127.0.0.1/7100; echo GET large >&$stalled; done
        redis-benchmark -p 7100 -q -c 200 -n 200 -d 1000000 -r 1000 -t set > /dev/null
        redis-benchmark -p 7100 -q -c 50 -n 50 get large > /dev/null
        grep -x 'oom_kill 0' /sys/fs/cgroup/system.slice/limited.service/memory.events
        grep VmHWM /proc/$(systemctl show limited -P MainPID)/status`);
      console.log(peak);
    },
  },
  "journalctl -n 150 -u flotilla -u 'flotilla-backup' -u 'db*' -u 'writer-*' -u limited",
);
