/** The commands that the demo adds to the prompt. They do the same as the buttons of its page. */
import { UsageError } from "../cli/command.ts";
import type { CommandSyntax, ExtraCommand, PromptExtension } from "../cli/prompt-commands.ts";
import { type Reply, textReply } from "../cli/reply.ts";
import { plainTable } from "../cli/table.ts";
import { FlotillaError } from "../client/client.ts";
import { escapeControls } from "../lib/printable-text.ts";
import type { Controller } from "./controller.ts";
import type { DemoEvent, DemoState } from "./demo-state.ts";
import { grouped } from "./load.ts";
import { NODE_ACTIONS, type NodeAction, Refusal } from "./supervised-node.ts";

/** A command waits this long for the effects of its action. */
const SETTLE_MS_MAX = 10_000;
const EVENTS_SHOWN = 5;
const PLAIN = { arguments: [], options: [], takesKeys: false } as const;

const SUMMARIES: Readonly<Record<NodeAction, string>> = {
  kill: "kill a node with SIGKILL, as in a crash",
  stop: "stop a node gracefully",
  pause: "freeze a node with SIGSTOP",
  resume: "let a paused node continue",
  start: "start a stopped node with the data that it had",
  damage: "damage a node's disk, and watch the node repair itself",
};

const NODE = { syntax: "<node>", summary: "the node's id, or leader" };
const NODES = { ...PLAIN, name: "nodes", summary: "list the nodes with their process ids and states" };
const ADD = { ...PLAIN, name: "add", summary: "add a node to the cluster" };
const LOAD = {
  ...PLAIN,
  name: "load",
  arguments: [{ syntax: "[start|stop]", summary: "default: show the counts", choices: ["start", "stop"] }],
  summary:
    "start or stop a test load, which writes keys and reads each one back; without an argument, show its counts",
};

/** The syntax of `demoCommands`, for the reference. */
export const DEMO_COMMANDS: readonly CommandSyntax[] = [NODES, ...NODE_ACTIONS.map(syntaxOf), ADD, LOAD];

export function demoCommands(controller: Controller): PromptExtension {
  const commands: ExtraCommand[] = [
    { ...NODES, run: async () => nodesReply(controller.state) },
    ...NODE_ACTIONS.map((action) => nodeCommand(action, controller)),
    { ...ADD, run: () => perform(controller, () => controller.addNode()) },
    {
      ...LOAD,
      run: async ([action]) => {
        if (action === undefined) return loadReply(controller.state);
        if (action === "start") return await perform(controller, () => controller.startLoad());
        if (action === "stop") return await perform(controller, () => controller.stopLoad());
        throw new UsageError("load takes start, stop or no argument.");
      },
    },
  ];
  return { heading: "Demo", commands };
}

function syntaxOf(action: NodeAction): CommandSyntax {
  return { ...PLAIN, name: action, arguments: [NODE], summary: SUMMARIES[action] };
}

function nodeCommand(action: NodeAction, controller: Controller): ExtraCommand {
  const node = {
    ...NODE,
    get choices(): readonly string[] {
      const ids = controller.nodes.map(({ id }) => id);
      return action === "start" || action === "resume" ? ids : [...ids, "leader"];
    },
  };
  return {
    ...syntaxOf(action),
    arguments: [node],
    run: ([name]) => perform(controller, () => controller.act(action, name!)),
  };
}

/** Replies with the events that follow from the action. */
async function perform(controller: Controller, action: () => Promise<void> | void): Promise<Reply> {
  const lastId = controller.state.events.at(-1)?.id ?? 0;
  try {
    await action();
  } catch (error) {
    throw error instanceof Refusal ? new FlotillaError("BAD_REQUEST", error.message, "notDone") : error;
  }
  await controller.settle(SETTLE_MS_MAX);
  const events = controller.state.events.filter(({ id }) => id > lastId);
  return textReply(true, linesOf(events).join("\n"), { events });
}

function nodesReply({ nodes }: DemoState): Reply {
  return {
    ok: true,
    json: () => ({ nodes }),
    text: (look) => {
      const table = plainTable(["node", "address", "process", "state"], look, { right: [2] });
      for (const { id, address, pid, state } of nodes) table.push([id, address, String(pid ?? "-"), state]);
      return table.toString();
    },
  };
}

function loadReply({ load, events }: DemoState): Reply {
  const recent = events.slice(-EVENTS_SHOWN);
  const lines = [
    load.isRunning
      ? `running, ${grouped(load.perSecond)} writes a second`
      : "not running; load start starts it",
    `${grouped(load.acknowledged)} acknowledged, ${grouped(load.readBack)} read back, ${grouped(load.lost)} lost, ` +
      `${grouped(load.unknown)} with an unknown outcome`,
    ...(recent.length === 0 ? [] : ["", "Recent events:", ...linesOf(recent).map((line) => `  ${line}`)]),
  ];
  return textReply(true, lines.join("\n"), { load, events: recent });
}

function linesOf(events: readonly DemoEvent[]): string[] {
  return events.map(({ text }) => escapeControls(text));
}
