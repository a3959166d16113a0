/** Builds the catalogue of file sources from a node's options. Part of the composition root (core.ts). */
import { FileSourceCatalog } from '../data/file-sources/catalog.js';
import type { NodeCore } from './core.js';

export function createFileSourceCatalog({
  options,
  live,
  accounts,
}: Omit<NodeCore, 'fileSourceCatalog'>): FileSourceCatalog {
  return new FileSourceCatalog(
    { membershipsOf: (account) => accounts.membershipsOf(account) },
    live.follow(() => ({ sources: options['uploads.fileSources'] })),
  );
}
