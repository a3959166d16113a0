/** Sends the previews that the node renders itself: text and tables, BAM as SAM, and TIFF as PNG. */
import { buffer } from 'node:stream/consumers';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import type { OpenedDatasetContent } from '../../data/datasets/dataset-reader.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { getPreviewKind, type PreviewKind } from '../../formats/datatypes/preview-kind.js';
import {
  isTextFile,
  PREVIEW_BYTES_MAX,
  readBamPreview,
  readTextPreview,
  type TextPreview,
} from '../../formats/datatypes/text-preview.js';
import { renderTiffPreview, TIFF_PREVIEW_BYTES_MAX, UnshownImageError } from '../../formats/images/tiff-preview.js';
import { getCallerFairShare } from '../http/request-share.js';
import { isBrowserNavigation } from '../http/web-client.js';
import { renderTablePreview, TABLE_STYLE } from './table-preview.js';

const IMAGE_RESPONSE_MS_MAX = 120_000;
const PLAIN_TEXT = 'text/plain; charset=utf-8';
const PAGE_STYLE = `body{margin:0}
p{background:#fff3cd;color:#25303d;font:14px/1.5 system-ui,sans-serif;margin:0;padding:.4em 1em}
pre{margin:1em 8px;overflow-wrap:break-word;white-space:pre-wrap}
img{display:block;max-width:100%}
${TABLE_STYLE}`;

/** Returns how a dataset is shown. The datatype `data` says nothing about the content, so the content decides. */
export async function findPreviewKind(
  datatypes: Pick<Datatypes, 'get'>,
  open: OpenedDatasetContent,
): Promise<PreviewKind | undefined> {
  const { extension } = open.facts;
  return extension === 'data' && (await isTextFile(open)) ? 'text' : getPreviewKind(datatypes, extension);
}

/** Sends the start of a dataset as text. The caller sets the sandbox headers. */
export async function sendTextPreview(
  request: FastifyRequest,
  reply: FastifyReply,
  open: OpenedDatasetContent,
  kind: 'text' | 'bam',
): Promise<unknown> {
  await getCallerFairShare(request).turn();
  const preview = await (kind === 'bam' ? readBamPreview(open) : readTextPreview(open));
  if (preview === undefined) return binaryNotice(open, reply);
  const { text, cut } = preview;
  if (cut === 'limit') reply.header('x-content-truncated', String(PREVIEW_BYTES_MAX));
  if (cut === 'damage' && text === '') return reply.type(PLAIN_TEXT).send(`${describeCut(open, preview)}\n`);
  const table =
    isBrowserNavigation(request) && cut !== 'damage' && renderTablePreview(text, cut === 'limit', open.facts);
  if (table) return sendPage(reply, open, table.isWhole ? '' : describeCut(open, { text, cut: 'limit' }), table.html);
  // The web client shows the header's limit above its frame. Anywhere else, the page says that it is incomplete.
  const isExplained = cut === 'limit' && request.headers['sec-fetch-dest'] === 'iframe';
  if (cut === undefined || !isBrowserNavigation(request)) return reply.type(PLAIN_TEXT).send(text);
  // A parser drops the first line feed in `<pre>`.
  return sendPage(reply, open, isExplained ? '' : describeCut(open, preview), `<pre>\n${escapeHtml(text)}</pre>`);
}

/** Sends a page that shows a TIFF image, or says why it cannot. The caller sets the sandbox headers. */
export async function sendTiffPreview(
  clock: Clock,
  request: FastifyRequest,
  reply: FastifyReply,
  open: OpenedDatasetContent,
): Promise<unknown> {
  try {
    if (open.size > TIFF_PREVIEW_BYTES_MAX)
      throw new UnshownImageError(`is larger than ${formatGalaxySize(TIFF_PREVIEW_BYTES_MAX)}, so it has no preview`);
    await getCallerFairShare(request).reserve('document');
    await getCallerFairShare(request).reserve('image');
    // All callers share the slot, so a client that stops reading must not keep it.
    reply.raw.once(
      'close',
      clock.after(IMAGE_RESPONSE_MS_MAX, () => reply.raw.destroy()),
    );
    const { png, hasMorePages, range } = await renderTiffPreview(await buffer(open.stream()));
    const [low, high] = range?.map((value) => Number(value.toPrecision(6))) ?? [];
    const notes = [
      ...(hasMorePages ? ['Only the first image in this file is shown.'] : []),
      ...(range ? [`The brightness is scaled to the values from ${low} to ${high}.`] : []),
    ];
    // A sandboxed page's requests have no session, so the image is part of the page.
    const image = `<img alt="${escapeHtml(open.facts.record.name)}" src="data:image/png;base64,${png.toString('base64')}">`;
    return sendPage(reply, open, notes.join(' '), image);
  } catch (error) {
    if (!(error instanceof UnshownImageError)) throw error;
    return sendPage(reply, open, `This image ${error.message}. Download it to view it.`, '');
  }
}

function sendPage(reply: FastifyReply, { facts }: OpenedDatasetContent, note: string, html: string): unknown {
  return reply.type('text/html; charset=utf-8').send(`<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>${escapeHtml(facts.record.name)}</title><style>${PAGE_STYLE}</style></head>
<body>${note && `<p role="note">${escapeHtml(note)}</p>`}${html}</body>
</html>
`);
}

function describeCut({ size, facts }: OpenedDatasetContent, { text, cut }: TextPreview): string {
  if (cut === 'limit')
    return `This dataset is large (${formatGalaxySize(size)}), so only its start is shown. Download it to see everything.`;
  const part = text === '' ? 'This dataset' : 'Only the start of this dataset is shown. The rest';
  return `${part} cannot be read as ${facts.extension}. The file may be incomplete or damaged, or have another datatype.`;
}

export function binaryNotice(open: OpenedDatasetContent, reply: FastifyReply): string {
  reply.type(PLAIN_TEXT);
  return (
    `This dataset contains ${formatGalaxySize(open.size)} of ${open.facts.extension} data, which cannot be shown as text.\n` +
    'Download it, or use a tool that reads it.\n'
  );
}
