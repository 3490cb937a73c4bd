/**
 * Generates `docs/reference/exit-codes.md` from the tables of exit codes. The compiler demands an explanation
 * for each code in a table.
 */
import { DOCTOR_EXIT_CODES } from "../../src/cli/commands/doctor.ts";
import { COMMAND_EXIT_CODES } from "../../src/cli/exit-codes.ts";
import { ENGINE_EXIT_CODES } from "../../src/node/command-line/engine-command.ts";
import { EXIT_CODES } from "../../src/node/exit-codes.ts";
import { blocks, table } from "./markdown.ts";

type Explanation = readonly [meaning: string, remedy: string];

const NOTHING = "Nothing.";
const REPLACE = "[replace the node](../operations.md#replace-a-node)";
const DAMAGED_FILES = "../damage.md#repair-damaged-files";

export function exitCodesPage(): string {
  return blocks(
    "# Exit codes",
    "This page explains the exit codes of [a node](#a-node), of [commands on a cluster](#commands-on-a-cluster), of [`flotilla doctor`](#flotilla-doctor), of [`flotilla engine`](#flotilla-engine) and of the [other programs](#other-programs).",
    nodeSection(),
    commandSection(),
    doctorSection(),
    engineSection(),
    otherSection(),
  );
}

function nodeSection(): string {
  const { usage, removed, refused, disk } = EXIT_CODES;
  return blocks(
    "## A node",
    "These are the exit codes of `flotilla node`. Before a node exits with an error, it writes the reason to its log.",
    codeTable(
      EXIT_CODES,
      {
        stopped: ["The node was asked to stop, and it stopped cleanly.", NOTHING],
        failed: [
          "The node could not start, or it could not stop in time.",
          "Fix the problem that the last lines of the log name. Common causes are a port that is in use and the wrong [data directory](../operations.md#data-directories).",
        ],
        usage: [
          "A flag, an environment variable or the settings file is invalid.",
          "Correct the [setting](settings.md) that the message names.",
        ],
        removed: [
          "The cluster has removed this node. The node can never start again.",
          "Delete the node's data directory. To use the machine again, join it to the cluster with a new id.",
        ],
        refused: [
          "The cluster refuses this node's data directory. The directory was emptied, belongs to another node with the same id, or is a copy of a running node's directory.",
          `Start the node with its own data directory. If that is lost, ${REPLACE}.`,
        ],
        bug: [
          "The node has hit a bug in Flotilla.",
          "Restart the node, and report the stack trace from its log.",
        ],
        disk: [
          "The node can no longer trust its disk. A sync failed, a file is damaged or missing, the data directory is an old copy, or the other nodes have lost writes that this node still has.",
          `Keep the data directory, and follow the advice at the end of the node's log. If a sync failed, restart the node when the disk works again. For damage, see [Repair damaged files](${DAMAGED_FILES}). If the directory is an old copy, ${REPLACE}.`,
        ],
      },
      [
        "128 + n",
        "The signal with the number n ended the node at once. For example, 137 means SIGKILL.",
        "Restart the node. After code 137, check whether the machine ran out of memory.",
      ],
    ),
    `A supervisor such as systemd should restart a node that has failed, except after the codes ${usage}, ${removed}, ${refused} and ${disk}. Docker and Kubernetes [restart it after every code](../deployment.md#restarts-after-a-failure).`,
  );
}

function commandSection(): string {
  return blocks(
    "## Commands on a cluster",
    "These are the exit codes of [commands](cli.md) such as `get`, `status` and `backup`, and of Redis commands that you run with `flotilla`.",
    codeTable(COMMAND_EXIT_CODES, {
      ok: ["The command succeeded.", NOTHING],
      failed: [
        "The request failed, or its result is negative. Negative results include a missing key, a nil reply, an unmet condition, a shard without a leader, and a copy that is [not complete](../moving-data.md#the-result-of-a-command).",
        "Read the output. If the request failed, `--json` prints its [error code](errors.md), and says whether the request may have taken effect.",
      ],
      usage: [
        "The command line is invalid.",
        "Correct the command line. `flotilla help <command>` shows the syntax.",
      ],
      interrupted: [
        "Ctrl-C or SIGTERM interrupted a backup, restore, import, export or comparison.",
        "Run the command again.",
      ],
    }),
    `Ctrl-C is the normal way to end \`backup --follow\`, and to end an \`import --follow\` or \`export --follow\` that has caught up. These commands then exit with code ${COMMAND_EXIT_CODES.ok}, unless they have omitted something.`,
  );
}

function doctorSection(): string {
  return blocks(
    "## flotilla doctor",
    "`flotilla doctor` uses the exit codes of Nagios plugins, so a monitoring system can run it directly.",
    codeTable(DOCTOR_EXIT_CODES, {
      ok: ["The cluster is healthy.", NOTHING],
      warning: [
        "The cluster has a problem that is not critical.",
        "Follow the remedy that the command prints below the problem.",
      ],
      critical: [
        "The cluster has a critical problem, or the command could not check the cluster.",
        "Act now, and follow the printed remedy. If the command could not connect, check its options and whether the nodes are running.",
      ],
    }),
  );
}

function engineSection(): string {
  return blocks(
    "## flotilla engine",
    codeTable(ENGINE_EXIT_CODES, {
      ok: ["The command found no damage, or it repaired all damage.", NOTHING],
      problems: [
        "The command found damage, and the damage is still there.",
        `Follow [Repair damaged files](${DAMAGED_FILES}).`,
      ],
      failed: [
        "The command could not run. Its arguments are wrong, the store is in use, the node is a member of a larger cluster, the store has a newer format, or the disk reported an error.",
        "Fix the problem that the message names. If the store is in use, stop the node first.",
      ],
    }),
  );
}

function otherSection(): string {
  const { ok, failed, usage } = COMMAND_EXIT_CODES;
  return blocks(
    "## Other programs",
    `These programs exit with code ${ok} on success, and with code ${usage} if their command line is invalid.`,
    table(
      ["program", `meaning of code ${failed}`],
      [
        [
          "`flotilla start`",
          "The cluster could not start, a node did not stop cleanly, or all nodes ended by themselves.",
        ],
        [
          "`flotilla demo`",
          "The cluster could not start, a command of a script failed, or a signal ended the prompt.",
        ],
        [
          "`flotilla repl`",
          "A command of a script on standard input failed, or the prompt could not open the keyspace in `--keyspace`.",
        ],
        ["`flotilla bench`", "The benchmark could not run, or none of its operations succeeded."],
        ["`flotilla certs`", "The certificate could not be created."],
      ],
    ),
  );
}

function codeTable<Name extends string>(
  codes: Readonly<Record<Name, number>>,
  explanations: Readonly<Record<NoInfer<Name>, Explanation>>,
  ...moreRows: readonly (readonly string[])[]
): string {
  const rows = (Object.keys(codes) as Name[]).map((name) => [String(codes[name]), ...explanations[name]]);
  return table(["code", "meaning", "what to do"], [...rows, ...moreRows]);
}
