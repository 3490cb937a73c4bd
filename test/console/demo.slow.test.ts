/** The page of `flotilla demo` in Chromium. */
import { describe, test } from "bun:test";
import { CHROMIUM, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { DemoProcess } from "../support/demo-process.ts";

describe.skipIf(CHROMIUM === null)("demo", () => {
  const visit = sharedBrowser();

  test("the buttons kill the leader, and the page shows the election and that no write was lost", async () => {
    await using demo = await DemoProcess.serve();
    await visit(demo.url, async (page) => {
      await press(page, "Start a load");
      await shows(region(page, "Demo"), /Read back [1-9]/);
      await press(page, "Kill the leader");
      await shows(region(page, "Events"), /n\d became the leader of shards 0–63 in term \d+/);
      await shows(region(page, "Events"), /Read back all [\d,]+ acknowledged writes: none lost/);
      await shows(region(page, "Demo"), "Lost 0");
      await page.getByRole("button", { name: /^Start n\d$/ }).click();
      await shows(region(page, "Health"), "stay so if any one node fails");

      await press(page, "Pause n2");
      await shows(region(page, "Health"), "n2 is down");
      await press(page, "Resume n2");
      await shows(region(page, "Health"), "stay so if any one node fails");
      await press(page, "Damage n2");
      await shows(region(page, "Events"), "n2 has repaired itself");
      await press(page, "Add a node");
      await shows(region(page, "Events"), "n4 joined the cluster");
      await page.goto(`${demo.url}/#node?id=n2`);
      await shows(region(page, "Damage"), "Scrubs: the last one ended");
      await page.getByRole("link", { name: "Keys" }).click();
      await page.getByRole("link", { name: "ship:albatross" }).click();
      await shows(region(page, "Key"), "name Albatross");
    });
  });
});
