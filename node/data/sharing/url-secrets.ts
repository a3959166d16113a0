/** Removes the parts of URLs that can grant access: the user name, the password and the query. All functions are pure. */

import type { DatasetContent } from '../../../protocol/account/entries.js';
import { hasUrlSecret, removeUrlSessions } from '../../../protocol/account/url-secrets.js';
import { isFileSourceUri } from '../file-sources/file-sources.js';

/** A file source's URI is a path, in which `?` and `@` have no special meaning. */
const URL_IN_TEXT = /\b(?!gx(?:files|userfiles|ftp|import|userimport):)[a-z][a-z0-9]{1,15}:\/\/\S+/gi;
const CLOSING_PUNCTUATION = /[.,:;)\]"']{0,3}$/;

/**
 * The origin of a dataset as it is shown. A URL without its query names other content, so it is moved to `bareUri`, which
 * nothing downloads, copies or exports. Otherwise the import of an export without files would fetch it.
 */
export type ShownOrigin = NonNullable<DatasetContent['origin']> & { bareUri?: string };

function toBareUrl(url: string): string {
  if (isFileSourceUri(url)) return url;
  const anonymous = removeUrlSessions(url).replace(/^([^/]*\/\/)[^/?#]*@/, '$1');
  const isPublic = /^https?:\/\/\S+$/i.test(anonymous) && !hasUrlSecret(anonymous);
  return isPublic ? anonymous : anonymous.replace(/\?.*/s, '');
}

/** Removes the secrets from every URL in a name or message. */
export function withoutUrlSecrets(text: string): string {
  if (!text.includes('://')) return text;
  return text.replace(URL_IN_TEXT, (url) => {
    const end = url.search(CLOSING_PUNCTUATION);
    return toBareUrl(url.slice(0, end)) + url.slice(end);
  });
}

/** Removes the secrets of the source URL from a dataset's origin, original file name and Info. */
export function withoutSourceSecrets(content: DatasetContent): DatasetContent {
  const { origin: { uri, hashes } = {}, createdFrom, info } = content;
  const shown = { ...content, info: withoutUrlSecrets(info) };
  if (createdFrom !== undefined) shown.createdFrom = withoutUrlSecrets(createdFrom);
  if (uri === undefined) return shown;
  const bare = toBareUrl(uri);
  const origin: ShownOrigin = bare === uri ? { uri } : { bareUri: bare };
  return { ...shown, origin: { ...origin, ...(hashes && { hashes }) } };
}
