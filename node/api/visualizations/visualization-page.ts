/**
 * Renders the page that hosts a visualisation plugin, which visualization-entry.js frames in Galaxy's client.
 * The displayed data is untrusted, so the page's policy allows only scripts from this server. HTML inside a dataset
 * therefore cannot run, however the plugin renders it.
 */
import { posix } from 'node:path';
import type { FastifyReply } from 'fastify';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { buildContentSecurityPolicy, CSP_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { removeRemoteGenomeOption, usesHistoryGenome } from '../../data/visualizations/initial-config.js';
import { toGalaxyErrorResponse } from '../http/errors.js';
import { getVisualizationPluginStaticPath, type VisualizationPluginResponse } from '../serializers/plugin.js';

export interface VisualizationPageData {
  title: string;
  /** Id of the saved visualisation, or null if it is unsaved. */
  id: string | null;
  config: JsonObject;
}

const DIRECTIVES = {
  // `unsafe-eval` is needed because some visualisations compile validators for their settings.
  'script-src': "'self' 'unsafe-eval'",
  // Allow images from any origin, because plugins choose where to load their button icons from, as in Galaxy.
  'img-src': '* data: blob:',
  'font-src': '* data:',
  'worker-src': "'self' blob:",
  'form-action': "'none'",
};
const OPEN = buildContentSecurityPolicy({ ...DIRECTIVES, 'connect-src': '* data: blob:' });
const CLOSED = buildContentSecurityPolicy({ ...DIRECTIVES, 'connect-src': "'self' data: blob:" });
const STARTER_PATH = '/static/galaxy-node/visualization-page.js';
const SANITIZER = '<script src="/static/galaxy-node/sanitize.js"></script>';
const GENOME_BROWSER_FIXES = '<script src="/static/galaxy-node/genome-browser.js"></script>';

/** CSS selectors to hide, by plugin. The heatmap's "Cluster Data" button needs an R tool that is not bundled. */
const HIDDEN: Readonly<Record<string, string>> = { heatmap: '#app .h-screen > button.absolute' };

export function sendVisualization(
  reply: FastifyReply,
  plugin: VisualizationPluginResponse,
  shown: VisualizationPageData,
): FastifyReply {
  const isClosed = usesHistoryGenome(plugin.name, shown.config);
  const incoming = {
    root: '/',
    visualization_id: shown.id,
    visualization_name: plugin.name,
    visualization_plugin: isClosed ? { ...plugin, settings: removeRemoteGenomeOption(plugin.settings ?? []) } : plugin,
    visualization_title: shown.title,
    visualization_config: shown.config,
  };
  const { src, css } = plugin.entry_point.attr as { src?: string; css?: string };
  const hidden = HIDDEN[plugin.name];
  const style = [
    css === undefined ? '' : `<link rel="stylesheet" href="${fileOf(plugin.name, css)}">`,
    hidden === undefined ? '' : `<style>${hidden} { display: none }</style>`,
  ].join('');
  const script =
    src === undefined ? '' : `<script src="${STARTER_PATH}" data-module="${fileOf(plugin.name, src)}"></script>`;
  const data = escapeHtml(JSON.stringify(incoming));
  return send(
    reply,
    { title: shown.title, isClosed },
    SANITIZER + (isClosed ? GENOME_BROWSER_FIXES : '') + style,
    `<div id="app" data-incoming="${data}"></div>${script}`,
  );
}

/** Runs `work` and renders domain errors as an HTML page, because a JSON error is unreadable in a frame. */
export function withHtmlErrorPage(
  reply: FastifyReply,
  work: () => Promise<FastifyReply> | FastifyReply,
): Promise<FastifyReply> {
  return Promise.resolve()
    .then(work)
    .catch((error: unknown) => {
      if (!isDomainError(error) || error.kind === 'moved') throw error;
      const { status, body } = toGalaxyErrorResponse(error);
      return sendProblem(reply, status, body.err_msg);
    });
}

function sendProblem(reply: FastifyReply, status: number, message: string): FastifyReply {
  const style = '<link rel="stylesheet" href="/static/pages.css">';
  return send(
    reply.code(status),
    { title: 'Visualisation', isClosed: true },
    style,
    `<p class="lead">${escapeHtml(message)}</p>`,
  );
}

/**
 * Returns the URL of a plugin's file. The path is normalised, because some plugins refer to another plugin's script.
 */
function fileOf(name: string, path: string): string {
  return escapeHtml(posix.normalize(`/${getVisualizationPluginStaticPath(name)}/${path}`));
}

function send(
  reply: FastifyReply,
  { title, isClosed }: { title: string; isClosed: boolean },
  head: string,
  body: string,
): FastifyReply {
  return reply
    .header(CSP_HEADER, isClosed ? CLOSED : OPEN)
    .header('x-frame-options', 'SAMEORIGIN')
    .header('cache-control', 'no-store')
    .type('text/html; charset=utf-8')
    .send(`<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>${escapeHtml(title)}</title>${head}</head>
<body>${body}</body>
</html>
`);
}
