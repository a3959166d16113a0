/** Decides which upload jobs are transfers, which wait for a network instead of computing, and which may move. Pure. */

import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import type { UploadJobItem, UploadSource } from '../job.js';

export type ClassifiedUploadItem = Pick<UploadJobItem, 'source' | 'extra' | 'link' | 'isDeferred'>;

export interface UploadTraits {
  /** Whether the job downloads a file, by URL or from a file source. It then takes no job slot. */
  isTransfer: boolean;
  /** Whether a part of its content exists only at the node that accepted it: uploaded, pasted or linked. */
  hasLocalBytes: boolean;
  /** Whether another node can run the transfer, once it has the uploaded and pasted files. */
  mayMove: boolean;
}

type SourceRole = 'download' | 'arrived' | 'fixed' | 'deferred';

export function classifyUpload(items: readonly ClassifiedUploadItem[]): UploadTraits {
  const roles = new Set(items.flatMap((item) => listSources(item).map((source) => getSourceRole(item, source))));
  const isTransfer = roles.has('download');
  return {
    isTransfer,
    hasLocalBytes: roles.has('arrived') || roles.has('fixed'),
    mayMove: isTransfer && !roles.has('fixed'),
  };
}

/** Lists the URLs and file source URIs that an upload downloads. */
export function listDownloadUrls(items: readonly ClassifiedUploadItem[]): string[] {
  return items.flatMap((item) =>
    listSources(item).flatMap((source) =>
      source.kind === 'url' && getSourceRole(item, source) === 'download' ? [source.url] : [],
    ),
  );
}

function listSources({ source, extra = [] }: ClassifiedUploadItem): UploadSource[] {
  return [source, ...extra.map((one) => one.source)];
}

function getSourceRole({ link, isDeferred }: ClassifiedUploadItem, source: UploadSource): SourceRole {
  if (source.kind !== 'url') return 'arrived';
  if (isDeferred) return 'deferred';
  // Content that is embedded in a URL must not enter the account log, from which a purge could not remove it.
  return link !== undefined || source.url.startsWith(INLINE_BASE64_URL_SCHEME) ? 'fixed' : 'download';
}
