/**
 * The route that serves a report and its extra files at their secret address. The reader's access is checked again on
 * every request. See docs/design/decisions/107-html-reports.md.
 */
import { extname } from 'node:path';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { formatReportFolder, REPORT_LINK_ROUTE } from '../../../protocol/wire/viewer-links.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { toGalaxyErrorResponse } from '../http/errors.js';
import { reads } from '../http/route-rules.js';
import { isBrowserNavigation } from '../http/web-client.js';
import { createDisconnectSignal, sendFileOrRange } from './display.js';
import { mayDatasetRunScripts, sendScriptedPage } from './html-pages.js';
import { buildReportFilePolicy, formatMainPageName, formatReportSources } from './report-address.js';

type Uses = 'histories' | 'datasets' | 'toolbox' | 'options';
type Params = { reader: string; dataset: string; '*': string };

const HTML = 'text/html; charset=utf-8';
const TEXT = 'text/plain; charset=utf-8';
const SCRIPT = 'text/javascript; charset=utf-8';
/** The suffixes of each type. A browser downloads any other file, although a page can still use it as a font or data. */
const SUFFIXES = {
  [HTML]: 'html htm',
  [TEXT]: 'txt log out tsv tabular bed gff gff3 gtf vcf fa fasta r',
  [SCRIPT]: 'js mjs',
  'text/css; charset=utf-8': 'css',
  'application/json': 'json',
  'application/pdf': 'pdf',
  'application/wasm': 'wasm',
  'application/xhtml+xml': 'xhtml',
  'application/xml': 'xml',
  'image/bmp': 'bmp',
  'image/gif': 'gif',
  'image/jpeg': 'jpg jpeg',
  'image/png': 'png',
  'image/svg+xml': 'svg',
  'image/webp': 'webp',
  'image/x-icon': 'ico',
  'video/mp4': 'mp4',
  'video/webm': 'webm',
};
const TYPES = new Map(
  Object.entries(SUFFIXES).flatMap(([type, suffixes]) => suffixes.split(' ').map((suffix) => [`.${suffix}`, type])),
);

/** An opaque origin needs CORS for its own fonts, modules and data. The route ignores cookies, so any origin may ask. */
const HEADERS = {
  'access-control-allow-origin': '*',
  'access-control-allow-headers': 'range, if-range, cache-control, pragma, content-type, x-requested-with',
  'access-control-expose-headers': 'content-range, accept-ranges, etag',
  'referrer-policy': 'no-referrer',
};

export const reportFileRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  app.route({
    method: ['GET', 'HEAD', 'OPTIONS'],
    url: REPORT_LINK_ROUTE,
    ...reads({ ids: { reader: null, dataset: null, token: null, '*': null } }),
    // A hook also covers rejections, whose status a report's script must be able to read.
    onSend: (_request, reply, _payload, done) => {
      reply.headers(HEADERS);
      done();
    },
    // A reader who follows a link gets the reason as text instead of JSON.
    errorHandler: (error, request, reply) => {
      const { status, body } = toGalaxyErrorResponse(error);
      const isRejection = isDomainError(error) && (status === 403 || status === 404);
      if (!isRejection || !request.caller || !isBrowserNavigation(request)) throw error;
      return reply.code(status).type(TEXT).send(`${body.err_msg}\n`);
    },
    handler: (request, reply) =>
      request.method === 'OPTIONS' ? reply.code(204).send() : sendReportFile(deps, request, reply),
  });
};

async function sendReportFile(deps: Pick<ApiDeps, Uses>, request: FastifyRequest, reply: FastifyReply) {
  const { reader, dataset, '*': file } = request.params as Params;
  const view = deps.datasets.held(await deps.histories.holderOf(request.caller, dataset), dataset);
  const isMain = file === formatMainPageName(dataset);
  const open = await deps.datasets.open(view, dataset, {
    ...(isMain ? {} : { file }),
    signal: createDisconnectSignal(reply),
  });
  const mayRunScripts = mayDatasetRunScripts(deps, view, dataset);
  const sources = formatReportSources(request, deps.options.publicUrl, formatReportFolder(reader, dataset));
  const policy = buildReportFilePolicy(sources, mayRunScripts);
  const type = TYPES.get(extname(file).toLowerCase()) ?? 'application/octet-stream';
  if (type === HTML && mayRunScripts && isBrowserNavigation(request))
    return sendScriptedPage(request, reply, open, policy);
  // The node's own pages trust scripts from this origin. A sandbox's requests are never `same-origin`.
  const isScriptWithheld = type === SCRIPT && (!mayRunScripts || request.headers['sec-fetch-site'] === 'same-origin');
  return sendFileOrRange(request, reply, open, isScriptWithheld ? TEXT : type, policy);
}
