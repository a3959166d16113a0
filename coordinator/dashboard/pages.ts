/**
 * The public `/peers` page, which lists each node with its state, load and last heartbeat, and never shows users. It is
 * plain HTML with a script that polls `/api/network/peers.json` every second.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { FastifyInstance } from 'fastify';
import type { BlobGarbageCollectionStatus } from '../../protocol/deletion/deletion.js';
import { buildContentSecurityPolicy } from '../../protocol/runtime/http/content-policy.js';
import { createManualHandler, MANUAL_PATH } from '../../protocol/runtime/http/manual.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import type { OperatorNodeListEntry } from '../members/peer.js';
import type { CoordinatorStorageRebuildStatus } from '../repository/rebuild.js';

export interface PublicPeersPageData {
  network: string;
  now: number;
  /** The repository's usage. `problem` is the reason why it is not accepting new data. */
  repository: { blobs: number; bytes: number; freeBytes: number; problem?: string | null; ownerProblem?: string };
  /** Progress of recovering lost repository data, or null if no rebuild is running. */
  rebuild: CoordinatorStorageRebuildStatus | null;
  /** How much unreferenced data is still in the repository, and which nodes are blocking its deletion. */
  deletion: BlobGarbageCollectionStatus;
  copies: number;
  /** The coordinator's version. */
  version: string;
  /** A notice about the coordinator itself, such as a recent restore or takeover. */
  notice: string | null;
  /** The nodes. `problem` describes a command that the node failed to carry out; the public page omits account ids. */
  peers: (OperatorNodeListEntry & { accounts: number; problem: string | null })[];
  /** Number of nodes omitted from `peers` because they left long ago. */
  leftBefore: number;
}

const FILES = {
  '/peers': { file: 'peers.html', type: 'text/html; charset=utf-8' },
  '/network/peers.js': { file: 'peers.js', type: 'text/javascript; charset=utf-8' },
  '/network/peers.css': { file: 'peers.css', type: 'text/css; charset=utf-8' },
} as const;

/** Content security policy: allows only the page's own script, style and data, and forbids framing. */
const POLICY = buildContentSecurityPolicy({
  'default-src': "'none'",
  'style-src': "'self'",
  'connect-src': "'self'",
  'frame-ancestors': "'none'",
});

/** The coordinator serves the manual itself, because an operator needs it most when no node answers. */
export function addManualRoutes(app: FastifyInstance): void {
  for (const path of [MANUAL_PATH, `${MANUAL_PATH}/*`]) app.get(path, createManualHandler());
}

export function createPublicPageRoutes(deps: {
  listing: () => PublicPeersPageData;
  more?: (app: FastifyInstance) => void;
}): (app: FastifyInstance) => void {
  const folder = join(packageRoot(), 'coordinator', 'dashboard', 'static');
  const addRoutes = async (app: FastifyInstance) => {
    for (const [path, { file, type }] of Object.entries(FILES)) {
      const bytes = readFileSync(join(folder, file));
      app.get(path, async (_request, reply) => {
        reply.header('content-security-policy', POLICY).header('cache-control', 'no-cache').type(type);
        return bytes;
      });
    }
    addManualRoutes(app);
    app.get('/api/network/peers.json', async (_request, reply) => {
      reply.header('cache-control', 'no-store');
      return deps.listing();
    });
  };
  return (app) => {
    // As a plugin, so that they are compressed.
    app.register(addRoutes);
    deps.more?.(app);
  };
}
