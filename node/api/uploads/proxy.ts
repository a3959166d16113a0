/**
 * /api/proxy lets Galaxy's client read parts of a remote ZIP archive, which the same-origin policy forbids it to do
 * directly. The remote server gets no header of the request except the range. Its response appears under this node's
 * origin, so its body is always an opaque download, whatever type, cookies or status the server gave it.
 */
import { Readable } from 'node:stream';
import { z } from 'zod';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { uploadErrors } from '../../data/datasets/errors.js';
import { formatRedactedUrl } from '../../remote/allowed-hosts.js';
import { downloadTooLargeError } from '../../remote/download.js';
import { describeHttpStatus, followRedirects } from '../../remote/http.js';
import { describeDownloadFailure } from '../../remote/transfer.js';
import { createDisconnectSignal } from '../datasets/display.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

const REQUEST_MS = 10 * 60_000;
const OPEN_PER_ACCOUNT_MAX = 16;
const PASSED_STATUSES = [200, 206, 416];
const PASSED_HEADERS = ['content-range', 'content-encoding'];
/** As in Galaxy, only a response without a body describes the file. A browser has nothing of it to render. */
const PASSED_HEAD_HEADERS = [...PASSED_HEADERS, 'content-length', 'content-type', 'accept-ranges'];
const OPAQUE = {
  'content-type': 'application/octet-stream',
  'content-disposition': 'attachment',
  'content-security-policy': "sandbox; default-src 'none'",
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
};

const query = z.object({
  url: z
    .string()
    .max(10_000)
    // Parsing would drop some of these, and so fetch another address than the one that was given.
    .regex(/^\P{Cc}*$/u, 'must not contain control characters')
    .pipe(z.url({ protocol: /^https?$/ })),
});
const requestHeaders = z.object({
  range: z
    .string()
    .regex(/^bytes=(\d{1,16}-\d{0,16}|-\d{1,16})$/, 'must be one range of bytes')
    .optional(),
  // Reject cross-site requests, so that another site cannot serve untrusted downloads from this origin.
  'sec-fetch-site': z.literal('same-origin').optional(),
});

export const remoteUrlProxyRoutes: ApiRouteRegistrar<'options' | 'clock'> = (app, { options, clock }) => {
  const open = new Set<{ account: string }>();

  app.route({
    method: ['GET', 'HEAD'],
    url: '/api/proxy',
    ...reads(),
    async handler(request, reply) {
      const { account } = requireSignedInUser(request);
      const { url } = parseRequestInput(query, request.query);
      const { range } = parseRequestInput(requestHeaders, request.headers);
      const urlError = (reason: string) => uploadErrors('by-url', { url: formatRedactedUrl(new URL(url)), reason });
      if ([...open].filter((one) => one.account === account).length >= OPEN_PER_ACCOUNT_MAX) {
        throw urlError(`you have reached the limit of ${OPEN_PER_ACCOUNT_MAX} concurrent remote file requests`);
      }
      if (reply.raw.destroyed) throw urlError('the connection was closed');
      // The end of the reply, for whatever reason, closes the remote connection and cancels the deadline.
      const { signal } = startDeadline(clock, REQUEST_MS, createDisconnectSignal(reply));
      const entry = { account };
      open.add(entry);
      signal.addEventListener('abort', () => open.delete(entry));

      const isHead = request.method === 'HEAD';
      const sent = {
        privateHosts: options['uploads.privateHosts'],
        signal,
        isHead,
        ...(range ? { publicHeaders: { range } } : {}),
      };
      const { response } = await followRedirects({ clock }, { url }, sent).catch((error: unknown) => {
        throw urlError(describeDownloadFailure(error));
      });
      if (response === undefined) throw urlError('it redirects to an FTP server');
      const { statusCode = 0, headers } = response;
      if (!PASSED_STATUSES.includes(statusCode)) throw urlError(describeHttpStatus(response));
      const bytesMax = options['uploads.sizeMaxBytes'];
      if (!isHead && Number(headers['content-length']) > bytesMax)
        throw urlError(`it is larger than ${bytesMax} bytes`);

      reply.code(statusCode).headers(OPAQUE);
      for (const name of isHead ? PASSED_HEAD_HEADERS : PASSED_HEADERS)
        if (headers[name] !== undefined) reply.header(name, headers[name]);
      return reply.send(isHead ? undefined : Readable.from(limited(response, bytesMax), { objectMode: false }));
    },
  });
};

async function* limited(body: AsyncIterable<Buffer>, bytesMax: number): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw downloadTooLargeError(bytesMax);
    yield chunk;
  }
}
