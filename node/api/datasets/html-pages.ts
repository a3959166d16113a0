/**
 * Shows an HTML dataset to a browser that opens it as a page. A report of an allowed tool runs its scripts in a sandbox,
 * and any other is framed, with a notice if something in it is blocked. A dataset with extra files is framed at a
 * secret address, where it can load them. See docs/design/decisions/107-html-reports.md.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { AccountView } from '../../../protocol/account/records.js';
import { buildContentSecurityPolicy, CSP_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { keepUncompressed } from '../../../protocol/runtime/http/response-compression.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import type { OpenedDatasetContent } from '../../data/datasets/dataset-reader.js';
import { findHtmlSource } from '../../data/provenance/html-source.js';
import { mayOutputRunScripts } from '../../toolbox/html-reports.js';
import type { ApiDeps } from '../http/context.js';
import { createReportAddress } from './report-address.js';

/** The policy of a report without extra files. No source names a host, not even this one, so it can send no request. */
const REPORT_POLICY = buildContentSecurityPolicy({
  sandbox: 'allow-scripts allow-downloads allow-modals',
  'default-src': 'data: blob:',
  'script-src': "'unsafe-inline' 'unsafe-eval' data: blob:",
  'style-src': "'unsafe-inline' data: blob:",
  'form-action': "'none'",
});
const HTML = 'text/html; charset=utf-8';
/** Number of bytes at the start of a report that are searched for its doctype and for Plotly. */
const START_BYTES = 64 * 1024;
/** Size above which only the start of a blocked page is shown. */
const BLOCKED_PAGE_BYTES_MAX = 20_000_000;
/** Inline, because a cached stylesheet or one from an older node would lack these rules. */
const BLOCKED_PAGE_STYLE = `body{display:flex;flex-direction:column;height:100vh;margin:0}
p{background:#fff3cd;color:#25303d;font:14px/1.5 system-ui,sans-serif;margin:0;padding:.4em 1em}
iframe{border:0;flex:1}`;
/** A byte order mark and doctype, read as Latin-1. Anything before them would change the browser's layout mode. */
const PROLOGUE = /^(?:\xef\xbb\xbf)?(?:[^>]{0,100}<!doctype[^>]{0,200}>)?/i;
/** The element with which the versions of fastp load Plotly 1. */
const REMOTE_PLOTLY =
  /<script src=(['"])https?:\/\/(?:cdn\.plot\.ly|opengene\.org)\/plotly-(?:1[.\d]+|latest)\.min\.js\1><\/script>/;
/** More characters than a match of `BLOCKED_MARKUP` examines. */
const MARKUP_CHARS_MAX = 512;
const EVENT_HANDLER = /\son[a-z]{3,20}\s{0,8}=/i;
/** Markup that the sandbox blocks. A match only adds the notice, so a miss cannot let anything run. */
const BLOCKED_MARKUP = [
  /<(?:script|i?frame|object|embed|link|audio|video|form)\b|@import|javascript:/i,
  EVENT_HANDLER,
  /\s(?:src|srcset|background)\s{0,8}=(?!\s{0,8}["']?data:image)/i,
  /(?:url\(|<(?:image|use)\b[^<>]{0,200}href=)(?!\s{0,8}(?:["']|&quot;)?(?:data:|#))/i,
];
/** Markup that is blocked even at a report's secret address: scripts, forms, and files with an absolute URL. */
const BLOCKED_MARKUP_WITH_FILES = [
  /<(?:script|form)\b|javascript:/i,
  EVENT_HANDLER,
  /(?:\s(?:src|srcset|background|data)=|<(?:link|image|use)\b[^<>]{0,200}href=|url\(|@import)\s{0,8}["']?(?:https?:|\/)/i,
];

export async function sendHtmlPage(
  deps: Pick<ApiDeps, 'toolbox' | 'options' | 'accounts' | 'histories'>,
  request: FastifyRequest,
  reply: FastifyReply,
  view: AccountView,
  open: OpenedDatasetContent,
): Promise<unknown> {
  const { id, content } = open.facts;
  const mayRunScripts = mayDatasetRunScripts(deps, view, id);
  const isCut = !mayRunScripts && open.size > BLOCKED_PAGE_BYTES_MAX;
  const needsAddress = !isCut && content?.files.some(({ role }) => role === 'extra');
  const address = needsAddress ? await createReportAddress(deps, request, id) : undefined;
  if (mayRunScripts && address === undefined) return sendScriptedPage(request, reply, open, REPORT_POLICY);
  const patterns = address ? BLOCKED_MARKUP_WITH_FILES : BLOCKED_MARKUP;
  const hasNotice = isCut || (!mayRunScripts && (await hasBlockedParts(open, patterns)));
  const notice = hasNotice ? renderNotice(open, address ? 'files from other addresses' : 'linked files', isCut) : '';
  const frame = address?.page ?? `/datasets/${id}/display/?framed=true${isCut ? '&preview=true' : ''}`;
  // `frame-src` also applies when the frame navigates itself, so a report cannot take its address elsewhere.
  const policy = buildContentSecurityPolicy({ 'script-src': "'none'", 'frame-src': address?.sources });
  reply.type(HTML).header('cache-control', 'no-store').header(CSP_HEADER, policy);
  if (address !== undefined) keepUncompressed(request);
  return reply.send(renderFramingPage(open, notice, frame));
}

export function mayDatasetRunScripts(
  { toolbox, options }: Pick<ApiDeps, 'toolbox' | 'options'>,
  view: AccountView,
  id: string,
): boolean {
  const source = findHtmlSource(view, id);
  return source !== undefined && mayOutputRunScripts(toolbox, options['tools.htmlScripts'], source);
}

/** Sends a page of a report that may run scripts, with the additions that it needs in a sandbox. */
export async function sendScriptedPage(
  request: FastifyRequest,
  reply: FastifyReply,
  open: OpenedDatasetContent,
  policy: string,
): Promise<unknown> {
  reply.type(HTML).header('cache-control', 'no-store').header(CSP_HEADER, policy);
  if (request.method === 'HEAD') return reply.send();
  const end = Math.min(START_BYTES, open.size);
  const start = await addScripts(await buffer(open.stream({ start: 0, end })));
  async function* page() {
    yield start;
    if (end < open.size) yield* open.stream({ start: end, end: open.size });
  }
  reply.header('content-length', String(start.length + open.size - end));
  return reply.send(Readable.from(page(), { objectMode: false }));
}

/** Adds what a report lacks in the sandbox. Latin-1 preserves every byte, also of a character that `start` splits. */
async function addScripts(start: Buffer): Promise<Buffer> {
  const inline = async (path: string) => `<script>${await readFile(join(packageRoot(), path), 'latin1')}</script>`;
  const support = await inline('node/web/static/report.js');
  const text = start.toString('latin1');
  const plotly = REMOTE_PLOTLY.test(text) ? await inline('dist/plotly/plotly-basic.min.js') : '';
  const completed = text.replace(REMOTE_PLOTLY, () => plotly).replace(PROLOGUE, (prologue) => prologue + support);
  return Buffer.from(completed, 'latin1');
}

/** Whether a page lacks something when it is shown without scripts. FastQC's report does not. */
async function hasBlockedParts(open: OpenedDatasetContent, patterns: readonly RegExp[]): Promise<boolean> {
  let text = '';
  for await (const chunk of open.stream()) {
    text = text.slice(-MARKUP_CHARS_MAX) + Buffer.from(chunk).toString('latin1');
    // The patterns have negative lookaheads, so a match near the chunk's end is checked again with the next chunk.
    if (hasBlockedMarkup(patterns, text, text.length - MARKUP_CHARS_MAX)) return true;
  }
  return hasBlockedMarkup(patterns, text, text.length);
}

/** Whether blocked markup begins before the position `end`. */
function hasBlockedMarkup(patterns: readonly RegExp[], text: string, end: number): boolean {
  return patterns.some((pattern) => (pattern.exec(text)?.index ?? end) < end);
}

function renderNotice({ facts }: OpenedDatasetContent, blockedFiles: string, isCut: boolean): string {
  const download = `/api/datasets/${facts.id}/display?to_ext=${encodeURIComponent(facts.extension)}`;
  return `<p role="note">Scripts and ${blockedFiles} are blocked in this page, so charts or images may be missing.
${isCut ? 'Only the start of this large file is shown. ' : ''}If you trust its source,
<a href="${escapeHtml(download)}" download>download it</a> and open it on your computer.</p>`;
}

/** The dataset has its own frame, so that its styles cannot cover the notice and the address bar shows no secret. */
function renderFramingPage({ facts }: OpenedDatasetContent, notice: string, frame: string): string {
  const name = escapeHtml(facts.record.name);
  return `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>${name}</title><style>${BLOCKED_PAGE_STYLE}</style></head>
<body>
${notice}
<iframe title="${name}" src="${escapeHtml(frame)}"></iframe>
</body>
</html>
`;
}
