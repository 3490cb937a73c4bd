/** The files in `deploy/` agree with the rest of the repository. */
import { expect, test } from "bun:test";
import { devDependencies, version } from "../../package.json";
import { EXIT_CODES } from "../../src/node/exit-codes.ts";
import { DEFAULT_TIMING_OPTIONS, timingsOf } from "../../src/settings/timings.ts";
import { deployFile, instructions } from "../support/deploy/image.ts";

test("the image has the versions of package.json", () => {
  expect(instructions("FROM")[0]).toStartWith(`oven/bun:${devDependencies.bun} `);
  expect(deployFile("kubernetes/kustomization.yaml")).toContain(`newTag: ${version}\n`);
});

test("the build context has exactly the files that the Dockerfile copies", () => {
  const copied = instructions("COPY")
    .slice(0, -1)
    .flatMap((line) => line.split(" ").slice(0, -1));
  expect([...deployFile("Dockerfile.dockerignore").match(/(?<=^!).*/gm)!]).toEqual(copied);
});

test.each([
  ["Dockerfile", /FLOTILLA_NODE_REQUIRE_AUTH=true/],
  ["systemd/node.toml", /^require-auth = true$/m],
  ["kubernetes/statefulset.yaml", /name: FLOTILLA_NODE_REQUIRE_AUTH\n +value: "true"$/m],
])("%s requires a login", (path, setting) => {
  expect(deployFile(path)).toMatch(setting);
});

test("systemd does not restart a removed or refused node, or one with a failing disk", () => {
  expect(deployFile("systemd/flotilla.service")).toContain(
    `RestartPreventExitStatus=2 ${EXIT_CODES.removed} ${EXIT_CODES.refused} ${EXIT_CODES.disk}\n`,
  );
});

test.each([
  ["systemd/flotilla.service", /TimeoutStopSec=(\d+)/],
  ["compose.yaml", /stop_grace_period: (\d+)s/],
  ["kubernetes/statefulset.yaml", /terminationGracePeriodSeconds: (\d+)/],
])("%s leaves a node enough time to stop", (path, seconds) => {
  expect(Number(seconds.exec(deployFile(path))![1]) * 1000).toBeGreaterThan(
    timingsOf(DEFAULT_TIMING_OPTIONS).stopMsMax,
  );
});

test.each([
  ["systemd/flotilla-backup.service", /^TimeoutStartSec=(\d+)h$/m, 24],
  ["kubernetes/backup.yaml", /activeDeadlineSeconds: (\d+)/, 24 * 3600],
])("%s ends a backup that hangs before the next one is due", (path, limit, day) => {
  expect(Number(limit.exec(deployFile(path))?.[1])).toBeLessThan(day);
});
