/**
 * Routes that serve a dataset's content: /datasets/{id}/display and its API equivalents.
 * Datasets are untrusted content on this origin. They are sent with `nosniff` and a sandboxing Content-Security-Policy,
 * so HTML or SVG cannot run scripts or read user data; html-pages.ts and report-files.ts have the exceptions for
 * reports. Script and style types are sent as plain text.
 */

import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { getHistoryItemNumber } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { getMetadataFileSuffix, sanitizePathSegment } from '../../data/datasets/archive-paths.js';
import type { OpenedDatasetContent } from '../../data/datasets/dataset-reader.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import { findMetadataField } from '../../data/datasets/stored-index.js';
import { coalesceChunks } from '../../formats/archives/coalesce.js';
import { streamZipArchive } from '../../formats/archives/zip-writer.js';
import { readBamAsText } from '../../formats/datatypes/bam-text.js';
import { isCompositeDatatype, isDirectoryDatatype } from '../../formats/datatypes/composite.js';
import { getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { isBamDatatype } from '../../formats/datatypes/preview-kind.js';
import { decodeFileStartAsText } from '../../formats/datatypes/text-encoding.js';
import { isCompressedFile, PREVIEW_BYTES_MAX } from '../../formats/datatypes/text-preview.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors, toGalaxyErrorBody, toGalaxyErrorResponse } from '../http/errors.js';
import { type HttpByteRange, matchesIfNoneMatch, matchesIfRange, parseRange } from '../http/ranges.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { isBrowserNavigation } from '../http/web-client.js';
import { listExtraZipEntries } from './extra-files.js';
import { sendHtmlPage } from './html-pages.js';
import { binaryNotice, findPreviewKind, sendTextPreview, sendTiffPreview } from './previews.js';

const displayQuery = z.object({
  preview: booleanParam.optional(),
  to_ext: z.string().max(255).optional(),
  filename: z.string().max(4096).optional(),
  raw: booleanParam.optional(),
  /** Set by the page that frames blocked HTML. */
  framed: z.unknown().optional(),
  offset: z.coerce.number().int().min(-1).optional(),
  ck_size: z.coerce.number().int().positive().optional(),
});
const elementQuery = z.object({ hdca_id: entityId.optional(), element_identifier: z.string().max(1024).optional() });

interface DownloadLabel {
  hid: number;
  name: string;
}

const CHUNK_BYTES_MAX = 1_000_000;
/** Maximum length of one line in the table viewer. A longer line is split across chunks. */
const LINE_BYTES_MAX = 16_000_000;
const BAM_CHUNK_LINES = 300;
/** The offset that follows the last chunk of a BAM file. */
const END_OFFSET = -1;
const LINE_END = 0x0a;

const SANDBOX = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:; font-src data:";

/** MIME types that are displayed in the browser. Other types are sent as downloads. */
const INLINE =
  /^(text\/(plain|html|csv|tab-separated-values)|application\/(json|pdf|xml)|image\/(png|jpeg|gif|bmp|tiff|webp|svg\+xml)|text\/xml)/;
const TEXTUAL = /^(text\/|application\/(json|xml|xhtml\+xml)|image\/svg\+xml)/;
/**
 * Script and style MIME types. Datasets never get these, because our pages trust scripts and styles from this origin.
 */
const SCRIPT_OR_STYLE = /(java|ecma|j|live)script|^text\/css/i;

type Uses = 'histories' | 'datasets' | 'datatypes' | 'options' | 'toolbox' | 'clock' | 'accounts';

export const datasetDisplayRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const paths = [
    '/datasets/:id/display',
    '/api/datasets/:id/display',
    '/api/histories/:history/contents/:id/display',
    '/api/histories/:history/contents/datasets/:id/display',
  ];
  for (const url of paths) {
    app.route({
      method: ['GET', 'HEAD'],
      url,
      ...reads(),
      handler: (request, reply) => sendDatasetContent(deps, request, reply, entityIdParam(request.params)),
    });
  }
  // The second path is where Galaxy serves the relative links in a dataset's HTML page.
  for (const url of ['/api/datasets/:id/extra_files/raw/*', '/datasets/:id/display/*']) {
    app.route({
      method: ['GET', 'HEAD'],
      url,
      ...reads({ ids: { '*': null } }),
      handler: (request, reply) => {
        const { '*': file } = request.params as { '*': string };
        return sendDatasetContent(deps, request, reply, entityIdParam(request.params), file);
      },
    });
  }
  // Serves a dataset's index file. The client's download menu uses one path, and `meta_files` the other.
  for (const path of ['/api/datasets/:id', '/api/histories/:history/contents/:id']) {
    app.get(`${path}/metadata_file`, reads(), (request, reply) => metadataFile(deps, request, reply));
  }
  // Legacy route that the client uses to display images and to page through tables.
  app.get('/dataset/display', reads(), (request, reply) => {
    const { dataset_id: id } = parseRequestInput(z.object({ dataset_id: entityId }), request.query);
    return sendDatasetContent(deps, request, reply, id);
  });
};

