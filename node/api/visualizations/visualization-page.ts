/**
 * The page around a visualisation: its script, its style, and what it is to show. Galaxy's client frames it.
 *
 * The script is Galaxy's; what it shows is foreign. So only scripts of this server run in the page: a table or a tree with
 * HTML in its names stays a table or a tree, whatever the visualisation makes of them.
 */
import { posix } from 'node:path';
import type { FastifyReply } from 'fastify';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { contentPolicy, POLICY_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { closedSettings, needsNobody } from '../../data/visualizations/start.js';
import { answerOf } from '../http/errors.js';
import { type PluginAnswer, pluginFiles } from '../serializers/plugin.js';

export interface Shown {
  title: string;
  /** The id of a saved one. */
  id: string | null;
  config: JsonObject;
}

const DIRECTIVES = {
  // Some visualisations compile the validators of their own settings.
  'script-src': "'self' 'unsafe-eval'",
  // Pictures of buttons: as in Galaxy, the visualisations say where these are.
  'img-src': '* data: blob:',
  'font-src': '* data:',
  'worker-src': "'self' blob:",
  'form-action': "'none'",
};
const OPEN = contentPolicy({ ...DIRECTIVES, 'connect-src': '* data: blob:' });
const CLOSED = contentPolicy({ ...DIRECTIVES, 'connect-src': "'self' data: blob:" });
const SANITIZER = '<script src="/static/galaxy-node/sanitize.js"></script>';

/** "Cluster Data" runs a tool that needs R and is not among the bundled ones: whoever clicked would only read that it failed. */
const HIDDEN: Readonly<Record<string, string>> = { heatmap: '#app .h-screen > button.absolute' };

export function sendVisualization(reply: FastifyReply, plugin: PluginAnswer, shown: Shown): FastifyReply {
  const isClosed = needsNobody(plugin.name, shown.config);
  const incoming = {
    root: '/',
    visualization_id: shown.id,
    visualization_name: plugin.name,
    visualization_plugin: isClosed ? { ...plugin, settings: closedSettings(plugin.settings ?? []) } : plugin,
    visualization_title: shown.title,
    visualization_config: shown.config,
  };
  const { src, css } = plugin.entry_point.attr as { src?: string; css?: string };
  const hidden = HIDDEN[plugin.name];
  const style = [
    css === undefined ? '' : `<link rel="stylesheet" href="${fileOf(plugin.name, css)}">`,
    hidden === undefined ? '' : `<style>${hidden} { display: none }</style>`,
  ].join('');
  const script = src === undefined ? '' : `<script type="module" src="${fileOf(plugin.name, src)}"></script>`;
  const data = escapeHtml(JSON.stringify(incoming));
  return send(
    reply,
    { title: shown.title, isClosed },
    SANITIZER + style,
    `<div id="app" data-incoming="${data}"></div>${script}`,
  );
}

/** What goes wrong is told in words: a frame shows nobody JSON. */
export function inFrame(reply: FastifyReply, work: () => Promise<FastifyReply> | FastifyReply): Promise<FastifyReply> {
  return Promise.resolve()
    .then(work)
    .catch((error: unknown) => {
      if (!isDomainError(error) || error.kind === 'moved') throw error;
      const { status, body } = answerOf(error);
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

/** Some run the script of another package, and name it by a path from their own folder. */
function fileOf(name: string, path: string): string {
  return escapeHtml(posix.normalize(`/${pluginFiles(name)}/${path}`));
}

function send(
  reply: FastifyReply,
  { title, isClosed }: { title: string; isClosed: boolean },
  head: string,
  body: string,
): FastifyReply {
  return reply
    .header(POLICY_HEADER, isClosed ? CLOSED : OPEN)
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
