/**
 * A file source backed by a bucket in S3 or a compatible store (MinIO, Ceph, Garage). Buckets have no folders, so key
 * prefixes ending in a slash are shown as folders.
 */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { describeError } from '../../../protocol/runtime/errors.js';
import { type S3Credentials, signS3Request } from '../../../protocol/runtime/outgoing/s3-signature.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { download, type UrlDownloadOptions } from '../../remote/download.js';
import { fileSourceErrors } from '../../remote/errors.js';
import {
  childElement,
  childElements,
  elementText,
  parseXml,
  type XmlElement,
} from '../../toolbox/wrapper/wrapper-xml.js';
import {
  type BucketFileSource,
  type FileSourceEntry,
  type FileSourceListing,
  type FileSourceListOptions,
  type FileSourceLocation,
  formatFileSourceUri,
  type S3AccessKey,
} from './file-sources.js';
import { selectListingPage } from './listing-page.js';
import type { FileSourceDeps } from './source-access.js';
import { listReachableHosts } from './source-connection.js';

/** Maximum number of pages fetched for one listing. Each page has up to 1,000 keys. */
const PAGES_MAX = 20;
const PAGE_BYTES_MAX = 8 * 2 ** 20;
const LIST_MS = 60_000;
const EMPTY_DIGEST = createHash('sha256').digest('hex');

/** A bucket to read. Its key is in `keyFile` or `accessKey`; without either, requests are anonymous. */
export type ReadableBucket = Pick<BucketFileSource, 'bucket' | 'prefix' | 'region' | 'keyFile' | 'hasUserHost'> & {
  accessKey?: S3AccessKey | undefined;
};

export interface ListedBucketObject {
  key: string;
  size: number;
  changedAt: Date;
  etag: string;
}

export interface BucketListingPage {
  objects: ListedBucketObject[];
  /** The key prefixes that end in a slash, which a recursive listing has only where an empty object represents them. */
  folders: string[];
  /** The value of `after` for the next page, if there is one. */
  next: string | undefined;
}

/**
 * Lists one page of the entries under a path in a bucket.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`
 */
export async function listBucket(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation<BucketFileSource>,
  options: FileSourceListOptions,
): Promise<FileSourceListing> {
  const location = { source, path };
  const found = await runWithTimeout(deps.clock, LIST_MS, undefined, (limit) =>
    allEntries(deps, location, options, limit),
  );
  if (found.length === 0 && path !== '') {
    throw fileSourceErrors('not-there', { uri: formatFileSourceUri(source, path), what: 'folder' });
  }
  return selectListingPage(
    found.filter((entry) => entry.path !== path && !(options.recursive && entry.isFolder)),
    options,
    deps.clock.now(),
  );
}

/** Fetches all pages of a bucket listing. */
async function allEntries(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation<BucketFileSource>,
  options: Pick<FileSourceListOptions, 'recursive'>,
  signal: AbortSignal,
): Promise<FileSourceEntry[]> {
  const uri = formatFileSourceUri(source, path);
  const own = keyOf(source, '');
  const prefix = path === '' ? own : `${keyOf(source, path)}/`;
  const found = new Map<string, FileSourceEntry>();
  let after: string | undefined;
  for (let pages = 0; ; pages++) {
    if (pages >= PAGES_MAX) throw fileSourceErrors('too-many', { uri, max: PAGES_MAX * 1000 });
    const page = await readBucketListingPage(deps, source, { ...options, prefix, after }, signal).catch((cause) => {
      throw fileSourceErrors('unreadable', { uri, reason: describeError(cause).replace(/\.$/, '') }, { cause });
    });
    for (const entry of entriesOf(page, own)) found.set(entry.path, entry);
    after = page.next;
    if (after === undefined) return [...found.values()];
  }
}

/**
 * Fetches up to 1,000 of the keys that start with `prefix`.
 * @throws The plain `Error`s of `download`, or `toolbox/wrapper` if the response is not XML
 */
