/**
 * Runs the pods of `deploy/kubernetes/statefulset.yaml` with their own command, variables, mounts and probes.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { CommandProcess } from "../command-process.ts";
import type { Container, ContainerNetwork } from "./containers.ts";
import { deployFile, FEW_SHARDS, IMAGE } from "./image.ts";

type Probe = "startupProbe" | "livenessProbe" | "readinessProbe";

interface PodContainer extends Record<Probe, { httpGet: { path: string; port: string; scheme: string } }> {
  command: string[];
  env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
  ports: { name: string; containerPort: number }[];
  volumeMounts: { name: string; mountPath: string; readOnly?: boolean }[];
}

const { metadata, spec } = Bun.YAML.parse(deployFile("kubernetes/statefulset.yaml")) as {
  metadata: { name: string };
  spec: { serviceName: string; template: { spec: { containers: [PodContainer] } } };
};
const [TEMPLATE] = spec.template.spec.containers;
const PROBE_PERIOD_MS = 100;
const NAMESPACE = "flotilla";

export interface Pod {
  readonly host: string;
  readonly container: Container;
  readonly node: CommandProcess;
}

/**
 * All pods share the read-only volumes, such as `tls`. The others belong to one pod, such as
 * `data-flotilla-0`.
 */
export async function startPod(network: ContainerNetwork, ordinal: number): Promise<Pod> {
  const pod = `${metadata.name}-${ordinal}`;
  const fields: Record<string, string> = {
    "metadata.name": pod,
    "metadata.namespace": NAMESPACE,
    "metadata.labels['topology.kubernetes.io/zone']": `zone-${ordinal % 3}`,
  };
  const variables: Record<string, string> = {};
  for (const { name, value, valueFrom } of TEMPLATE.env) {
    variables[name] =
      value?.replace(/\$\((\w+)\)/g, (reference, earlier: string) => variables[earlier] ?? reference) ??
      fields[valueFrom!.fieldRef.fieldPath]!;
  }
  writeFileSync(join(network.volume("scripts"), "start.sh"), deployFile("kubernetes/start.sh"));
  const mounts = TEMPLATE.volumeMounts.map(({ name, mountPath, readOnly }) => [
    mountPath,
    network.volume(readOnly === true ? name : `${name}-${pod}`),
  ]);
  const container = await network.create({
    mounts: Object.fromEntries(mounts),
    variables: { ...IMAGE.variables, ...FEW_SHARDS, ...variables },
  });
  return {
    host: `${pod}.${spec.serviceName}.${NAMESPACE}.svc`,
    container,
    node: container.start(TEMPLATE.command),
  };
}

/**
 * Returns the HTTP status. Like the kubelet, the probe uses the pod's address and does not verify the
 * certificate.
 */
export async function probe({ container }: Pod, name: Probe): Promise<number> {
  await Bun.sleep(PROBE_PERIOD_MS);
  const { path, port, scheme } = TEMPLATE[name].httpGet;
  const { containerPort } = TEMPLATE.ports.find((each) => each.name === port)!;
  return Number(
    await container.run(
      `curl -sk -o /dev/null -w '%{http_code}' ${scheme}://${container.ip}:${containerPort}${path}`,
    ),
  );
}
