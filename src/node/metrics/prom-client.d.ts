/**
 * The registry alone. The package's entry file also loads its HTTP client, OpenTelemetry and collectors for
 * Node.js.
 */
declare module "prom-client/lib/registry.js" {
  export default class Registry {
    readonly contentType: string;
    registerMetric(metric: { readonly name: string; get(): unknown }): void;
    metrics(): Promise<string>;
  }
}
