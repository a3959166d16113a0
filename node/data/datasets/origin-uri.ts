/** Decides which source URLs may be stored with a dataset. */

import { contactedUrl } from '../../remote/zip-member.js';
import { isSourceUri } from '../file-sources/file-sources.js';

/** Limits the length of a source URI, because a job's outcome must fit into one log entry. */
export const ORIGIN_CHARS_MAX = 1024;

/** Scheme of a URL that embeds its content as base64. */
export const BASE64 = 'base64://';

/** Returns the URL if it may be stored and shown with a dataset; undefined if it has credentials or is too long. */
export function lastingUri(url: string): string | undefined {
  const web = isSourceUri(url) ? undefined : contactedUrl(url);
  const isSecret = web !== undefined && (web.username !== '' || web.password !== '');
  return isSecret || url.length > ORIGIN_CHARS_MAX ? undefined : url;
}
