/** Keeps the secrets of a URL out of the name of its download, which others see. Clients make names from URLs. Pure. */
import { removeUrlSecrets, removeUrlSessions } from '../../../protocol/account/url-secrets.js';
import { resolveDownloadUrl } from '../../remote/zip-member.js';
import type { PlannedUploadItem, PlannedUploadSource } from './planned-item.js';

const URL_USER = /:\/\/[^\s/?#]*@/;
const SECRET_PARAMETER = /[?&;#][^=&;]*(?:sig|token|key|secret|pass|pwd|auth|cred|sess|code|ticket|access(?!ion))/i;
/** These count only as whole words, because ordinary names such as `mapping` and `rsid` contain them. */
const SHORT_SECRET_PARAMETER = /[?&;#_.-](?:pw|psk|pin|[ht]?otp|tan|s?sid|hash|h?mac|jwt|nonce)=/i;
/** A query that names a user probably has her password too, and the id of a share is its key. */
const ACCESS_PARAMETER = /[?&;#](?:u|usr|user(?:name)?|login|(?:share|invite|link)[\w.-]*)=/i;
/** A parameter whose value names data, even if it mixes letters and digits. */
const SELECTOR =
  /[?&;][\w.-]*(?:ids?|acc|accession|name|file|path|ref|commit|version|db|genome|assembly|gene|sample|run|lane|target|track|table|region|term|query|format|type)=[^&;#]*/gi;
/** The start of a value such as `GCF_000001405_GRCh38` or `ENSMUSG00000017167`. What follows it may still be a token. */
const ACCESSION = /(?<=[=,])(?:[A-Z]{2}_)?[A-Z]{1,7}_?\d{5,11}(?![A-Za-z\d])/g;
const TOKEN_LIKE_VALUE = /[\w%+/-]{16}/;
/** A dataset's name is never longer, and the patterns above are not linear. */
const QUERY_CHARS_MAX = 1024;

/** Whether the user gave a dataset name, or the node derived it from a URL. Derived names are filtered more strictly. */
export type NameOrigin = 'given' | 'derived';

/** Cuts a password and a query that may hold a token from a name. One that only selects data, as `?id=1` does, stays. */
export function removeSourceSecrets(name: string, source: PlannedUploadSource, origin: NameOrigin = 'given'): string {
  if (source.kind !== 'url') return name;
  const search = resolveDownloadUrl(source.url)?.search ?? '';
  // The start of the query is enough to recognise it in a name that was shortened.
  const at = search === '' ? -1 : name.indexOf(search.slice(0, 4));
  const query = /\?.*/s.exec(name)?.[0] ?? '';
  const hasSecret =
    query.length > QUERY_CHARS_MAX ||
    URL_USER.test(name) ||
    SECRET_PARAMETER.test(query) ||
    (origin === 'derived' && isSuspectQuery(query)) ||
    TOKEN_LIKE_VALUE.test(query.replace(ACCESSION, ''));
  return removeUrlSessions(hasSecret ? removeUrlSecrets(at > 0 ? name.slice(0, at) : name) : name);
}

function isSuspectQuery(query: string): boolean {
  return (
    SHORT_SECRET_PARAMETER.test(query) || ACCESS_PARAMETER.test(query) || hasRandomValue(query.replace(SELECTOR, ''))
  );
}

/** Whether a value has a word that keeps changing between digits, capitals and small letters, as `Ab3dE9xQ` does. */
function hasRandomValue(query: string): boolean {
  const words = query.replace(/[?&;][\w.-]*=(?=[^=&;])|%[\da-f]{2}/gi, ' ').match(/[a-z\d]{8,}/gi) ?? [];
  return words.some((word) => [...word.matchAll(/[A-Z]?[a-z]+|[A-Z]+|\d+/g)].length >= 4);
}

/** Returns the items' names without secrets. Names that differed still do, as the identifiers of one list must. */
export function listUploadNames(
  items: readonly Pick<PlannedUploadItem, 'name' | 'source' | 'place'>[],
  origin: NameOrigin = 'given',
): string[] {
  const keyOf = (place: PlannedUploadItem['place'], name: string) =>
    JSON.stringify([place?.collection, place?.around, name]);
  const used = new Set(items.map(({ place, name }) => keyOf(place, name)));
  return items.map(({ name, source, place }, index) => {
    let bare = removeSourceSecrets(name, source, origin);
    if (bare === name) return name;
    while (used.has(keyOf(place, bare))) bare += ` (${index + 1})`;
    used.add(keyOf(place, bare));
    return bare;
  });
}
