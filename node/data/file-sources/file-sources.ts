/**
 * This folder implements Galaxy's file sources: folders, S3 buckets and remote servers that users browse, import from
 * and export to. This file defines their types, their options and their URIs, such as `gxfiles://ID/path`. The path is
 * not URL-encoded, because clients send it back that way.
 */
import { z } from 'zod';
import { fileSourceErrors } from '../../remote/errors.js';

export const SOURCE_ID_PATTERN = /^[a-zA-Z0-9_][\w.-]{0,99}$/;

const common = {
  id: z.string().regex(SOURCE_ID_PATTERN, 'must be a short name of letters, digits, "_", "." and "-"'),
  label: z.string().min(1).max(200),
  doc: z.string().max(1000).default(''),
  /** The names of the groups whose members may use the source. If absent, every user may. */
  groups: z.array(z.string().min(1).max(255)).min(1).max(100).optional(),
};
const folderSourceSchema = z.strictObject({
  ...common,
  folder: z.string().min(1),
  /** Whether files from this source are linked instead of copied by default. */
  linked: z.boolean().optional(),
});
const bucketSourceSchema = z.strictObject({
  ...common,
  bucket: z.url({ protocol: /^https?$/ }).regex(/^[^?#@]*[^?#@/]$/, 'must be a bucket URL without a trailing slash'),
  /** Key prefix. Only objects with this prefix are available, and they are shown without it. */
  prefix: z.string().max(1000).default(''),
  region: z
    .string()
    .regex(/^[\w-]{1,50}$/)
    .default('us-east-1'),
  keyFile: z.string().min(1).nullable().default(null),
});
const fileSource = z.union([folderSourceSchema, bucketSourceSchema]);

/** What a source can have when it comes from Galaxy's configuration or from a user's template. */
interface FileSourceTraits {
  /** The URI of the source's root, such as `gxftp://`. If absent, it is `gxfiles://ID`. */
  uriRoot?: string | undefined;
  /** Galaxy's name for the kind of source, such as `webdav`. */
  pluginType?: string | undefined;
  writable?: boolean | undefined;
  /** Whether a user chose the host, so that every connection must pass the node's address check. */
  hasUserHost?: boolean | undefined;
  /** The account that added the source. All of its sources share one limit of rclone processes. */
  owner?: string | undefined;
  /** The account that uses the source. Connections are reused only within one account. */
  account?: string | undefined;
  /** Whether the source is left out of the dialogs. Its URIs still work. */
  isHidden?: boolean | undefined;
  /** Whether the same URI names a different file for each user, so that it must not be linked or deferred. */
  isPersonal?: boolean | undefined;
  /** If false, its files can be used by their URIs, but not listed. */
  browsable?: boolean | undefined;
  /** Galaxy's `requires_roles` and `requires_groups`, for display. The catalogue has applied them. */
  accessRules?: { roles?: string | undefined; groups?: string | undefined };
  /** Whether `folder` had no symbolic link in its path when it was checked, and must not have gained one. */
  isRealPath?: boolean | undefined;
}

/** The settings of a server that rclone reaches. Only the administrator may give rclone's own options. */
export type RemoteConnection =
  | { type: 'webdav'; url: string; vendor?: string; user?: string; password?: string; bearerToken?: string }
  | { type: 'sftp'; host: string; port: number; user: string; password?: string; privateKey?: string; hostKey?: string }
  | { type: 'ftp'; host: string; port: number; user?: string; password?: string; tls?: boolean }
  | { type: 'rclone'; options: Readonly<Record<string, string>> };

export interface S3AccessKey {
  id: string;
  secret: string;
}

export type FolderFileSource = z.output<typeof folderSourceSchema> & FileSourceTraits;
export type BucketFileSource = z.output<typeof bucketSourceSchema> &
  FileSourceTraits & { accessKey?: S3AccessKey | undefined };
export type RemoteFileSource = z.output<z.ZodObject<typeof common>> &
  FileSourceTraits & { connection: RemoteConnection; root: string };
/** A source as one user sees it. It is plain data and may contain secrets, so it must not be stored or logged. */
export type FileSource = FolderFileSource | BucketFileSource | RemoteFileSource;

/** A source that a user has but cannot use at present. It is listed, and using it gives the cause. */
export interface UnavailableFileSource extends FileSourceTraits {
  id: string;
  label: string;
  doc: string;
  groups?: string[] | undefined;
  /** The cause and its remedy, for the user. It follows a colon. */
  problem: string;
  /** Set if this node has no such source for the user, so that using it is answered as not found. */
  isMissing?: true;
}
export type OfferedFileSource = FileSource | UnavailableFileSource;

export const fileSourcesSchema = z
  .array(fileSource)
  .max(100)
  .refine((all) => new Set(all.map(({ id }) => id)).size === all.length, 'must not contain duplicate ids');

export const linkedFoldersSchema = z
  .array(z.strictObject({ id: common.id, folder: z.string().startsWith('/', 'must be an absolute path') }))
  .max(100);

/** Returns the sources through which linked datasets are read. No group has them, and they are offered to nobody. */
export function toLinkedFolderSources(
  folders: Readonly<z.output<typeof linkedFoldersSchema>> = [],
): FolderFileSource[] {
  return folders.map(({ id, folder }) => ({ id, folder, label: id, doc: '', groups: [] }));
}

export interface FileSourceEntry {
  /** Path relative to the root of the file source, without a leading slash. */
  path: string;
  isFolder: boolean;
  size: number;
  changedAt: Date;
  /** Set for another program's unfinished upload, in a listing that includes those. */
  isArriving?: true;
}

export interface FileSourceListing {
  entries: FileSourceEntry[];
  /** Number of entries across all pages. */
  total: number;
}

export interface FileSourceListOptions {
  recursive: boolean;
  /** Case-insensitive substring that the listed names must contain. */
  query?: string | undefined;
  /** Whether to list other programs' unfinished uploads too. */
  includesArriving?: boolean;
  offset: number;
  limit: number;
}

export interface FileSourceLocation<S extends FileSource = FileSource> {
  source: S;
  /** Path within the file source, without leading or trailing slashes; empty for the root. */
  path: string;
}

interface UploadPart {
  source: { kind: string; url?: string };
  extra?: readonly UploadPart[] | undefined;
}

const SCHEME = 'gxfiles://';
export const USER_SOURCE_SCHEME = 'gxuserfiles://';
export const USER_FOLDER_URI = 'gxftp://';
export const IMPORT_FOLDER_URI = 'gximport://';
export const USER_IMPORT_FOLDER_URI = 'gxuserimport://';
const URI_START = /^gx(?:files|userfiles|ftp|import|userimport):\/\//i;
const URI_CHARS_MAX = 10_000;

/** Returns the file sources that a user may use. Requests and upload jobs see only these, so the others stay hidden. */
export function filterAllowedFileSources<S extends OfferedFileSource>(
  sources: readonly S[],
  user: { groups: readonly string[]; isAdmin?: boolean | undefined },
): S[] {
  return sources.filter(({ groups }) => user.isAdmin || (groups?.some((name) => user.groups.includes(name)) ?? true));
}

/** Whether a URI of the source would name another file for another user. Those of an own source are unique. */
export function hasPersonalUris({ isPersonal, uriRoot }: OfferedFileSource): boolean {
  return isPersonal === true && !uriRoot?.startsWith(USER_SOURCE_SCHEME);
}

/** @throws `file-sources/not-browsable` */
export function requireBrowsable({ browsable, label }: FileSource): void {
  if (browsable === false) throw fileSourceErrors('not-browsable', { label });
}

export function isFileSourceUri(text: string): boolean {
  return URI_START.test(text);
}

/** Whether a URI names an administrator's source, and so may name another place at another institution. */
export function isInstitutionUri(text: string): boolean {
  return isFileSourceUri(text) && splitUri(text).scheme !== USER_SOURCE_SCHEME;
}

/** Returns a source without its settings, so that using it gives `problem`. */
export function toUnavailableSource(
  { id, label, doc, uriRoot }: OfferedFileSource,
  problem: string,
): UnavailableFileSource {
  return { id, label, doc, uriRoot, problem };
}

/** Returns the file source URIs among the items of an upload and their extra files. */
export function listSourceUris(items: readonly UploadPart[]): string[] {
  return items.flatMap(({ source: { url }, extra = [] }) => [
    ...(url !== undefined && isFileSourceUri(url) ? [url] : []),
    ...listSourceUris(extra),
  ]);
}

export function formatFileSourceUri({ id, uriRoot }: Pick<FileSource, 'id' | 'uriRoot'>, path = ''): string {
  const root = uriRoot ?? `${SCHEME}${id}`;
  // Clients and requests trim a URI, so a slash protects a name that ends with a space.
  const end = path === path.trimEnd() ? path : `${path}/`;
  return path === '' || root.endsWith('/') ? `${root}${end}` : `${root}/${end}`;
}

/** Returns the source that a URI names, whether or not it is available. */
export function findUriSource<S extends Pick<FileSource, 'id' | 'uriRoot'>>(
  sources: readonly S[],
  uri: string,
): S | undefined {
  const { scheme, id } = splitUri(uri);
  return sources.find((source) => [scheme, `${scheme}${id}`].includes(formatFileSourceUri(source)));
}

/** Returns the part of a URI that selects its source. */
export function getUriRoot(uri: string): string {
  const { scheme, id } = splitUri(uri);
  return scheme.endsWith('files://') ? scheme + id : scheme;
}

function splitUri(uri: string): { scheme: string; id: string; rest: string } {
  const scheme = URI_START.exec(uri)?.[0].toLowerCase() ?? '';
  const rest = uri.slice(scheme.length, URI_CHARS_MAX);
  return { scheme, id: rest.split('/', 1)[0] ?? '', rest };
}

/**
 * Parses a URI into its file source and path.
 * @throws `file-sources/unknown`, `file-sources/bad-path`, `file-sources/unavailable`
 */
export function parseFileSourceUri<S extends FileSource>(
  sources: readonly (S | UnavailableFileSource)[],
  uri: string,
): FileSourceLocation<S> {
  const shown = { uri: uri.slice(0, 200) };
  if (!isFileSourceUri(uri))
    throw fileSourceErrors('bad-path', { ...shown, reason: `it does not begin with ${SCHEME}` });
  if (uri.length > URI_CHARS_MAX)
    throw fileSourceErrors('bad-path', { ...shown, reason: `it is longer than ${URI_CHARS_MAX} characters` });
  const { scheme, id, rest } = splitUri(uri);
  const source = findUriSource(sources, uri);
  if (source === undefined || 'isMissing' in source) {
    const note = source ? `: ${source.problem}` : '';
    throw fileSourceErrors('unknown', { id: scheme.endsWith('files://') ? id.slice(0, 100) : scheme, note });
  }
  if ('problem' in source) {
    throw fileSourceErrors('unavailable', { label: source.label, reason: source.problem.replace(/\.$/, '') });
  }
  const parts = rest.split('/').slice(source.uriRoot === scheme ? 0 : 1);
  const names = parts.filter((part) => part !== '' && part !== '.');
  if (names.includes('..') || uri.includes('\0')) {
    throw fileSourceErrors('bad-path', { ...shown, reason: 'the path must stay inside the file source' });
  }
  return { source, path: names.join('/') };
}
