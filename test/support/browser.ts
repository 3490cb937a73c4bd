import { afterAll, expect } from "bun:test";
import type { Browser, Locator, Page } from "playwright-core";
import { eventually } from "./eventually.ts";
import { HANGING_WAIT_MS } from "./hang-limit.ts";

/** Tests of the console are skipped without it. */
export const CHROMIUM = Bun.which("chromium") ?? Bun.which("chromium-browser") ?? Bun.which("google-chrome");

/** With these features, each new profile starts processes for an address bar and a spare page. */
const COSTLY_FEATURES = ["WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "SpareRendererForSitePerProcess"];
/**
 * These features use the network, or delay input after a navigation. Playwright disables them too, but
 * Chromium reads only the last list.
 */
const DISTURBING_FEATURES = [
  "AimEnabled",
  "HttpsFirstBalancedModeAutoEnable",
  "HttpsUpgrades",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PaintHolding",
  "PreconnectToSearch",
];
const FLAGS = ["--disable-gpu", `--disable-features=${[...COSTLY_FEATURES, ...DISTURBING_FEATURES].join()}`];

type Visit = (url: string, body: (page: Page) => Promise<void>, width?: number) => Promise<void>;

/**
 * Starts one browser for the calling file, and returns a function that opens a page in a new profile. The
 * visit fails after an uncaught exception, a violation of the content security policy, or a request to
 * another host.
 */
export function sharedBrowser(): Visit {
  let browser: Browser | undefined;
  afterAll(() => browser?.close());
  return async (url, body, width = 1280) => {
    // Playwright takes a second to load, and `prerequisites.ts` imports this file without needing it.
    const { chromium } = await import("playwright-core");
    browser ??= await chromium.launch({ executablePath: CHROMIUM!, args: FLAGS });
    const page = await browser.newPage({ viewport: { width, height: 900 } });
    const faults: string[] = [];
    page.setDefaultTimeout(HANGING_WAIT_MS);
    page.on("pageerror", (error) => faults.push(String(error)));
    page.on("console", (message) => {
      if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
        faults.push(message.text());
    });
    page.on("request", (request) => {
      if (!/^(data:|http:\/\/127\.0\.0\.1:)/.test(request.url()))
        faults.push(`a request to ${request.url()}`);
    });
    try {
      await page.goto(url);
      await body(page);
      expect(faults).toEqual([]);
    } catch (error) {
      console.error(`the page shows:\n${await page.locator("body").innerText()}\n${faults.join("\n")}`);
      throw error;
    } finally {
      await page.close();
    }
  };
}

export const region = (page: Page, name: string): Locator => page.getByRole("region", { name, exact: true });

export const field = (page: Page, name: string): Locator => page.getByRole("textbox", { name, exact: true });

export const press = (scope: Page | Locator, name: string): Promise<void> =>
  scope.getByRole("button", { name, exact: true }).click();

/** Waits until the text of an element, with its white space collapsed, matches. */
export async function shows(element: Locator, expected: string | RegExp): Promise<void> {
  await eventually(
    `the page shows ${expected}`,
    async () => {
      const text = (await element.innerText({ timeout: 1000 })).replace(/\s+/g, " ");
      return typeof expected === "string" ? text.includes(expected) : expected.test(text);
    },
    { intervalMs: 100 },
  );
}

/** Checks the page of a node or a demo without a browser. */
export async function expectConsoleAt(port: number): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${port}/`);
  expect(response.headers.get("content-type")).toStartWith("text/html");
  expect(await response.text()).toContain("v1/overview");
}
