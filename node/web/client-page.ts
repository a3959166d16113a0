/** Renders the single page that starts Galaxy's web client, whatever the client's route. */
import { escapeHtml } from '../../protocol/runtime/text/text.js';
import { WEB_CLIENT_PACKAGE } from '../remote/assets/client-asset.js';
import { buildClientStyle } from './client-style.js';
import { type PageFacts, selectPageScripts } from './page-scripts.js';
import type { ScriptBundle } from './script-bundle.js';

/**
 * The client's modules import each other by relative names. With the version in their path, browsers can keep them all,
 * and a page never gets a module of another version.
 */
export const CLIENT_FILES_PATH = `/static/dist/${WEB_CLIENT_PACKAGE.version}`;

export interface ClientPage extends PageFacts {
  /** The page title, shown until the client sets its own. */
  title: string;
  /** The token that the sign-in form needs. The client gets it from `/context`, but scripts read it in the page. */
  csrfToken: string;
  /** The file that has all of the node's scripts. */
  bundle: Omit<ScriptBundle, 'text'>;
}

/** Galaxy's client must not run without sanitize.js. A node of another version lacks the bundle that the page names. */
const BUNDLE_GUARD =
  "if(!window.galaxyClientRoot){document.body.textContent='A part of this page did not load. Please reload it.';stop()}";

/** Returns the page's inline scripts, which its Content Security Policy allows by hash. */
export function buildInlineScripts({ network }: Pick<PageFacts, 'network'>) {
  const settings = network && { network: `window.galaxyNetwork=${serializeJsonForScriptTag(network)};` };
  return { guard: BUNDLE_GUARD, ...settings };
}

/** The client reads its root URL from the `index` link. */
export function renderClientPage(page: ClientPage): string {
  const { title, bundle, csrfToken } = page;
  const { guard, network } = buildInlineScripts(page);
  return `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<title>${escapeHtml(title)}</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="index" href="/">
<link rel="icon" href="/static/favicon.svg" type="image/svg+xml">
<link rel="stylesheet" href="${CLIENT_FILES_PATH}/base.css">
<style>${buildClientStyle(page)}</style>
<script type="application/json">${serializeJsonForScriptTag({ session_csrf_token: csrfToken })}</script>
</head>
<body scroll="no" class="full-content">
<main><div id="app"></div></main>
<noscript><p>Galaxy needs JavaScript.</p></noscript>
${network === undefined ? '' : `<script>${network}</script>`}
<script src="${bundle.path}" integrity="${bundle.integrity}" data-parts="${selectPageScripts(page).join(' ')}"></script>
<script>${guard}</script>
<script type="module" src="${CLIENT_FILES_PATH}/libs.bundled.js"></script>
<script type="module" src="${CLIENT_FILES_PATH}/analysis.bundled.js"></script>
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
