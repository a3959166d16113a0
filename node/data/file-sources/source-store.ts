/**
 * A file source that is a bucket of S3 or of a store that speaks its language (MinIO, Ceph, Garage). Its names are no folders:
 * what stands before a slash is shown as one.
 */
import { readFile } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { type DownloadDeps, type DownloadOptions, download } from '../../remote/download.js';
import { sourceErrors } from '../../remote/errors.js';
import { hostOf } from '../../remote/reach.js';
import { element, elements, parseXml, textOf, type XmlElement } from '../../toolbox/wrapper/wrapper-xml.js';
import {
  type ListOptions,
  type SourceEntry,
  type SourceListing,
  type SourcePlace,
  type StoreSource,
  sourceUri,
} from './file-sources.js';
import { encoded, signedHeaders } from './signature.js';

/** Each answer holds a thousand names at most. */
const ANSWERS_MAX = 20;
const ANSWER_BYTES_MAX = 8 * 2 ** 20;
const LIST_MS = 60_000;

type Deps = DownloadDeps & { clock: Clock };

/** Errors: `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`. */
export async function listStore(
  deps: Deps,
  { source, path }: SourcePlace<StoreSource>,
  options: ListOptions,
): Promise<SourceListing> {
  const place = { source, path };
  const found = await within(deps.clock, LIST_MS, undefined, (limit) => allEntries(deps, place, options, limit));
  if (found.length === 0 && path !== '') {
    throw sourceErrors('not-there', { uri: sourceUri(source, path), what: 'folder' });
  }
  const letters = options.query?.toLowerCase() ?? '';
  const fitting = found
    .filter((entry) =>
      entry.path
        .slice(entry.path.lastIndexOf('/') + 1)
        .toLowerCase()
        .includes(letters),
    )
    .sort((a, b) => (a.path < b.path ? -1 : 1));
  return { entries: fitting.slice(options.offset, options.offset + options.limit), total: fitting.length };
}

/** The store tells them in pages. */
async function allEntries(
  deps: Deps,
  { source, path }: SourcePlace<StoreSource>,
  options: Pick<ListOptions, 'recursive'>,
  signal: AbortSignal,
): Promise<SourceEntry[]> {
  const uri = sourceUri(source, path);
  const own = keyOf(source, '');
  const prefix = path === '' ? own : `${keyOf(source, path)}/`;
  const found = new Map<string, SourceEntry>();
  let after: string | undefined;
  for (let answers = 0; ; answers++) {
    if (answers >= ANSWERS_MAX) throw sourceErrors('too-many', { uri, max: ANSWERS_MAX * 1000 });
    const query = Object.entries({
      ...(after === undefined ? {} : { 'continuation-token': after }),
      ...(options.recursive ? {} : { delimiter: '/' }),
      ...{ 'encoding-type': 'url', 'list-type': '2', prefix },
    });
    const url = `${source.bucket}?${query.map(([name, value]) => `${name}=${encoded(value)}`).join('&')}`;
    let answer: XmlElement;
    try {
      const chunks: Buffer[] = [];
      for await (const chunk of fetched(deps, source, url, { bytesMax: ANSWER_BYTES_MAX, signal })) chunks.push(chunk);
      answer = parseXml(Buffer.concat(chunks), 'the list of the store');
    } catch (error) {
      throw sourceErrors('unreadable', { uri, reason: describeError(error).replace(/\.$/, '') }, { cause: error });
    }
    for (const entry of entriesOf(answer, own)) if (entry.path !== path) found.set(entry.path, entry);
    after = textOf(element(answer, 'NextContinuationToken'));
    if (textOf(element(answer, 'IsTruncated')) !== 'true' || after === '') return [...found.values()];
  }
}

/** Errors: plain ones, as of a download. */
export function readFromStore(
  deps: DownloadDeps,
  { source, path }: SourcePlace<StoreSource>,
  options: Omit<DownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  const url = `${source.bucket}/${keyOf(source, path).split('/').map(encoded).join('/')}`;
  return fetched(deps, source, url, options);
}

async function* fetched(
  deps: DownloadDeps,
  source: StoreSource,
  url: string,
  options: Omit<DownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  // Where the file is, users need not know.
  const key = source.keyFile === null ? '' : await readFile(source.keyFile, 'utf8').catch(() => '');
  const [id, secret] = key.trim().split(/\s+/);
  if (source.keyFile !== null && (!id || !secret)) throw new Error('This node has no key and secret for the store.');
  const { clock } = deps;
  const sign = (asked: URL) =>
    id && secret ? signedHeaders(asked, { id, secret }, source.region, new Date(clock.now())) : {};
  // The administrator has named it: it may be in the node's own network.
  yield* download(deps, { url }, { ...options, privateHosts: [hostOf(new URL(url))], sign, keepsGzip: true });
}

function keyOf({ prefix }: StoreSource, path: string): string {
  return prefix + path;
}

function entriesOf(answer: XmlElement, own: string): SourceEntry[] {
  const nameIn = (one: XmlElement, name: string) => decodeURIComponent(textOf(element(one, name)).replace(/\+/g, ' '));
  const folders = elements(answer, 'CommonPrefixes').map((one) => ({
    ...{ path: nameIn(one, 'Prefix').slice(own.length).replace(/\/$/, ''), isFolder: true },
    ...{ size: 0, changedAt: new Date(0) },
  }));
  const files = elements(answer, 'Contents').flatMap((one) => {
    const key = nameIn(one, 'Key');
    const changedAt = new Date(textOf(element(one, 'LastModified')));
    // Some write an empty object for a folder.
    if (key.endsWith('/') || Number.isNaN(changedAt.getTime())) return [];
    return [
      { path: key.slice(own.length), isFolder: false, size: Number(textOf(element(one, 'Size'))) || 0, changedAt },
    ];
  });
  return [...folders, ...files].filter(({ path }) => path !== '');
}
