/**
 * The public page `/peers`: who is there, in which state, how loaded, when last heard. Plain HTML and one script that
 * asks `/api/network/peers.json` each second: a reload-proof page needs no socket. It shows institutions, never users.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { FastifyInstance } from 'fastify';
import type { DeletionStatus } from '../../protocol/deletion/deletion.js';
import { contentPolicy } from '../../protocol/runtime/http/content-policy.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import type { PeerRow } from '../members/peer.js';
import type { RebuildStatus } from '../repository/rebuild.js';

export interface PeerListing {
  network: string;
  now: number;
  /** `problem`: why it takes nothing new now. */
  repository: { blobs: number; bytes: number; freeBytes: number; problem?: string | null };
  /** What the repository lost and gets back; null: nothing. */
  rebuild?: RebuildStatus | null;
  /** What nothing refers to any more: how much is still in the repository, and who holds its deletion up. */
  deletion?: DeletionStatus;
  copies: number;
  /** The coordinator's own; 0.1.0 does not say it here. */
  version?: string;
  /** What the operator has to know of the coordinator itself. */
  notice: string | null;
  /** `problem`: what it was told and could not do. On the page it names no account. */
  peers: (PeerRow & { accounts: number; problem: string | null })[];
  /** Nodes that left so long ago that they are not among `peers`. */
  leftBefore: number;
}

const FILES = {
  '/peers': { file: 'peers.html', type: 'text/html; charset=utf-8' },
  '/network/peers.js': { file: 'peers.js', type: 'text/javascript; charset=utf-8' },
  '/network/peers.css': { file: 'peers.css', type: 'text/css; charset=utf-8' },
} as const;

/** Nothing but this page's own script, style and data; nobody may frame it. */
const POLICY = contentPolicy({
  'default-src': "'none'",
  'style-src': "'self'",
  'connect-src': "'self'",
  'frame-ancestors': "'none'",
});

export function dashboardPages(deps: {
  listing: () => PeerListing;
  more?: (app: FastifyInstance) => void;
}): (app: FastifyInstance) => void {
  const folder = join(packageRoot(), 'coordinator', 'dashboard', 'static');
  return (app) => {
    for (const [path, { file, type }] of Object.entries(FILES)) {
      const bytes = readFileSync(join(folder, file));
      app.get(path, async (_request, reply) => {
        reply.header('content-security-policy', POLICY).header('cache-control', 'no-cache').type(type);
        return bytes;
      });
    }
    app.get('/api/network/peers.json', async (_request, reply) => {
      reply.header('cache-control', 'no-store');
      return deps.listing();
    });
    deps.more?.(app);
  };
}