/** Sends a dataset's content, preview, chunk or range, according to the request. `named` selects an extra file. */
export async function sendDatasetContent(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  reply: FastifyReply,
  id: string,
  named?: string,
): Promise<unknown> {
  const query = parseRequestInput(displayQuery, request.query);
  // A leading slash stands for the dataset's own folder.
  const file = named ?? query.filename?.replace(/^\/(?=.)/, '');
  const view = deps.datasets.held(await deps.histories.holderOf(request.caller, id), id);
  if ('history' in (request.params as object)) entityIdParam(request.params, 'history');
  const { staysAt, record } = deps.datasets.get(view, id);
  if (query.preview && staysAt !== undefined) return linkedFileNotice(record.name, staysAt, reply);
  const signal = createDisconnectSignal(reply);
  const open = await deps.datasets.open(view, id, { ...(file ? { file } : {}), signal }).catch((error: unknown) => {
    const { status, body, internal } = toGalaxyErrorResponse(error);
    // A preview shows expected errors as text. Internal errors are rethrown so that they are logged.
    if (!query.preview || internal || (isDomainError(error) && error.kind === 'moved')) throw error;
    if (status >= 500) reply.code(status);
    return body.err_msg;
  });
  if (typeof open === 'string') return notice(open, reply);
  const attached = query.to_ext !== undefined;
  setSandboxHeaders(reply);
  const { extension } = open.facts;
  if (query.offset !== undefined) {
    if (query.offset === END_OFFSET) return { ck_data: '', offset: END_OFFSET, data_line_offset: 0 };
    if (!file && isBamDatatype(getBaseExtension(deps.datatypes, extension)))
      return readBamChunk(open, query.offset, query.ck_size ?? BAM_CHUNK_LINES);
    return readChunk(open, query.offset, query.ck_size ?? CHUNK_BYTES_MAX);
  }
  const base = getBaseExtension(deps.datatypes, extension);
  const isZip = !file && !query.raw && wantsZip(base, query.to_ext);
  const extra = isZip ? listExtraZipEntries(deps, view, id, '', signal) : [];
  if (extra.length > 0) {
    const name = sanitizePathSegment(record.name);
    const path = `${name}_${extension}.${isCompositeDatatype(base) ? 'html' : extension}`;
    const hasPrimary = open.size > 0 || !isDirectoryDatatype(base);
    const zip = streamZipArchive(hasPrimary ? [{ path, size: open.size, open: () => open.stream() }, ...extra] : extra);
    reply.type('application/zip').header('content-disposition', formatContentDisposition(`${name}.zip`));
    return reply.send(
      request.method === 'HEAD' ? undefined : Readable.from(coalesceChunks(zip), { objectMode: false }),
    );
  }
  const type = contentType(open.mimetype, query.raw ?? false);
  if (type.startsWith('text/html') && !attached && query.framed === undefined && isBrowserNavigation(request))
    return sendHtmlPage(deps, request, reply, view, open);
  if (query.preview && !attached) {
    const kind = file ? undefined : await findPreviewKind(deps.datatypes, open);
    if (kind === 'tiff' && isBrowserNavigation(request)) return sendTiffPreview(deps.clock, request, reply, open);
    if (kind === 'bam' || (kind === 'text' && (await needsPlainText(request, open))))
      return sendTextPreview(request, reply, open, kind);
    if (!TEXTUAL.test(open.mimetype) && !INLINE.test(open.mimetype)) return binaryNotice(open, reply);
    if (kind !== 'image' && TEXTUAL.test(open.mimetype) && open.size > PREVIEW_BYTES_MAX) {
      reply.header('x-content-truncated', String(PREVIEW_BYTES_MAX));
      return send(request, reply, open, type, { start: 0, end: PREVIEW_BYTES_MAX }, 200);
    }
  }
  const inline = !attached && INLINE.test(open.mimetype);
  reply.header(
    'content-disposition',
    getDatasetContentDisposition(
      open,
      inline ? 'inline' : 'attachment',
      query.to_ext,
      await findElementLabel(deps, request),
    ),
  );
  return sendFileOrRange(request, reply, open, type);
}

