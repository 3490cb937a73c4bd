/** The names that a node offers on its HTTP port, in the form of `released/names-c6df5bf.txt`. */

interface Operation {
  readonly parameters: readonly { readonly name: string; readonly in: string }[];
  readonly responses: Readonly<Record<string, unknown>>;
}

/**
 * Each route of the OpenAPI document, alone and with each of its parameters and statuses:
 * `GET:/v1/keys:query=limit`.
 */
export async function routeNames(port: number): Promise<string[]> {
  const response = await fetch(`http://127.0.0.1:${port}/openapi.json`);
  const { paths } = (await response.json()) as { paths: Record<string, Record<string, Operation>> };
  return Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, { parameters, responses }]) => {
      const route = `${method.toUpperCase()}:${path}`;
      return [
        route,
        ...parameters.map((parameter) => `${route}:${parameter.in}=${parameter.name}`),
        ...Object.keys(responses).map((status) => `${route}:status=${status}`),
      ];
    }),
  );
}

/**
 * Each metric with its type, and each series with the names of its labels: `flotilla_requests_total{kind}`.
 */
export async function metricNames(port: number): Promise<string[]> {
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  const types = text.matchAll(/^# TYPE (\w+) (\w+)$/gm).map(([, name, type]) => `${name}:${type}`);
  const series = text.matchAll(/^(\w+)\{(.*)\} /gm).map(([, name, labels]) => {
    const names = labels!.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g).map(([, label]) => label);
    return `${name}{${[...names].sort()}}`;
  });
  return [...new Set([...types, ...series])];
}
