/**
 * Runs the timing page (protocol/runtime/http/timing-page.ts) on a simulated clock. Its requests reach real nodes, but
 * the clock stands still until they return, so the page measures the given latencies however busy the machine is.
 */
import type { BrowserContext } from 'playwright-core';

export interface SimulatedLink {
  rttMs: number;
  /** An extra delay of the first request, as for DNS and TLS. */
  setUpMs?: number;
  hangs?: boolean;
}

const SCRIPT = `{
  const real = { fetch: fetch.bind(window), setTimeout: setTimeout.bind(window), now: performance.now.bind(performance) };
  const listNodes = () => JSON.parse(document.getElementById('next')?.dataset.nodes ?? 'null');
  const timers = [];
  const contacted = new Set();
  let now = 0;
  let requests = 0;
  const advance = () => real.setTimeout(() => {
    const next = requests === 0 && timers.sort((a, b) => a.at - b.at).shift();
    if (!next) return;
    now = next.at;
    next.run();
    advance();
  });
  const after = (ms, run) => {
    timers.push({ at: now + ms, run });
    advance();
  };
  performance.now = () => (listNodes() ? now : real.now());
  window.setTimeout = (run, ms, ...more) => (listNodes() ? after(ms, run) : real.setTimeout(run, ms, ...more));
  window.fetch = async (url, options) => {
    const node = listNodes()?.find((one) => String(url).startsWith(new URL(one.url, location.href).href));
    if (!node) return real.fetch(url, options);
    requests += 1;
    const { rttMs, setUpMs = 0, hangs } = await getSimulatedLink(node.key);
    const response = real.fetch(url, options);
    await response.catch(() => {});
    requests -= 1;
    const delayMs = rttMs + (contacted.has(node.key) ? 0 : setUpMs);
    contacted.add(node.key);
    await new Promise((resolve) => (hangs ? advance() : after(delayMs, resolve)));
    return response;
  };
}`;

/** `getLink` returns the link to a node, given its `getLatencyCookieKey`. */
export async function simulateLatency(
  context: BrowserContext,
  getLink: (key: string) => SimulatedLink | undefined,
): Promise<void> {
  await context.exposeFunction('getSimulatedLink', getLink);
  await context.addInitScript(SCRIPT);
}
