/** The commands and variables of the scheduled backups in `deploy/`. */
import { basename } from "node:path";
import type { Variables } from "./containers.ts";
import { deployFile, IMAGE } from "./image.ts";

export interface BackupJob {
  readonly script: string;
  readonly variables: Variables;
}

interface JobContainer {
  args: string[];
  env: { name: string; value: string }[];
}

/** `target` stands for the variable from the secret. */
export function cronJob(target: string): BackupJob {
  const { spec } = Bun.YAML.parse(deployFile("kubernetes/backup.yaml")) as {
    spec: { jobTemplate: { spec: { template: { spec: { containers: [JobContainer] } } } } };
  };
  const [{ args, env }] = spec.jobTemplate.spec.template.spec.containers;
  return {
    script: [...IMAGE.entrypoint, ...args].join(" ").replace("$(BACKUP_TARGET)", target),
    variables: { ...IMAGE.variables, ...Object.fromEntries(env.map(({ name, value }) => [name, value])) },
  };
}

export function timerJob(): BackupJob {
  const unit = deployFile("systemd/flotilla-backup.service");
  const assignments = [...unit.matchAll(/^Environment=(\w+)=(.*)$/gm)];
  return {
    script: basename(/^ExecStart=(.*)$/m.exec(unit)![1]!),
    variables: Object.fromEntries(assignments.map(([, name, value]) => [name, value])),
  };
}
