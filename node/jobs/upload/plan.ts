/** Checks the planned items of an upload, and decides for each whether it is copied, linked or deferred. */

import { removeUrlSecrets } from '../../../protocol/account/url-secrets.js';
import { findCollectionTypeMismatch } from '../../data/collections/new-collection.js';
import { datasetErrors, uploadErrors } from '../../data/datasets/errors.js';
import { DATASET_SOURCE_URI_CHARS_MAX, getUrlIfSafeToStore } from '../../data/datasets/origin-uri.js';
import {
  hasPersonalUris,
  isFileSourceUri,
  listSourceUris,
  type OfferedFileSource,
  parseFileSourceUri,
} from '../../data/file-sources/file-sources.js';
import { isBareUri } from '../../data/file-sources/institution-uris.js';
import { parseLinkableUri } from '../../data/file-sources/linked-files.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { checkDownloadHost, getBareHostname } from '../../remote/allowed-hosts.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { resolveDownloadUrl } from '../../remote/zip-member.js';
import type { DiscoveredUploadDatasetTarget, UploadCollectionSpec, UploadJobItem, UploadSource } from '../job.js';
import { listUploadNames, removeSourceSecrets } from './download-names.js';
import type { PlannedUploadItem, PlannedUploadSource, PlannedUploadTarget } from './planned-item.js';

export interface UploadPlanDeps {
  datatypes: Pick<Datatypes, 'get'>;
  options: { 'uploads.privateHosts': readonly string[]; 'uploads.fileSources': readonly OfferedFileSource[] };
  identity: { name: string; peerId: string };
}

export interface UploadSourceAccessHooks {
  /** Throws unless the sender may read this node's file sources. */
  requireFileSourceAccess(): void;
  /** Takes ownership of the uploaded file that the request sent, or referred to, at this index. */
  claimFile(index: number): Promise<Pick<UploadedFile, 'path' | 'name' | 'scan'>>;
}

/**
 * Turns planned items into the items of an upload job.
 * @throws `datasets/unknown-datatype`, `uploads/by-url`, `uploads/bad-request`, `file-sources/*`, and what `request`
 * throws.
 */
export async function resolveUpload(
  { datatypes, options, identity }: UploadPlanDeps,
  planned: readonly PlannedUploadItem[],
  request: UploadSourceAccessHooks,
): Promise<UploadJobItem[]> {
  const items: UploadJobItem[] = [];
  // Every item is checked before any file is claimed.
  const extensions = planned.map(({ extension }) => knownExtension(datatypes, extension));
  for (const { source, extra = [] } of planned) {
    for (const one of [source, ...extra.map((file) => file.source)]) {
      rejectPrivateUploadUrl(one, options['uploads.privateHosts']);
      if (one.kind !== 'url' || !isFileSourceUri(one.url)) continue;
      request.requireFileSourceAccess();
      parseFileSourceUri(options['uploads.fileSources'], one.url);
    }
  }
  const names = listUploadNames(planned);
  const isDeferred = planned.map((one) => shouldDefer(options['uploads.fileSources'], one));
  const isLinked = planned.map((one, index) => !isDeferred[index] && shouldLink(options['uploads.fileSources'], one));
  const resolved = async (source: PlannedUploadSource): Promise<{ source: UploadSource; name?: string }> => {
    if (source.kind !== 'upload') return { source };
    const file = await request.claimFile(source.index);
    return { source: { kind: 'file', path: file.path, ...(file.scan && { scan: file.scan }) }, name: file.name };
  };
  for (const [index, one] of planned.entries()) {
    const { extra = [], place, folders: _folders, link: _link, isDeferred: _isDeferred, ...item } = one;
    const { source, name: own = '' } = await resolved(item.source);
    const name = names[index] || own;
    const more: NonNullable<UploadJobItem['extra']> = [];
    for (const one of extra) more.push({ ...one, source: (await resolved(one.source)).source });
    items.push({
      ...item,
      name,
      extension: extensions[index] as string,
      source,
      ...(isDeferred[index] ? { isDeferred: true } : {}),
      // The job may start at another home, or long after it was deferred.
      ...(listSourceUris([one]).some(isBareUri) && { sourceNode: identity.peerId }),
      // Pasted and downloaded data has no file name. The dataset's name takes its place.
      ...(name ? { createdFrom: removeSourceSecrets(item.createdFrom ?? (own || name), item.source) } : {}),
      ...(isLinked[index] ? { link: { node: identity.peerId, nodeName: identity.name.slice(0, 255) } } : {}),
      ...(place ? { place: placeOf(place, name) } : {}),
      ...(more.length > 0 ? { extra: more } : {}),
    });
  }
  return items;
}

