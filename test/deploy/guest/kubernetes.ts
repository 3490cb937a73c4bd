import { equal } from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { documented } from "../../support/deploy/image.ts";
import { inside, LOGIN, outside, runPart, SCRIPTS, ssh } from "./guest.ts";
import { Writer } from "./writer.ts";

const SERVICE = "flotilla.flotilla.svc:7001";
const ADMIN = `${LOGIN} FLOTILLA_ADDR=${SERVICE} FLOTILLA_TLS_CA=ca.crt`;
const writer = new Writer("plain", SERVICE, "/root/ca.crt");

const kubectl = (words: string) => outside(`kubectl -n flotilla ${words}`);
const apply = () => kubectl("apply -k deploy/kubernetes");
const allReady = () =>
  kubectl("wait statefulset/flotilla --for=jsonpath={.status.readyReplicas}=3 --timeout=1h");
const copyIn = (from: string, to: string) => inside(`cat > ${to} <<'END'\n${readFileSync(from, "utf8")}END`);
/** New certificates are not valid yet by the guest's clock. */
const setClock = () => inside(`date -s @${Math.ceil(Date.now() / 1000)}`);

function edit(file: string, from: string | RegExp, to: string): void {
  const path = `deploy/kubernetes/${file}`;
  writeFileSync(path, readFileSync(path, "utf8").replace(from, to));
}

await runPart(
  {
    async "start Kubernetes"() {
      await outside(`bash ${import.meta.dir}/control-plane.sh; cp -r files/source/deploy .`);
      await ssh("-O", "forward", "-R", "6443:127.0.0.1:6443", "-L", "10250:127.0.0.1:10250");
      await copyIn(".kube/config", "kubeconfig");
      await inside(`bash ${SCRIPTS}/kubelet.sh`);
    },
    async "install three nodes"() {
      edit("statefulset.yaml", / {6}affinity:.*?(?= {6}containers:)/s, "");
      edit("statefulset.yaml", /requests: \{ cpu.*/, "requests: { cpu: 100m, memory: 512Mi }");
      await outside(documented("certs client joiner") + documented("create namespace"));
      await setClock();
      await outside(documented("set joiner"));
      await copyIn("certs/ca.crt", "ca.crt");
      await writer.start();
    },
    async "restart a killed node"() {
      await inside("kill -KILL $(pgrep -f -- '[-]-id flotilla-0 ')");
      await writer.advances();
      await kubectl(
        "wait pod/flotilla-0 --for=jsonpath={.status.containerStatuses[0].restartCount}=1 --timeout=1h",
      );
      await kubectl("wait pod/flotilla-0 --for=condition=Ready --timeout=1h");
    },
    async "restart all nodes in turn"() {
      await outside(documented("rollout restart"));
      await kubectl("rollout status statefulset/flotilla");
      await writer.advances();
    },
    async "back up and restore"() {
      const [certificate, user] = documented("user set backup", "backup.md").split("\n");
      await outside(`${certificate}; echo BACKUP_TARGET=/backups > backup.env`);
      await setClock();
      await inside(`${ADMIN}; ${user}`);
      // A directory of the guest stands in for S3.
      edit("kustomization.yaml", "# - backup.yaml", "- backup.yaml");
      edit("backup.yaml", "volumeMounts:", "$&\n                - { name: backups, mountPath: /backups }");
      edit("backup.yaml", "volumes:", "$&\n            - { name: backups, hostPath: { path: /backups } }");
      await outside(documented("flotilla-backup-tls", "backup.md"));
      await kubectl("create job --from=cronjob/flotilla-backup backup");
      await kubectl("wait job/backup --for=condition=Complete --timeout=1h");
      await writer.survivesMistake(`${ADMIN}; flotilla restore /backups --prefix customer: --only-missing`);
    },
    async "replace a lost volume, and drain a pod as soon as the budget allows"() {
      await outside(
        documented("certs node flotilla-1b") + documented("create namespace").replace(/.*\n/, ""),
      );
      await setClock();
      await outside(documented("create configmap flotilla-ids"));
      await kubectl("wait pod/flotilla-1 --for=create --timeout=1h");
      await kubectl("wait pod/flotilla-1 --for=condition=PodScheduled --timeout=1h");
      await outside("kubectl drain localhost --pod-selector statefulset.kubernetes.io/pod-name=flotilla-2");
      // The drained pod cannot return, so the majority includes the new node.
      await writer.advances();
      equal(await kubectl("get pod/flotilla-2 -o jsonpath={.status.phase}"), "Pending");
      await outside("kubectl uncordon localhost");
      await allReady();
      await outside(documented("replace flotilla-1 flotilla-1b"));
    },
    async "restart all nodes with the strategy OnDelete"() {
      const [strategy] = /updateStrategy: \{.*?\}/.exec(
        readFileSync("files/source/docs/deployment.md", "utf8"),
      )!;
      edit("statefulset.yaml", "\nspec:\n", `$&  ${strategy}\n`);
      await apply();
      await outside(documented("--for=create").replace("|| break", "|| exit"));
      await allReady();
      await writer.advances();
      await writer.hasLostNothing();
    },
  },
  "journalctl -n 40 -u kubelet -u 'writer-*'; tail -n 30 /var/log/pods/flotilla_*/*/*.log",
);
