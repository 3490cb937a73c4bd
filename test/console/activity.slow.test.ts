/** The charts and the Activity view in Chromium. */
import { describe, expect, test } from "bun:test";
import type { ClusterHistory } from "../../src/health/request-history.ts";
import { CHROMIUM, field, region, sharedBrowser, shows } from "../support/browser.ts";
import { eventually } from "../support/eventually.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

/** Collects the labels that the charts draw, by the title of the chart. */
const RECORD_LABELS = `{
  window.labels = {};
  const { fillText } = CanvasRenderingContext2D.prototype;
  CanvasRenderingContext2D.prototype.fillText = function (text, ...rest) {
    (labels[this.canvas.closest("section").ariaLabel] ??= []).push(String(text));
    fillText.call(this, text, ...rest);
  };
}`;

describe.skipIf(CHROMIUM === null)("activity", () => {
  const cluster = sharedCluster({ nodes: 2, shards: 1, http: true });
  const visit = sharedBrowser();
  const url = (path = ""): string => `http://127.0.0.1:${cluster().node("n1").httpPort}/${path}`;

  test("the busiest keys link to their values", async () => {
    const client = await cluster().connect();
    await client.createKeyspace("shop");
    const shop = await client.keyspace("shop");
    for (const value of ["one", "two", "three"]) await shop.put("<b>cart</b> & more", value);
    await client.command(["SET", Uint8Array.of(0xff), "binary"]);
    await visit(url("#activity"), async (page) => {
      await shows(region(page, "Busiest keys"), '<b>cart</b> & more keyspace shop put 3 "\\xff" SET 1');
      await shows(region(page, "Busiest commands"), "put Binary 3");
      for (const [key, value] of [
        ["<b>cart</b> & more", "three"],
        ['"\\xff"', "binary"],
      ] as const) {
        await page.getByRole("link", { name: key }).click();
        expect(await field(page, "Value").inputValue()).toBe(value);
        await page.goBack();
      }
    });
  });

  test("the charts show the requests from before the page was opened", async () => {
    const client = await cluster().connect();
    await eventually(
      "the history has a step with many reads",
      async () => {
        await Promise.all(Array.from({ length: 100 }, (_, n) => client.get(`key:${n}`)));
        const { steps } = (await (await fetch(url("v1/history"))).json()) as ClusterHistory;
        return steps.length > 1 && steps.at(-1)!.reads >= 100;
      },
      { intervalMs: 200 },
    );
    // Steps count back from the time of each request, so the page may get the same reads spread over several
    // of them.
    await visit(url(), (page) =>
      region(page, "Requests per second")
        .getByRole("img", { name: /^Highest value: [\d,]{2,}$/ })
        .waitFor(),
    );
  });

  test("the axis has whole steps, and the period limits what is shown", () =>
    visit(url(), async (page) => {
      const step = { reads: 0, writes: 0, errors: 0, readMs: null, writeMs: null, isPartial: false };
      const steps = [
        { ...step, ageMs: 3_500_000, reads: 9, isPartial: true },
        { ...step, ageMs: 0 },
      ];
      await page.route(/v1\/history/, (route) => route.fulfill({ json: { steps, missing: [] } }));
      await page.addInitScript(RECORD_LABELS);
      await page.reload();
      const chart = region(page, "Requests per second");
      await chart.getByRole("img", { name: "Highest value: 9" }).waitFor();
      await shows(page.locator("main"), "Dashed lines lack the figures of a node");
      const labels = await page.waitForFunction(`{
        const drawn = labels["Requests per second"].filter((text) => !text.includes(":"));
        drawn.at(-1) === "10" && drawn.slice(drawn.lastIndexOf("0"))
      }`);
      expect(await labels.jsonValue()).toEqual(["0", "2", "4", "6", "8", "10"]);
      await page.getByLabel("Period").selectOption("Last 10 minutes");
      await chart.getByRole("img", { name: "Highest value: 0" }).waitFor();
      expect(await page.locator("main").innerText()).not.toContain("Dashed");
    }));

  test("the figures say so when they lack a node", () =>
    visit(url(), async (page) => {
      await shows(region(page, "Requests per second"), "Reads 0");
      await cluster().node("n2").kill();
      await shows(region(page, "Requests per second"), "Reads ≥ 0");
      await page.getByRole("link", { name: "Activity" }).click();
      await shows(page.locator("main"), "The figures lack the clients of n2");
    }));
});