/**
 * Whether the download is deferred until the data is needed. Only a URL can be deferred.
 * @throws `uploads/bad-request` if the item could not be fetched later.
 */
function shouldDefer(
  sources: readonly OfferedFileSource[],
  { isDeferred, source, archive, extra = [] }: PlannedUploadItem,
): boolean {
  if (!isDeferred || source.kind !== 'url') return false;
  const refuse = (reason: string) => uploadErrors('bad-request', { reason });
  if (archive || extra.length > 0) throw refuse('an archive or a dataset with extra files cannot be deferred');
  if (isFileSourceUri(source.url) && hasPersonalUris(parseFileSourceUri(sources, source.url).source))
    throw refuse('a file in a personal folder cannot be deferred, because its URI names another file for each user');
  if (source.headers || source.form || getUrlIfSafeToStore(source.url) === undefined) {
    throw refuse(
      `a deferred URL is stored with the dataset, so it must have no password or headers and at most ${DATASET_SOURCE_URI_CHARS_MAX} characters`,
    );
  }
  return true;
}

/**
 * Whether the file is linked instead of copied. The request decides, or else the file source's setting.
 * @throws `file-sources/not-linked` unless the item is a single file in a folder of this server.
 */
function shouldLink(
  sources: readonly OfferedFileSource[],
  { source, link, archive, extra = [], name }: PlannedUploadItem,
): boolean {
  if (link === false) return false;
  const uri = source.kind === 'url' && isFileSourceUri(source.url) ? source.url : undefined;
  const isWhole = archive === undefined && extra.length === 0;
  if (link === undefined) {
    const place = uri === undefined ? undefined : parseFileSourceUri(sources, uri).source;
    return isWhole && place !== undefined && 'folder' in place && !place.isPersonal && (place.linked ?? false);
  }
  const refuse = (reason: string) => fileSourceErrors('not-linked', { uri: uri ?? (name || 'The file'), reason });
  if (uri === undefined) throw refuse('it is not in a file source folder on this server');
  if (!isWhole) throw refuse('archive contents and datasets with extra files must be copied');
  parseLinkableUri(sources, uri);
  return true;
}

function placeOf(
  { around, isNamed, inLibrary: _inLibrary, ...place }: PlannedUploadTarget,
  name: string,
): DiscoveredUploadDatasetTarget {
  return { ...place, identifiers: isNamed ? [...around, name] : around };
}

/**
 * Checks a collection's structure before its files arrive.
 * @throws `datasets/bad-collection`
 */
export function checkUploadCollectionShape(
  { name, collectionType, emptyLists }: UploadCollectionSpec,
  items: readonly UploadJobItem[],
): void {
  const members = items.filter(({ place }) => place?.collection === name);
  if (members.some(({ archive }) => archive !== undefined)) return;
  const mismatch = findCollectionTypeMismatch(
    collectionType,
    members.map(({ place }) => place?.identifiers ?? []),
    emptyLists,
  );
  if (mismatch !== undefined) throw datasetErrors('bad-collection', { reason: mismatch });
}

/**
 * Returns a datatype's canonical extension.
 * @throws `datasets/unknown-datatype`
 */
function knownExtension(datatypes: Pick<Datatypes, 'get'>, extension: string): string {
  if (extension === 'auto' || extension === '_sniff_') return 'auto';
  const known = datatypes.get(extension);
  if (known === undefined) throw datasetErrors('unknown-datatype', { extension });
  return known.extension;
}

/**
 * Rejects a private address before the job is created, if that needs no DNS lookup.
 * @throws `uploads/by-url`
 */
export function rejectPrivateUploadUrl(source: PlannedUploadSource, privateHosts: readonly string[]): void {
  const url = source.kind === 'url' ? resolveDownloadUrl(source.url) : undefined;
  if (url === undefined) return;
  const host = getBareHostname(url);
  const isLocal = /^localhost$|\.localhost$/i.test(host);
  if (!isLocal && !/^[\d.]+$|:/.test(host)) return;
  const reason = checkDownloadHost(privateHosts, host, [isLocal ? '127.0.0.1' : host]);
  if (reason !== undefined)
    throw uploadErrors('by-url', {
      url: truncateUrlForMessage(source.kind === 'url' ? source.url : ''),
      reason: `${reason} unless its administrator lists the host in uploads.privateHosts`,
    });
}

/** The start of a URL without its password and query, for error messages. */
export function truncateUrlForMessage(url: string): string {
  return removeUrlSecrets(url.trim()).slice(0, 100);
}