export async function readBucketListingPage(
  deps: FileSourceDeps,
  source: ReadableBucket,
  { prefix, after, recursive }: { prefix: string; after?: string | undefined; recursive?: boolean | undefined },
  signal: AbortSignal,
): Promise<BucketListingPage> {
  const query = {
    ...(after === undefined ? {} : { 'continuation-token': after }),
    ...(recursive ? {} : { delimiter: '/' }),
    'encoding-type': 'url',
    'list-type': '2',
    prefix,
  };
  const url = buildBucketUrl(source, { query });
  const chunks: Buffer[] = [];
  for await (const chunk of downloadSigned(deps, source, url, { bytesMax: PAGE_BYTES_MAX, signal })) chunks.push(chunk);
  const response = parseXml(Buffer.concat(chunks), 'the bucket listing');
  const textIn = (one: XmlElement, name: string) => elementText(childElement(one, name));
  const nameIn = (one: XmlElement, name: string) => decodeURIComponent(textIn(one, name).replace(/\+/g, ' '));
  const objects = childElements(response, 'Contents').map((one) => ({
    key: nameIn(one, 'Key'),
    size: Number(textIn(one, 'Size')) || 0,
    changedAt: new Date(textIn(one, 'LastModified')),
    etag: textIn(one, 'ETag'),
  }));
  const next = textIn(response, 'NextContinuationToken');
  return {
    // Some S3 clients create an empty object to represent a folder.
    objects: objects.filter(({ key }) => !key.endsWith('/')),
    folders: [
      ...childElements(response, 'CommonPrefixes').map((one) => nameIn(one, 'Prefix')),
      ...objects.map(({ key }) => key).filter((key) => key.endsWith('/')),
    ],
    next: textIn(response, 'IsTruncated') === 'true' && next !== '' ? next : undefined,
  };
}

/**
 * Streams an object from a bucket.
 * @throws The plain `Error`s of `download`
 */
export function readFromBucket(
  deps: FileSourceDeps,
  { source, path }: { source: ReadableBucket; path: string },
  options: Omit<UrlDownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  return downloadSigned(deps, source, buildBucketUrl(source, { key: keyOf(source, path) }), options);
}

/** Returns the URL of a key, or without one that of the bucket. */
export function buildBucketUrl(
  { bucket }: ReadableBucket,
  { key, query = {} }: { key?: string | undefined; query?: Record<string, string> | undefined },
): string {
  const path = key === undefined ? '' : `/${key.split('/').map(encodeS3UriComponent).join('/')}`;
  const parameters = Object.entries(query).map(([name, value]) => `${name}=${encodeS3UriComponent(value)}`);
  return parameters.length === 0 ? bucket + path : `${bucket}${path}?${parameters.join('&')}`;
}

/** Percent-encodes all but unreserved characters, as a signature does. Some stores verify it against the URL as sent. */
export function encodeS3UriComponent(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

async function* downloadSigned(
  deps: FileSourceDeps,
  source: ReadableBucket,
  url: string,
  options: Omit<UrlDownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  const credentials = await readBucketCredentials(source);
  const request = { method: 'GET', region: source.region, digest: EMPTY_DIGEST };
  const sign = (target: URL) =>
    credentials ? signS3Request({ ...request, url: target, nowMs: deps.clock.now() }, credentials) : {};
  const privateHosts = listReachableHosts(deps, source, new URL(url));
  yield* download(deps, { url }, { ...options, privateHosts, sign, keepsGzip: true });
}

/** @throws A plain `Error` if the key file is unusable */
export async function readBucketCredentials({
  keyFile,
  accessKey,
}: ReadableBucket): Promise<S3Credentials | undefined> {
  if (keyFile === null) return accessKey && { accessKeyId: accessKey.id, secretAccessKey: accessKey.secret };
  // Discard the read error, which would reveal the key file's path to users.
  const [id, secret] = (await readFile(keyFile, 'utf8').catch(() => '')).trim().split(/\s+/);
  if (!id || !secret) throw new Error('This node cannot read the access key and secret for the bucket.');
  return { accessKeyId: id, secretAccessKey: secret };
}

function keyOf({ prefix }: ReadableBucket, path: string): string {
  return prefix + path;
}

function entriesOf(page: BucketListingPage, own: string): FileSourceEntry[] {
  const folders = page.folders.map((prefix) => ({
    path: prefix.slice(own.length).replace(/\/$/, ''),
    isFolder: true,
    size: 0,
    changedAt: new Date(0),
  }));
  const files = page.objects
    .filter(({ changedAt }) => !Number.isNaN(changedAt.getTime()))
    .map(({ key, size, changedAt }) => ({ path: key.slice(own.length), isFolder: false, size, changedAt }));
  return [...folders, ...files].filter(({ path }) => path !== '');
}