/** Whether a text's preview is sent as plain text. Browsers would download CSV, and hide the tags of XML. */
async function needsPlainText(request: FastifyRequest, open: OpenedDatasetContent): Promise<boolean> {
  return isBrowserNavigation(request) || !TEXTUAL.test(open.mimetype) || (await isCompressedFile(open));
}

/** Returns the number and name for a download that names its collection. */
async function findElementLabel(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
): Promise<DownloadLabel | undefined> {
  const { hdca_id: id, element_identifier: identifier } = parseRequestInput(elementQuery, request.query);
  if (id === undefined || identifier === undefined) return undefined;
  const view = await deps.histories.items.holderIfReadable(request.caller, 'collection', id);
  const record = view?.get('collection', id);
  // A page can share an element without its collection, whose name then stays private.
  if (record === undefined) return undefined;
  return { hid: getHistoryItemNumber(record), name: `${record.name}__${identifier}` };
}

/** Whether a download must include the extra files. `to_ext=data` always selects the primary file alone. */
function wantsZip(extension: string, toExt: string | undefined): boolean {
  if (toExt === undefined || toExt === 'data' || extension === 'zip') return false;
  return toExt === 'zip' || isCompositeDatatype(extension) || extension === 'html';
}

/** Sends a whole file, or what the request's range and conditional headers select. */
export function sendFileOrRange(
  request: FastifyRequest,
  reply: FastifyReply,
  open: OpenedDatasetContent,
  type: string,
  policy = SANDBOX,
): unknown {
  setSandboxHeaders(reply, policy);
  reply.header('accept-ranges', 'bytes');
  const etag = `"${open.file.blob}"`;
  reply.header('etag', etag);
  const { headers } = request;
  if (matchesIfNoneMatch(headers['if-none-match'], etag)) return reply.code(304).send();
  const ifRange = headers['if-range'] as string | undefined;
  const range = matchesIfRange(ifRange, etag) ? parseRange(headers.range, open.size) : undefined;
  if (range === 'unsatisfiable') {
    reply.code(416).header('content-range', `bytes */${open.size}`).removeHeader('content-disposition');
    return reply
      .type('application/json')
      .send(
        toGalaxyErrorBody(416, `The requested range starts beyond the end of the file, which has ${open.size} bytes.`),
      );
  }
  if (range) reply.header('content-range', `bytes ${range.start}-${range.end - 1}/${open.size}`);
  return send(request, reply, open, type, range ?? { start: 0, end: open.size }, range ? 206 : 200);
}

async function metadataFile(deps: Pick<ApiDeps, Uses>, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
  const { metadata_file: field } = parseRequestInput(
    z.object({ metadata_file: z.string().min(1).max(255) }),
    request.query,
  );
  const id = entityIdParam(request.params);
  const view = deps.datasets.held(await deps.histories.holderOf(request.caller, id), id);
  if ('history' in (request.params as object)) entityIdParam(request.params, 'history');
  if (request.caller?.account === view.account && !(await deps.datasets.ensureIndex(view, id)))
    throw datasetErrors('still-indexing', { name: deps.datasets.get(view, id).record.name });
  await deps.datasets.assertIndexFit(view, id);
  const file = findMetadataField(deps.datasets.get(view, id).content, field)?.path ?? field;
  const open = await deps.datasets.open(view, id, { file, signal: createDisconnectSignal(reply) });
  setSandboxHeaders(reply);
  reply.header('content-disposition', getDatasetContentDisposition(open, 'attachment', undefined));
  return send(request, reply, open, open.mimetype, { start: 0, end: open.size }, 200);
}

/** Sets the headers that stop untrusted dataset content from running as a page of this origin. */
function setSandboxHeaders(reply: FastifyReply, policy = SANDBOX): void {
  reply.header('content-security-policy', policy);
  reply.header('x-content-type-options', 'nosniff');
  reply.header('cache-control', 'private, no-cache');
}

function send(
  request: FastifyRequest,
  reply: FastifyReply,
  open: OpenedDatasetContent,
  type: string,
  range: HttpByteRange,
  status: number,
): unknown {
  reply
    .code(status)
    .type(type)
    .header('content-length', String(range.end - range.start));
  if (request.method === 'HEAD') return reply.send();
  return reply.send(Readable.from(open.stream(range), { objectMode: false, highWaterMark: 256 * 1024 }));
}

/**
 * Reads a chunk for the client's table viewer. As in Galaxy, a line that does not fit is completed, and its line feed
 * is omitted.
 */
