/**
 * Serves the manual that the build has rendered into dist/manual (docs/design/decisions/149-served-manual.md). It is the
 * same for everybody and needs no sign-in. The default Content-Security-Policy applies.
 */
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { packageRoot } from '../package.js';

export const MANUAL_PATH = '/galaxy-node/help';

const HTML = 'text/html; charset=utf-8';
/** Other files are examples, such as a proxy's configuration, which a browser should show as text. */
const TYPES: Record<string, string> = {
  '.html': HTML,
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.json': 'application/json; charset=utf-8',
  '.png': 'image/png',
  '.svg': 'image/svg+xml',
};
const PLAIN_TEXT = 'text/plain; charset=utf-8';
/** No part begins with a dot, so the path stays inside the manual. */
const FILE_PATH = /^(\/\w[\w.-]{0,99}){1,8}$/;
const MISSING_CODES = ['ENOENT', 'ENOTDIR', 'EISDIR'];
/** Pages have no ETag, because a response with one is not compressed. */
const KEEP_BRIEFLY = 'public, max-age=300';
const KEEP_FOR_GOOD = 'public, max-age=31536000, immutable';
const NOT_BUILT = 'This installation has no manual. Run `npm run build` in its folder, or install the package again.\n';

/** The part of a Fastify reply that the manual needs. */
interface ManualReply {
  code(status: number): ManualReply;
  header(name: string, value: string): ManualReply;
  send(body: string | Buffer): unknown;
}

/** Returns the handler for GET requests to `MANUAL_PATH` and all paths below it. */
export function createManualHandler(folder = join(packageRoot(), 'dist', 'manual')) {
  async function read(path: string): Promise<Buffer | undefined> {
    if (!FILE_PATH.test(path)) return undefined;
    return readFile(join(folder, path)).catch((error: NodeJS.ErrnoException) => {
      if (MISSING_CODES.includes(error.code ?? '')) return undefined;
      throw error;
    });
  }

  return async (request: { url: string }, reply: ManualReply): Promise<unknown> => {
    const [address = '', query] = request.url.split('?');
    const path = getFilePath(address.slice(MANUAL_PATH.length));
    const bytes = await read(path);
    if (bytes === undefined) {
      const page = await read('/404.html');
      reply.code(404).header('cache-control', 'no-store');
      return reply.header('content-type', page ? HTML : PLAIN_TEXT).send(page?.toString() ?? NOT_BUILT);
    }
    const type = TYPES[extname(path)] ?? PLAIN_TEXT;
    // A page of another version names another hash, under which this file must not be kept.
    const isPinned = query?.startsWith('v=') && query === `v=${hash('sha256', bytes).slice(0, 20)}`;
    reply.header('cache-control', isPinned ? KEEP_FOR_GOOD : KEEP_BRIEFLY).header('content-type', type);
    // Only a page that is sent as text is compressed.
    return reply.send(type === HTML ? bytes.toString() : bytes);
  };
}

/** A folder stands for its index, and the name of a page's source for the page. */
function getFilePath(path: string): string {
  return extname(path) === '' ? `${path.replace(/\/$/, '')}/README.html` : path.replace(/\.md$/, '.html');
}
