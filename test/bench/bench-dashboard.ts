/**
 * Measures one dashboard update in a large network: the time in the coordinator, then the time until Chromium has
 * painted it. Every node's load changes in every update, which is the worst case.
 */
import type { Page } from 'playwright-core';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { TestBrowser } from '../support/chromium.js';
import { SimulatedNetwork } from '../support/simulated-network.js';
import { type BenchResultRow, BenchResults, percentile } from './rows.js';

const UPDATES = 20;
const WARM_UP = 3;
/**
 * Pause between updates, so that a measurement does not include leftover work from the previous one. Real updates are a
 * second apart.
 */
const PAUSE_MS = 300;
/** Fraction of nodes that fail in each update, by case. The nodes that failed in the previous update recover. */
const CASES = { 'all loads change': 0, 'and a tenth fail': 0.1 };

/**
 * Sets `window.painted` to a promise of the time at which the new job count is painted. A message posted in an
 * animation frame arrives after that frame has been painted.
 */
function awaitPaint(page: Page, running: number): Promise<unknown> {
  return page.evaluate(`void (window.painted = new Promise((resolve) => {
    const figure = document.querySelector('[data-figure="Jobs running"] strong');
    new MutationObserver((_, observer) => {
      if (figure.textContent.replaceAll(',', '') !== '${running}') return;
      observer.disconnect();
      requestAnimationFrame(() => {
        const { port1, port2 } = new MessageChannel();
        port1.onmessage = () => resolve(Date.now());
        port2.postMessage(0);
      });
    }).observe(figure, { childList: true, characterData: true, subtree: true });
    setTimeout(() => resolve(NaN), 30000);
  }))`);
}

export async function benchDashboard(options: {
  runs: number;
  nodes: number;
  signal: AbortSignal;
}): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  const network = await SimulatedNetwork.start();
  let browser: TestBrowser | undefined;
  try {
    // Spread the nodes evenly, so that few share a map marker.
    const getLocation = (index: number) => ({
      lat: ((index * 61.8034) % 115) - 50,
      lon: (index * 360) / options.nodes - 180,
    });
    const peers = await network.add(
      Array.from({ length: options.nodes }, (_, index) => ({ name: `Node ${index}`, ...getLocation(index) })),
    );
    for (const [index, peer] of peers.entries())
      network.doors.page.ways.add('192.0.2.1', getLocation((index + 34) % options.nodes), peer);
    browser = await TestBrowser.open('bench');
    await browser.page.goto(network.doors.page.link().url);
    await browser.page.locator('.nodes tbody tr').first().waitFor();
    let round = 0;
    for (let run = 0; run < options.runs; run++) {
      for (const [name, share] of Object.entries(CASES)) {
        const times: { server: number; whole: number }[] = [];
        for (let update = 0; update < WARM_UP + UPDATES; update++) {
          await sleep(systemClock, PAUSE_MS, options.signal);
          const running = ++round;
          const isLost = (index: number) => share > 0 && index > 0 && (index + running) % (1 / share) === 0;
          await awaitPaint(browser.page, running * peers.filter((_, index) => !isLost(index)).length);
          for (const [index, peer] of peers.entries()) {
            network.digest(peer, {
              running,
              queued: index + running,
              atRiskBytes: running * 1e6,
              freeBytes: 4e12 - running * 1e9,
            });
            if (isLost(index)) network.lose(peer);
          }
          const [begunAt, begunMs] = [Date.now(), performance.now()];
          network.doors.page.feed.update();
          const server = performance.now() - begunMs;
          const whole = Number(await browser.page.evaluate('window.painted')) - begunAt;
          if (Number.isNaN(whole)) throw new Error('The page did not show an update within 30 s.');
          if (update >= WARM_UP) times.push({ server, whole });
        }
        const add = (metric: string, values: number[], at: number) =>
          figures.add({ case: `${options.nodes} nodes, ${name}`, metric, value: percentile(values, at), unit: 'ms' });
        add(
          'coordinator',
          times.map(({ server }) => server),
          0.5,
        );
        add(
          'browser',
          times.map(({ server, whole }) => whole - server),
          0.5,
        );
        add(
          'whole',
          times.map(({ whole }) => whole),
          0.5,
        );
        add(
          'whole, slowest',
          times.map(({ whole }) => whole),
          1,
        );
      }
    }
    return figures.medians();
  } finally {
    await browser?.close();
    await network.stop();
  }
}
