/**
 * The few pages of HTML that a node writes itself, as pure functions. The interface is Galaxy's own; these only start it,
 * or say why it is not there yet.
 */

import { escapeHtml } from '../../protocol/runtime/text/text.js';
import { CLIENT_ASSET } from '../remote/assets/client-asset.js';

export interface ClientPage {
  /** Shown in the tab until the client sets its own. */
  title: string;
  /** The `options` of the client's `config.set`. */
  options: object;
  /** Paths of further scripts, loaded before Galaxy's. */
  scripts?: readonly string[];
  hasInteractiveTools?: boolean | undefined;
  /** For follow.js, which is loaded in a network only. */
  network?: { url: string; account: string | null } | undefined;
}

export const SANITIZE_SCRIPT = '/static/galaxy-node/sanitize.js';
export const CHARTS_SCRIPT = '/static/galaxy-node/charts.js';
export const FOLLOW_SCRIPT = '/static/galaxy-node/follow.js';
export const UPLOADS_SCRIPT = '/static/galaxy-node/uploads.js';
export const SIGNED_IN_SCRIPT = '/static/galaxy-node/signed-in.js';
export const LANDING_SCRIPT = '/static/galaxy-node/landing.js';

/** The client has no switch for these pages of the administration: they manage what this node does not have. */
const ABSENT_ADMIN_PAGES = ['data_manager', 'forms', 'reset_metadata', 'sanitize_allow'];
/** Nor for these, which would lead to something empty or to nothing. */
const ABSENT_PARTS = [
  // The job of an export of a history: it is made while it is fetched.
  'i:has(>.show-job-link)',
];
/** Their place in the activity bar, while they are switched off. */
const NO_INTERACTIVE_TOOLS = 'li:has(>#activity-interactivetools){display:none}';
const hidden = [
  ...ABSENT_PARTS,
  ...ABSENT_ADMIN_PAGES.flatMap((page) => [
    `.toolTitle:has(a[href$="/admin/${page}"])`,
    `li:has(a[href$="/admin/${page}"])`,
  ]),
]
  .map((part) => `${part}{display:none}`)
  .join('');

/** The only inline scripts of the client's page. Its policy allows them by their hashes. */
export function inlineScripts({ options, network }: ClientPage): { config: string; network?: string } {
  const config = `config.set(${embedJson({ options, bootstrapped: {}, form_input_auto_focus: false })});`;
  return network === undefined ? { config } : { config, network: `window.galaxyNetwork=${embedJson(network)};` };
}

/** The one page of every client route. The client reads its root from the `index` link. */
export function clientPage(page: ClientPage): string {
  const { title, scripts = [], hasInteractiveTools } = page;
  const { config, network } = inlineScripts(page);
  const asset = (name: string) => `/static/dist/${name}?v=${CLIENT_ASSET.version}`;
  const started = network === undefined ? '' : `<script>${network}</script>`;
  const own = [SANITIZE_SCRIPT, CHARTS_SCRIPT, UPLOADS_SCRIPT, SIGNED_IN_SCRIPT, LANDING_SCRIPT];
  const paths = [...(network === undefined ? [] : [FOLLOW_SCRIPT]), ...own, ...scripts];
  const extra = started + paths.map((path) => `<script src="${escapeHtml(path)}"></script>`).join('');
  return `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<title>${escapeHtml(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="index" href="/">
<link rel="icon" href="/static/favicon.svg" type="image/svg+xml">
<link rel="stylesheet" href="${asset('base.css')}">
<style>${hasInteractiveTools ? '' : NO_INTERACTIVE_TOOLS}${hidden}</style>
</head>
<body scroll="no" class="full-content">
<main><div id="app"></div></main>
<noscript><p>Galaxy needs JavaScript.</p></noscript>
${extra}<script src="${asset('libs.bundled.js')}"></script>
<script src="${asset('analysis.bundled.js')}"></script>
<script>${config}</script>
</body>
</html>
`;
}

/** The frame of a Vega chart. Its script is inline, because a sandboxed frame's requests lack the gateway's routing cookie. */
export function chartPage(script: string): string {
  return `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>Chart</title>
<style>body{margin:0;font:14px sans-serif}#chart{display:block;overflow-x:auto}</style></head>
<body><div id="chart"></div><script>${script}</script></body>
</html>
`;
}

/** Framed by the client in its middle; links leave the frame. */
export function welcomePage(node: { name: string }, paragraphs: readonly string[] = []): string {
  const [lead = 'This is a Galaxy node.', ...more] = paragraphs;
  return plainPage(
    'Welcome',
    `<h1>${escapeHtml(node.name)}</h1>
<p class="lead">${escapeHtml(lead)}</p>
${more.map((text) => `<p>${escapeHtml(text)}</p>`).join('')}
<ul>
<li>Upload data with <b>Upload</b> on the left, then choose a tool.</li>
<li><a href="/tours" target="_top">Take a tour: the parts of the page, or a first analysis</a></li>
<li><a href="/node" target="_top">This node, its copies and its peers</a></li>
<li><a href="https://training.galaxyproject.org/" target="_blank" rel="noopener">Learn Galaxy: tutorials</a></li>
</ul>
<p class="quiet">The interface is the Galaxy web client ${CLIENT_ASSET.version} by the Galaxy community, unmodified.
This node is independent of, and not endorsed by, the Galaxy Project.</p>`,
  );
}

export interface Waiting {
  /** What is going on, in one sentence. */
  what: string;
  /** Why the last try failed and what to do. */
  problem?: string | undefined;
}

/** While the web client is not here yet. Tries again by itself. */
export function waitingPage(node: { name: string }, { what, problem }: Waiting, refreshSeconds: number): string {
  return plainPage(
    'Galaxy is being set up',
    `<h1>${escapeHtml(node.name)}</h1>
<p class="lead">The node is running; its web interface is not installed yet.</p>
<p>${escapeHtml(what)}</p>
${problem === undefined ? '' : `<p><b>${escapeHtml(problem)}</b></p>`}
<p>The API works meanwhile: <a href="/api/version">/api/version</a>. This page tries again by itself.</p>`,
    `<meta http-equiv="refresh" content="${refreshSeconds}">`,
  );
}

function plainPage(title: string, body: string, head = ''): string {
  return `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>${escapeHtml(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="icon" href="/static/favicon.svg" type="image/svg+xml"><link rel="stylesheet" href="/static/pages.css">${head}</head>
<body>
${body}
</body>
</html>
`;
}

/** JSON inside a script element: nothing in it can end the element or, in old engines, a line of the script. */
export function embedJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[<>&\u2028\u2029]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
