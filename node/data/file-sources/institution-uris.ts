/**
 * Decides at which institution a file source's URI holds, because two may use one id for different places. A qualified
 * URI, `gxfiles://ID~INSTITUTION/path`, names it. A bare one holds where it was chosen or, if nothing records that, at the
 * user's own institution. Pure.
 *
 * No id contains "~", so earlier releases find no source for a qualified URI. That is also why Galaxy's stock folders are
 * qualified as `gxfiles://~gxftp~INSTITUTION`: under their own scheme, the institution would be taken for a subfolder.
 */
import { hash } from 'node:crypto';
import {
  findUriSource,
  formatFileSourceUri,
  getUriRoot,
  isInstitutionUri,
  type OfferedFileSource,
  toUnavailableSource,
} from './file-sources.js';

const QUALIFIED_ROOT = /^gxfiles:\/\/(?:~(gxftp|gximport|gxuserimport)|([\w.-]{1,100}))~([a-z0-9-]{1,40})(?=\/|$)/i;
const BARE_ROOT = /^(?:gxfiles:\/\/([^/]*)|(gxftp|gximport|gxuserimport):\/\/\/?)/i;
const SHOWN_CHARS_MAX = 300;

/** Where the bare URIs of a request hold. `own institution` is that of a user who is a guest at this node. */
export type BareUriPlace = 'here' | 'elsewhere' | 'own institution';

export interface UriScope {
  /** The name of this node's institution. Undefined at a standalone node. */
  institution: string | undefined;
  barePlace: BareUriPlace;
}

/** The hash tells apart names that have the same letters. Stored URIs contain the result, so it must never change. */
function getInstitutionTag(name: string): string {
  const words = name.toLowerCase().match(/[a-z0-9]+/g) ?? [];
  return [words.join('-').slice(0, 24), hash('sha256', name).slice(0, 8)].filter(Boolean).join('-');
}

/** Whether a URI names an administrator's source, but not its institution. */
export function isBareUri(uri: string): boolean {
  return isInstitutionUri(uri) && !QUALIFIED_ROOT.test(uri);
}

/** Adds an institution to a bare URI. Any other text is returned unchanged. */
export function qualifyUri(uri: string, institution: string | undefined): string {
  if (institution === undefined || !isBareUri(uri)) return uri;
  const [root = '', id, stock] = BARE_ROOT.exec(uri) ?? [];
  const rest = uri.slice(root.length);
  const tag = getInstitutionTag(institution);
  return stock ? `gxfiles://~${stock.toLowerCase()}~${tag}${rest && `/${rest}`}` : `gxfiles://${id}~${tag}${rest}`;
}

export function toBareUri(uri: string): string {
  const [root, stock, id] = QUALIFIED_ROOT.exec(uri) ?? [];
  if (root === undefined) return uri;
  return stock ? `${stock}://${uri.slice(root.length + 1)}` : `gxfiles://${id}${uri.slice(root.length)}`;
}

/** Returns a source whose URIs name the institution. */
export function qualifySource(source: OfferedFileSource, institution: string | undefined): OfferedFileSource {
  return { ...source, uriRoot: qualifyUri(formatFileSourceUri(source), institution) };
}

/** Returns the source that a URI names among this node's. If the URI holds elsewhere, using the result gives the cause. */
export function resolveUriSource(
  sources: readonly OfferedFileSource[],
  uri: string,
  { institution, barePlace }: UriScope,
): OfferedFileSource | undefined {
  const source = findUriSource(sources, toBareUri(uri));
  const [root, stock, id = stock ?? '', tag] = QUALIFIED_ROOT.exec(uri) ?? [];
  if (root !== undefined) {
    const isHere = institution !== undefined && tag === getInstitutionTag(institution);
    if (isHere) return source && qualifySource(source, institution);
    const problem = `it belongs to another institution (${tag}). Use it while your account is there, or choose a file source that is offered now`;
    return { id, label: id, doc: '', uriRoot: root.replace(/^gxfiles/i, 'gxfiles'), problem };
  }
  if ((source && 'problem' in source) || barePlace === 'here' || !isBareUri(uri)) return source;
  const shown = uri.slice(0, SHOWN_CHARS_MAX);
  const problem =
    barePlace === 'elsewhere'
      ? `${shown} was chosen at another institution's server, where that name may mean other files. Import the file again`
      : `${shown} names a place at your own institution, but your account has moved to another institution. Try again when it is back`;
  if (source === undefined) return { id, label: id, doc: '', uriRoot: getUriRoot(uri), problem, isMissing: true };
  const offer = `. If you mean the file source of ${institution}, use ${qualifyUri(shown, institution)}`;
  return toUnavailableSource(source, barePlace === 'elsewhere' ? problem : problem + offer);
}
