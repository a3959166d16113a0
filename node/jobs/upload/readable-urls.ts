/** Checks whether this node may read what another node has accepted. It sends no request, which could use up a link. */

import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import {
  getUriRoot,
  isFileSourceUri,
  type OfferedFileSource,
  parseFileSourceUri,
} from '../../data/file-sources/file-sources.js';
import { statFileSourcePath } from '../../data/file-sources/source-folder.js';
import { findAllowedRoute } from '../../remote/route.js';
import { resolveDownloadUrl } from '../../remote/zip-member.js';

const LOOKUP_TIMEOUT_MS = 15_000;

export interface UrlCheckOptions {
  sources: readonly OfferedFileSource[];
  privateHosts: readonly string[];
  signal: AbortSignal;
}

/** Returns why one of the URLs cannot be read here, as a clause. Checks the last URL of each host or file source. */
export async function findUnreadableUrl(
  clock: Clock,
  urls: readonly string[],
  { sources, privateHosts, signal }: UrlCheckOptions,
): Promise<string | undefined> {
  const placeOf = (url: string) => (isFileSourceUri(url) ? getUriRoot(url) : resolveDownloadUrl(url)?.origin);
  try {
    for (const sample of new Map(urls.map((url) => [placeOf(url), url])).values()) {
      await runWithTimeout(clock, LOOKUP_TIMEOUT_MS, signal, async (limit) => {
        const url = resolveDownloadUrl(sample);
        if (isFileSourceUri(sample)) {
          const { source, path } = parseFileSourceUri(sources, sample);
          // Each node of an institution may have its own folder under one id, as for users' folders.
          if ('folder' in source) await raceWithAbortSignal(statFileSourcePath({ source, path }), limit);
        } else if (url !== undefined) await findAllowedRoute({ clock }, url, { privateHosts, signal: limit });
      });
    }
    return undefined;
  } catch (error) {
    signal.throwIfAborted();
    // Later sentences give a remedy, which does not apply while another node can still read the URL.
    const [cause = ''] = getErrorMessage(error)
      .slice(0, 500)
      .split(/\.(?: [A-Z]|$)/);
    return cause.replace(/^(?:The|There|This) /, (word) => word.toLowerCase());
  }
}
