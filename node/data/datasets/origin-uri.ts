/** Decides which source URLs may be stored with a dataset. */

import { contactedUrl } from '../../remote/zip-member.js';
import { isSourceUri } from '../file-sources/file-sources.js';

/** Limits the length of a source URI, because a job's outcome must fit into one log entry. */
export const ORIGIN_CHARS_MAX = 1024;

/** The scheme of a URL that holds its own data. */
export const BASE64 = 'base64://';

/** An address that may be kept and shown to whoever may see the dataset; undefined: it holds a password, or is too long. */
export function lastingUri(url: string): string | undefined {
  const web = isSourceUri(url) ? undefined : contactedUrl(url);
  const isSecret = web !== undefined && (web.username !== '' || web.password !== '');
  return isSecret || url.length > ORIGIN_CHARS_MAX ? undefined : url;
}
