import type { JSX } from "preact";
import { useCallback } from "preact/hooks";
import type { Api } from "../api.ts";
import { bytesOf, type JsonBytes, previewOfWords } from "../bytes.ts";
import { Card, Empty, Loaded, Table } from "../controls.tsx";
import { milliseconds, timeOfDay } from "../format.ts";
import { useRequest } from "../use-request.ts";

interface SlowCommand {
  readonly id: number;
  readonly startedSeconds: number;
  readonly microseconds: number;
  readonly args: readonly JsonBytes[];
  readonly client: string;
}

const POLL_MS = 3000;
const COLUMNS = [
  { name: "Time" },
  { name: "Duration", class: "number" },
  { name: "Command", class: "data grow" },
  { name: "Client", class: "optional" },
];

export function SlowCommands({ api, node }: { readonly api: Api; readonly node: string }): JSX.Element {
  const load = useCallback(
    () => api.json<{ commands: readonly SlowCommand[] }>("v1/slow-commands", { query: { node } }),
    [api, node],
  );
  return (
    <Card title="Slow commands" class="slow-commands">
      <Loaded request={useRequest(load, POLL_MS)}>
        {({ commands }) =>
          commands.length === 0 ? (
            <Empty>
              No Redis command has taken longer than <code>slowlog-log-slower-than</code>.
            </Empty>
          ) : (
            <Table
              class="dense"
              columns={COLUMNS}
              rows={commands.map(({ id, startedSeconds, microseconds, args, client }) => ({
                key: id,
                cells: [
                  timeOfDay(1000 * startedSeconds),
                  milliseconds(microseconds / 1000),
                  previewOfWords(args.map(bytesOf)),
                  client,
                ],
              }))}
            />
          )
        }
      </Loaded>
    </Card>
  );
}
