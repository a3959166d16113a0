/**
 * Pure functions that render the node's own HTML pages, such as the one that boots Galaxy's web client and the one
 * shown until it is installed.
 */

import { escapeHtml } from '../../protocol/runtime/text/text.js';
import { SUSPECT_TAG } from '../data/provenance/suspect-tag.js';
import { WEB_CLIENT_PACKAGE } from '../remote/assets/client-asset.js';
import { type HomeSectionFacts, renderHomeSection } from './home-section.js';
import type { ScriptBundle } from './script-bundle.js';
import {
  renderFirstSteps,
  renderParagraphs,
  renderSetupAdvice,
  WELCOME_STYLE_PATH,
  type WelcomeViewer,
} from './welcome-sections.js';

export interface WebClientPageOptions {
  /** The page title, shown until the client sets its own. */
  title: string;
  /** The startup options passed to the Galaxy client's `config.set`. */
  options: object;
  /** Paths of further scripts, loaded before Galaxy's. */
  scripts?: readonly string[];
  /** The file that has all of `PAGE_SCRIPT_PATHS`. Without it, the page loads them one by one. */
  bundle?: Omit<ScriptBundle, 'text'>;
  hasInteractiveTools?: boolean | undefined;
  /** Whether the page is for a visitor without an account, who may only read. */
  isReadOnly?: boolean | undefined;
  /** Network settings for follow.js. Undefined on a standalone node, which does not load that script. */
  network?: { url: string; account: string | null; signInSites?: unknown; institution?: unknown } | undefined;
}

export const SANITIZE_SCRIPT_PATH = '/static/galaxy-node/sanitize.js';
export const CLIENT_HOOK_SCRIPT_PATH = '/static/galaxy-node/client-hook.js';
export const HTML_PAGES_SCRIPT_PATH = '/static/galaxy-node/html-pages.js';
export const PICK_VALUE_SCRIPT_PATH = '/static/galaxy-node/pick-value.js';
export const RUN_GRAPH_SCRIPT_PATH = '/static/galaxy-node/run-graph.js';
export const VISITOR_SCRIPT_PATH = '/static/galaxy-node/visitor.js';
export const CHARTS_SCRIPT_PATH = '/static/galaxy-node/charts.js';
export const BANNER_SCRIPT_PATH = '/static/galaxy-node/banner.js';
export const HOME_NODE_REDIRECT_SCRIPT_PATH = '/static/galaxy-node/follow.js';
export const UPLOAD_ERRORS_SCRIPT_PATH = '/static/galaxy-node/uploads.js';
export const SIGN_IN_RELOAD_SCRIPT_PATH = '/static/galaxy-node/signed-in.js';
export const API_KEYS_SCRIPT_PATH = '/static/galaxy-node/api-keys.js';
export const EXPIRY_SCRIPT_PATH = '/static/galaxy-node/expiry.js';
export const LIST_ROWS_SCRIPT_PATH = '/static/galaxy-node/lists.js';
export const SHARED_RUNS_SCRIPT_PATH = '/static/galaxy-node/shared-runs.js';
export const SHARING_SCRIPT_PATH = '/static/galaxy-node/sharing.js';
export const SIGN_IN_SITES_SCRIPT_PATH = '/static/galaxy-node/sign-in-sites.js';
export const SIGN_UP_ADDRESS_SCRIPT_PATH = '/static/galaxy-node/sign-up-address.js';
export const INSTITUTIONS_SCRIPT_PATH = '/static/galaxy-node/institutions.js';
export const ABSENT_PAGES_SCRIPT_PATH = '/static/galaxy-node/absent-pages.js';
export const TOOL_LANDING_SCRIPT_PATH = '/static/galaxy-node/landing.js';
export const MANUAL_LINKS_SCRIPT_PATH = '/static/galaxy-node/manual-links.js';
export const CHANGES_SCRIPT_PATH = '/static/galaxy-node/changes.js';

