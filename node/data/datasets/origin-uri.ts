/** Decides which source URLs may be stored with a dataset. */

import { resolveDownloadUrl } from '../../remote/zip-member.js';
import { isFileSourceUri } from '../file-sources/file-sources.js';

/** Limits the length of a source URI, because a job's outcome must fit into one log entry. */
export const DATASET_SOURCE_URI_CHARS_MAX = 1024;

/** Scheme of a URL that embeds its content as base64. */
export const INLINE_BASE64_URL_SCHEME = 'base64://';

/** Returns the URL if it may be stored and shown with a dataset; undefined if it has credentials or is too long. */
export function getUrlIfSafeToStore(url: string): string | undefined {
  const web = isFileSourceUri(url) ? undefined : resolveDownloadUrl(url);
  const isSecret = web !== undefined && (web.username !== '' || web.password !== '');
  return isSecret || url.length > DATASET_SOURCE_URI_CHARS_MAX ? undefined : url;
}
