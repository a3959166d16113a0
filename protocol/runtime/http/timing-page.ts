/**
 * The page on which a new user's browser measures its latency to a few nodes (docs/operate/nearest.md). It is served
 * instead of the requested page, and reloads that URL with the results in a query parameter. The server is stateless,
 * so different machines may handle the two requests.
 */
import { escapeHtml } from '../text/text.js';
import { buildContentSecurityPolicy, CSP_HEADER, getCspScriptHash } from './content-policy.js';

export const NODE_LATENCY_COOKIE = 'galaxy_network_rtt';
export const LATENCY_PROBE_NODES_MAX = 8;
/** Time limit for the measurements. It leaves 100 ms of the one-second target for loading and leaving the page. */
const BUDGET_MS = 900;
const PARAMETER = 'galaxy_rtt';
const KEY_LENGTH = 10;
const REMEMBER_SECONDS = 12 * 3600;
/** Delay before a browser that got no measurements is shown the timing page again. */
const RETRY_SECONDS = 60;

/** Round trips in milliseconds by `getLatencyCookieKey`. Infinity stands for a node that did not answer. */
export type BrowserToNodeLatencies = ReadonlyMap<string, number>;

export interface LatencyProbeTarget {
  peerId: string;
  /** The URL, or the path on this origin, to which the browser sends HEAD requests. */
  url: string;
}

/** Returns a node's key in the timings cookie: the end of its PeerId, which is unique enough and short. */
export const getLatencyCookieKey = (peerId: string): string => peerId.slice(-KEY_LENGTH);

/**
 * The browser script that measures latency. It uses the smallest sample, since DNS, TCP, TLS and load only add time.
 * Near nodes get more samples while far ones finish. With `no-cors` any response counts, and a unique URL per
 * sample bypasses caches.
 */
const SCRIPT = `
const SAMPLES_MIN = 3, SAMPLES_MAX = 10;
const link = document.getElementById('next');
const nodes = JSON.parse(link.dataset.nodes).map((node) => ({ ...node, samples: [], tries: 0 }));
const stop = new AbortController();
function finish() {
  if (stop.signal.aborted) return;
  stop.abort();
  const timings = nodes.map(({ key, samples }) => key + '.' + (samples.length ? Math.round(Math.min(...samples)) : 'x'));
  location.replace(link.href + timings.join('_') + location.hash);
}
setTimeout(finish, ${BUDGET_MS});
nodes.forEach(async (node) => {
  const options = { method: 'HEAD', mode: 'no-cors', cache: 'no-store', credentials: 'omit', signal: stop.signal };
  while (!stop.signal.aborted && node.tries < (node.samples.length ? SAMPLES_MAX : SAMPLES_MIN)) {
    const url = new URL(node.url, location.href);
    url.searchParams.set('sample', Math.random());
    const start = performance.now();
    const answered = await fetch(url, options).then(({ status }) => status < 429, () => false);
    if (answered) node.samples.push(performance.now() - start);
    node.tries += 1;
    if (nodes.every(({ tries }) => tries >= SAMPLES_MIN)) finish();
  }
});
`;
const SCRIPT_HASH = getCspScriptHash(SCRIPT);

interface PageLoad {
  method: string;
  url: string;
  headers: Record<string, string | string[] | undefined>;
}

/**
 * Whether a page load is the first visit of a person's browser. Crawlers and scripts would take the timing page for the
 * content.
 */
export function shouldMeasureLatency({ method, url, headers }: PageLoad): boolean {
  if (method !== 'GET' || !isOwnPath(url) || splitLatencyReportFromUrl(url).reported !== undefined) return false;
  // Skip browsers that have measured already or have a session. With a session, the page's reload would turn a link
  // from another site into an authenticated same-origin request.
  if (/(?:^|; ?)(?:galaxy_network_rtt|galaxysession)=/.test(String(headers.cookie))) return false;
  return isBrowserNavigation(headers);
}

/** Whether the headers are those of a person's browser that opens a page. */
export function isBrowserNavigation(headers: PageLoad['headers']): boolean {
  const agent = String(headers['user-agent']);
  if (!agent.startsWith('Mozilla/5.0 (') || /bot\b|crawl|spider|compatible;|https?:/i.test(agent)) return false;
  // Browsers send Sec-Fetch-Mode only to HTTPS and loopback addresses.
  const mode = headers['sec-fetch-mode'];
  return mode === undefined ? headers['upgrade-insecure-requests'] === '1' : mode === 'navigate';
}