/** The node's scripts of the client's page, in the order in which they run. */
export const PAGE_SCRIPT_PATHS = [
  CLIENT_HOOK_SCRIPT_PATH,
  CHANGES_SCRIPT_PATH,
  BANNER_SCRIPT_PATH,
  HOME_NODE_REDIRECT_SCRIPT_PATH,
  SANITIZE_SCRIPT_PATH,
  HTML_PAGES_SCRIPT_PATH,
  PICK_VALUE_SCRIPT_PATH,
  RUN_GRAPH_SCRIPT_PATH,
  VISITOR_SCRIPT_PATH,
  CHARTS_SCRIPT_PATH,
  UPLOAD_ERRORS_SCRIPT_PATH,
  SIGN_IN_RELOAD_SCRIPT_PATH,
  TOOL_LANDING_SCRIPT_PATH,
  API_KEYS_SCRIPT_PATH,
  LIST_ROWS_SCRIPT_PATH,
  SHARED_RUNS_SCRIPT_PATH,
  SHARING_SCRIPT_PATH,
  ABSENT_PAGES_SCRIPT_PATH,
  MANUAL_LINKS_SCRIPT_PATH,
  SIGN_IN_SITES_SCRIPT_PATH,
  // The next script removes the fragment that this one reads, and looks up the address that it fills in.
  SIGN_UP_ADDRESS_SCRIPT_PATH,
  INSTITUTIONS_SCRIPT_PATH,
  EXPIRY_SCRIPT_PATH,
];

/** Galaxy's client must not run without sanitize.js. A node of another version lacks the bundle that the page names. */
const BUNDLE_GUARD =
  "if(!window.galaxyClientRoot){document.body.textContent='A part of this page did not load. Please reload it.';stop()}";

/**
 * Admin pages for features that the node lacks. They are hidden with CSS, because the client has no option for that.
 */
const ABSENT_ADMIN_PAGES = ['data_manager', 'forms', 'reset_metadata', 'sanitize_allow'];
/**
 * CSS selectors of web client elements, besides admin page links, that are hidden because they lead to empty or missing
 * pages.
 */
const ABSENT_PARTS = [
  // The job link of a history export. There is no job, because the archive is built during the download.
  'i:has(>.show-job-link)',
];
/** CSS that hides interactive tools from the activity bar while they are disabled. */
const NO_INTERACTIVE_TOOLS = 'li:has(>#activity-interactivetools){display:none}';
/** CSS that stops the history panel from following a row that new items push beyond those that lists.js renders. */
const NO_SCROLL_ANCHOR = '.listing-layout{overflow-anchor:none}';
/** The client derives a tag's colour from its text, and would show this warning in green. */
const SUSPECT_TAG_STYLE = `.tag[data-option="${SUSPECT_TAG}"]{--color-primary:#ff9d80!important;--color-darker:#a32000!important;--color-dimmed:#f58a6a!important}`;
/** CSS for pages in HTML, whose own styles the node removes. */
const HTML_PAGE_STYLE =
  '.html-page :is(td,th){border:1px solid #dee2e6;padding:.3rem}.html-page img{max-width:100%}' +
  '.html-page-editor :is([role=radiogroup],#permissions-button,#view-button~*,.unified-panel-body>.d-flex>:not(textarea)){display:none!important}';
/** CSS that hides the tools, the current history and the storage meter from a visitor, who has none of them. */
const READ_ONLY_STYLE =
  '#columns>:not(#center):has(.activity-bar),#center:has(#galaxy_main)~*,.quota-meter{display:none!important}';
const hidden = [
  ...ABSENT_PARTS,
  ...ABSENT_ADMIN_PAGES.flatMap((page) => [
    `.toolTitle:has(a[href$="/admin/${page}"])`,
    `li:has(a[href$="/admin/${page}"])`,
  ]),
]
  .map((part) => `${part}{display:none}`)
  .join('');

/** Returns the client page's inline scripts, which its Content Security Policy allows by hash. */
export function buildInlineScripts({ options, network }: WebClientPageOptions) {
  const config = `config.set(${serializeJsonForScriptTag({ options, bootstrapped: {}, form_input_auto_focus: false })});`;
  const settings = network && { network: `window.galaxyNetwork=${serializeJsonForScriptTag(network)};` };
  return { config, guard: BUNDLE_GUARD, ...settings };
}

function renderOwnScripts({ scripts = [], bundle, network, isReadOnly }: WebClientPageOptions): string {
  const conditions: Record<string, unknown> = {
    [BANNER_SCRIPT_PATH]: network,
    [HOME_NODE_REDIRECT_SCRIPT_PATH]: network,
    [VISITOR_SCRIPT_PATH]: isReadOnly,
    [SIGN_IN_SITES_SCRIPT_PATH]: network?.signInSites,
    [INSTITUTIONS_SCRIPT_PATH]: network?.institution,
    [EXPIRY_SCRIPT_PATH]: scripts.includes(EXPIRY_SCRIPT_PATH),
  };
  const own = PAGE_SCRIPT_PATHS.filter((path) => !(path in conditions) || conditions[path]);
  const render = (path: string) => `<script src="${escapeHtml(path)}"></script>`;
  const further = scripts.filter((path) => !own.includes(path)).map(render);
  if (bundle === undefined) return [...own.map(render), ...further].join('');
  return `<script src="${bundle.path}" integrity="${bundle.integrity}" data-parts="${own.join(' ')}"></script>${further.join('')}`;
}

