/** The controls of `flotilla demo`. Only the demo's own server has these routes. */
import type { JSX } from "preact";
import { useCallback } from "preact/hooks";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import type { DemoState } from "../../demo/demo-state.ts";
import type { Api } from "../api.ts";
import { Badge, Card, Failure, Stat } from "../controls.tsx";
import { count } from "../format.ts";
import { useFailure } from "../use-failure.ts";
import { useRequest } from "../use-request.ts";

export interface Demo {
  readonly state: DemoState;
  readonly error: Error | undefined;
  readonly post: (path: string) => void;
}

type Process = DemoState["nodes"][number];

const POLL_MS = 400;
/** By the state of a process: the action's route, and its button. */
const ACTIONS: Readonly<Record<Process["state"], Readonly<Record<string, string>>>> = {
  running: { kill: "Kill", stop: "Stop", pause: "Pause", damage: "Damage" },
  paused: { resume: "Resume", kill: "Kill" },
  stopped: { start: "Start" },
  starting: { kill: "Kill" },
  stopping: { kill: "Kill" },
};

/** `undefined` outside a demo, and until its state has arrived. */
export function useDemo(api: Api, isDemo: boolean, onChange: () => void): Demo | undefined {
  const load = useCallback(async () => (isDemo ? api.json<DemoState>("demo") : undefined), [api, isDemo]);
  const { value: state, reload } = useRequest(load, isDemo ? POLL_MS : undefined);
  const { error, attempt } = useFailure(api);
  // Unlike edits, these actions may overlap: a quick second click must not be dropped.
  const post = async (path: string): Promise<void> => {
    await attempt(() => api.send(`demo/${path}`, { method: "POST" }));
    reload();
    onChange();
  };
  return state && { state, error, post };
}

export function DemoPanel(props: {
  readonly demo: Demo;
  readonly status: ClusterStatus | undefined;
}): JSX.Element {
  const { state, error, post } = props.demo;
  const { load, nodes } = state;
  const isRunning = (id: string | null): boolean =>
    nodes.some((node) => node.id === id && node.state === "running");
  const leader = props.status?.shards.map((group) => group.leader).find(isRunning);
  const buttons = (
    <>
      <button
        type="button"
        class={load.isRunning ? undefined : "primary"}
        onClick={() => post(load.isRunning ? "load/stop" : "load/start")}
      >
        {load.isRunning ? "Stop the load" : "Start a load"}
      </button>
      <button
        type="button"
        class={load.isRunning ? "primary" : undefined}
        aria-disabled={!leader}
        onClick={() => leader && post(`nodes/${leader}/kill`)}
      >
        Kill the leader
      </button>
      <button type="button" disabled={!state.canAdd} onClick={() => post("nodes")}>
        Add a node
      </button>
    </>
  );
  return (
    <Card title="Demo" class="demo" aside={buttons}>
      {load.acknowledged === 0 && (
        <p class="muted">
          Start a load, then kill the leader. The demo reads back every acknowledged write, and counts those
          that are missing.
        </p>
      )}
      <Failure error={error} />
      <div class="columns">
        <dl class="stats">
          <Stat label="Acknowledged" note={`${count(load.perSecond)} writes/s`}>
            {count(load.acknowledged)}
          </Stat>
          <Stat label="Read back">{count(load.readBack)}</Stat>
          <Stat
            label="Lost"
            tone={load.lost > 0 ? "critical" : "ok"}
            note={load.unknown > 0 ? `${count(load.unknown)} not acknowledged` : undefined}
          >
            {count(load.lost)}
          </Stat>
        </dl>
        <ul class="processes">
          {nodes.map(({ id, state: process }) => (
            <li key={id}>
              <b>{id}</b>
              <Badge tone={process === "running" ? "ok" : process === "stopped" ? "critical" : "warning"}>
                {process}
              </Badge>
              {Object.entries(ACTIONS[process]).map(([action, label], position) => (
                <button
                  // The first button stays, and so keeps the focus.
                  key={position === 0 ? "first" : action}
                  type="button"
                  class="small"
                  aria-label={`${label} ${id}`}
                  onClick={() => post(`nodes/${id}/${action}`)}
                >
                  {label}
                </button>
              ))}
            </li>
          ))}
        </ul>
      </div>
    </Card>
  );
}
