/** Pure functions that render the node's own HTML pages, such as the one shown until the web client is installed. */

import { escapeHtml } from '../../protocol/runtime/text/text.js';
import { WEB_CLIENT_PACKAGE } from '../remote/assets/client-asset.js';
import { type HomeSectionFacts, renderHomeSection } from './home-section.js';
import {
  renderFirstSteps,
  renderParagraphs,
  renderSetupAdvice,
  WELCOME_STYLE_PATH,
  type WelcomeViewer,
} from './welcome-sections.js';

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
  return renderPlainPage(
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
  return renderPlainPage(
    'Galaxy is being set up',
    `<h1>${escapeHtml(node.name)}</h1>
<p class="lead">The node is running; its web interface is not installed yet.</p>
<p>${escapeHtml(what)}</p>
${problem === undefined ? '' : `<p><b>${escapeHtml(problem)}</b></p>`}
<p>The API is already available: <a href="/api/version">/api/version</a>. This page refreshes automatically.</p>`,
    `<meta http-equiv="refresh" content="${refreshSeconds}">`,
  );
}

export function renderPlainPage(title: string, body: string, head = ''): string {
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