/** Whether a URL is a same-origin path. Browsers treat `//host` and `/\host` as another site. */
function isOwnPath(url: string): boolean {
  return /^\/(?![/\\])/.test(url);
}

/**
 * Splits a URL into the original URL and the appended latency report. If `reported` is set, `url` is safe to redirect
 * to.
 */
export function splitLatencyReportFromUrl(requested: string): { url: string; reported: string | undefined } {
  const at = requested.lastIndexOf(`${PARAMETER}=`);
  const url = requested.slice(0, Math.max(0, at - 1));
  const reported = requested.slice(at + PARAMETER.length + 1);
  const isAppended = isOwnPath(url) && requested === reportUrl(url) + reported && !reported.includes('&');
  return isAppended ? { url, reported } : { url: requested, reported: undefined };
}

function reportUrl(url: string): string {
  return `${url}${url.includes('?') ? '&' : '?'}${PARAMETER}=`;
}

/**
 * Parses reported timings or the cookie, dropping invalid entries. The result is empty if no node responded, which
 * indicates a problem with the browser's own connection.
 */
export function parseBrowserToNodeLatencies(text: string | undefined): BrowserToNodeLatencies {
  const timings = new Map<string, number>();
  for (const entry of text?.split('_', LATENCY_PROBE_NODES_MAX) ?? []) {
    const [, key, ms] = /^([A-Za-z0-9]{1,10})\.(\d{1,3}|x)$/.exec(entry) ?? [];
    if (key !== undefined) timings.set(key, ms === 'x' ? Infinity : Number(ms));
  }
  return [...timings.values()].some(Number.isFinite) ? timings : new Map();
}

/** Returns a Set-Cookie value that stores the timings, so that the browser skips the timing page. */
export function formatLatencyCookie(timings: BrowserToNodeLatencies, isSecure: boolean): string {
  const value = [...timings].map(([key, ms]) => `${key}.${Number.isFinite(ms) ? ms : 'x'}`).join('_') || 'none';
  const seconds = timings.size > 0 ? REMEMBER_SECONDS : RETRY_SECONDS;
  return `${NODE_LATENCY_COOKIE}=${value}; Path=/; HttpOnly; SameSite=Lax; Max-Age=${seconds}${isSecure ? '; Secure' : ''}`;
}

/** Renders the latency measurement page, to be sent with status 200 when `shouldMeasureLatency` is true. */
export function renderLatencyProbePage(
  requested: string,
  targets: readonly LatencyProbeTarget[],
  options: { isSecure: boolean; creditsDbIp?: boolean },
): { headers: Record<string, string>; body: string } {
  const next = escapeHtml(reportUrl(requested));
  const nodes = escapeHtml(
    JSON.stringify(targets.map(({ peerId, url }) => ({ key: getLatencyCookieKey(peerId), url }))),
  );
  const credit = options.creditsDbIp
    ? '<p><small><a href="https://db-ip.com">IP Geolocation by DB-IP</a></small></p>'
    : '';
  return {
    headers: {
      'content-type': 'text/html; charset=utf-8',
      'cache-control': 'no-store',
      'referrer-policy': 'no-referrer',
      'set-cookie': formatLatencyCookie(new Map(), options.isSecure),
      [CSP_HEADER]: buildContentSecurityPolicy({
        'default-src': "'none'",
        'img-src': 'data:',
        'script-src': SCRIPT_HASH,
        'connect-src': [...new Set(targets.map(({ url }) => policySource(url)))].join(' '),
      }),
    },
    // The empty icon prevents a request for /favicon.ico, which would tie the browser to a node before it has measured
    // the nodes' latencies.
    body: `<!doctype html><html lang="en"><head><meta charset="utf-8"><title>Galaxy</title><link rel="icon" href="data:,">
<noscript><meta http-equiv="refresh" content="0;url=${next}"></noscript>
<meta name="viewport" content="width=device-width"><style>body{font:16px/1.5 system-ui,sans-serif;margin:15vh auto;max-width:36em;padding:0 1em;color:#25303d}</style></head>
<body><p>Finding the nearest Galaxy server… <a id="next" href="${next}" data-nodes="${nodes}">Continue</a></p>${credit}<script>${SCRIPT}</script></body></html>`,
  };
}

/**
 * Returns the Content-Security-Policy source for a URL. A policy cannot name an IPv6 address or a host with unusual
 * characters, so only the scheme is given for those.
 */
function policySource(url: string): string {
  if (url.startsWith('/')) return "'self'";
  const { hostname, origin, protocol } = new URL(url);
  return /^[a-z0-9.-]+$/.test(hostname) ? origin : protocol;
}
