/** Probes for orchestrators and load balancers, and metrics for Prometheus. */
import { contentHeaders } from "./problem.ts";
import type { Route } from "./route.ts";

const TEXT = "text/plain";

export const MONITORING_ROUTES: readonly Route[] = [
  {
    name: "getLiveness",
    method: "GET",
    path: "/livez",
    summary: "Check that the process responds",
    isProbe: true,
    parameters: [],
    responses: {
      200: { description: "The process responds, whatever the state of other nodes.", type: TEXT },
    },
    serve: () => textResponse(200, "ok"),
  },
];

function textResponse(status: number, line: string): Response {
  return new Response(`${line}\n`, { status, headers: contentHeaders(`${TEXT}; charset=utf-8`) });
}