async function readChunk(open: OpenedDatasetContent, offset: number, sizeMax: number): Promise<object> {
  const start = Math.min(offset, open.size);
  const end = Math.min(start + Math.min(sizeMax, CHUNK_BYTES_MAX), open.size);
  let bytes = end > start ? await untilLineEnd(open, start, end, false) : Buffer.alloc(0);
  if (end < open.size && bytes.at(-1) !== LINE_END) {
    const rest = await untilLineEnd(open, end, Math.min(end + LINE_BYTES_MAX, open.size), true);
    bytes = Buffer.concat([bytes, rest]);
  }
  const dropsLineEnd = start + bytes.length > end && bytes.at(-1) === LINE_END;
  return {
    ck_data: decodeFileStartAsText(dropsLineEnd ? bytes.subarray(0, -1) : bytes),
    offset: start + bytes.length,
    data_line_offset: 0,
  };
}

/** Reads a chunk of a BAM file as SAM text. As in Galaxy, its size is counted in lines. */
async function readBamChunk(open: OpenedDatasetContent, offset: number, linesMax: number): Promise<object> {
  const chunk = await readBamAsText(open, offset, linesMax);
  if (chunk !== undefined)
    return { ck_data: chunk.lines.join('\n'), offset: chunk.next ?? END_OFFSET, data_line_offset: 0 };
  throw apiErrors('bad-parameter', {
    parameter: 'offset',
    reason: 'does not point to readable BAM data. Use 0, or the offset that the previous chunk returned',
  });
}

/** Reads the bytes from `start` to `end`. With `stops`, reading ends after the first newline. */
async function untilLineEnd(open: OpenedDatasetContent, start: number, end: number, stops: boolean): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const part of open.stream({ start, end })) {
    const found = stops ? part.indexOf(LINE_END) : -1;
    parts.push(found < 0 ? part : part.subarray(0, found + 1));
    if (found >= 0) break;
  }
  return Buffer.concat(parts);
}

function linkedFileNotice(name: string, staysAt: string, reply: FastifyReply): string {
  return notice(
    `"${name}" is linked to a file at ${staysAt} and was not copied to this node.\n` +
      'You can view it and run tools on it only at that node.',
    reply,
  );
}

/** Returns a plain-text message for the client's preview frame, where a JSON error would be unreadable. */
function notice(text: string, reply: FastifyReply): string {
  setSandboxHeaders(reply);
  reply.type('text/plain; charset=utf-8');
  return `${text}\n`;
}

function contentType(mimetype: string, raw: boolean): string {
  if (SCRIPT_OR_STYLE.test(mimetype) || (raw && TEXTUAL.test(mimetype))) return 'text/plain; charset=utf-8';
  return TEXTUAL.test(mimetype) && !mimetype.includes('charset') ? `${mimetype}; charset=utf-8` : mimetype;
}

/** Builds a Content-Disposition header with Galaxy's download name, such as `Galaxy3-[name].ext`. */
export function getDatasetContentDisposition(
  open: OpenedDatasetContent,
  kind: 'inline' | 'attachment',
  toExt: string | undefined,
  label: DownloadLabel = { hid: open.facts.hid, name: open.facts.record.name },
): string {
  const { facts, file } = open;
  const extension = toExt && /^[\w.+-]+$/.test(toExt) && toExt !== 'data' ? toExt : facts.extension;
  const name =
    file.role !== 'extra'
      ? `Galaxy${label.hid}-[${label.name}].${file.role === 'primary' ? extension : getMetadataFileSuffix(file.path)}`
      : (file.path.split('/').at(-1) ?? 'file');
  return formatContentDisposition(name, kind);
}

/** Builds a Content-Disposition header. The ASCII `filename` comes first, because BioBlend reads only that. */
export function formatContentDisposition(name: string, kind: 'inline' | 'attachment' = 'attachment'): string {
  const plain = name.replace(/[^\x20-\x7e]|["\\/%;:*?<>|']/g, '_').slice(0, 200);
  // Round-trip through UTF-8, because a lone surrogate would make `encodeURIComponent` throw.
  const whole = Buffer.from(name.replace(/[/\\]/g, '_').slice(0, 200)).toString('utf8');
  const encoded = encodeURIComponent(whole).replace(/['()*]/g, hexEscape);
  return `${kind}; filename="${plain}"; filename*=UTF-8''${encoded}`;
}

function hexEscape(character: string): string {
  return `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
}

/** Returns a signal that aborts when the response closes, such as when the client disconnects. */
export function createDisconnectSignal(reply: FastifyReply): AbortSignal {
  const controller = new AbortController();
  reply.raw.once('close', () => controller.abort(new Error('the caller closed the connection')));
  return controller.signal;
}