/** Renders the single page that serves every client route. The client reads its root URL from the `index` link. */
export function renderClientPage(page: WebClientPageOptions): string {
  const { title, hasInteractiveTools, isReadOnly } = page;
  const { config, guard, network } = buildInlineScripts(page);
  const asset = (name: string) => `/static/dist/${name}?v=${WEB_CLIENT_PACKAGE.version}`;
  const started = network === undefined ? '' : `<script>${network}</script>`;
  const extra = `${started}${renderOwnScripts(page)}<script>${guard}</script>`;
  return `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<title>${escapeHtml(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="index" href="/">
<link rel="icon" href="/static/favicon.svg" type="image/svg+xml">
<link rel="stylesheet" href="${asset('base.css')}">
<style>${hasInteractiveTools ? '' : NO_INTERACTIVE_TOOLS}${hidden}${NO_SCROLL_ANCHOR}${SUSPECT_TAG_STYLE}${HTML_PAGE_STYLE}${isReadOnly ? READ_ONLY_STYLE : ''}</style>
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

/**
 * The frame of a Vega chart. Its script is inline, because a sandboxed frame's requests lack the gateway's routing
 * cookie.
 */
export function renderVegaChartFrame(script: string): string {
  return `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>Chart</title>
<style>body{margin:0;font:14px sans-serif}#chart{display:block;overflow-x:auto}</style></head>
<body><div id="chart"></div><script>${script}</script></body>
</html>
`;
}

export const DEFAULT_WELCOME_LEAD = 'This is a Galaxy node.';

/**
 * Renders the welcome page, which the client shows in an iframe in its centre panel. `sitePage` is the path of the
 * institution's own page, which is shown first. `paragraphs` say where the user's data is.
 */
export function renderWelcomePage(
  node: { name: string },
  paragraphs: readonly string[] = [],
  sitePage?: string,
  home?: HomeSectionFacts,
  viewer: WelcomeViewer = { isSignedIn: false, mayRegister: false, setupAdvice: [] },
): string {
  const frame =
    sitePage === undefined
      ? ''
      : `<style>body{max-width:none;padding-top:0}</style><iframe src="${escapeHtml(sitePage)}" title="Welcome" style="width:100%;height:75vh;border:0"></iframe>\n`;
  return plainPage(
    'Welcome',
    `<main>${frame}<h1>${escapeHtml(node.name)}</h1>
${renderFirstSteps(viewer)}
${renderSetupAdvice(viewer)}
<h2>Where your data is</h2>
${renderParagraphs(paragraphs.length > 0 ? paragraphs : [DEFAULT_WELCOME_LEAD])}
${home ? renderHomeSection(node.name, home) : ''}
<p><a href="/node" target="_top">Node status and copies of your data</a></p>
<p class="quiet">The interface is the Galaxy web client ${WEB_CLIENT_PACKAGE.version} by the Galaxy community, unmodified.
This node is independent of, and not endorsed by, the Galaxy Project.</p></main>`,
    `<link rel="stylesheet" href="${WELCOME_STYLE_PATH}">`,
  );
}

export interface WebClientInstallNotice {
  /** One sentence on the state of the web client's installation. */
  what: string;
  /** Why the last download attempt failed, with a suggested fix. */
  problem?: string | undefined;
}

/** Renders the self-refreshing page that is shown until the web client is installed. */
export function renderClientInstallPage(
  node: { name: string },
  { what, problem }: WebClientInstallNotice,
  refreshSeconds: number,
): string {
  return plainPage(
    'Galaxy is being set up',
    `<h1>${escapeHtml(node.name)}</h1>
<p class="lead">The node is running; its web interface is not installed yet.</p>
<p>${escapeHtml(what)}</p>
${problem === undefined ? '' : `<p><b>${escapeHtml(problem)}</b></p>`}
<p>The API is already available: <a href="/api/version">/api/version</a>. This page refreshes automatically.</p>`,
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

/**
 * Serialises JSON for a script element, escaping characters that could close the element or break a line in old
 * engines.
 */
export function serializeJsonForScriptTag(value: unknown): string {
  return JSON.stringify(value).replace(
    /[<>&\u2028\u2029]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
