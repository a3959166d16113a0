/**
 * Galaxy's file sources: places that the administrator names and that users may browse and take files from. They are
 * addressed as `gxfiles://ID/path`, with the path as it is, nothing in it encoded: this is how clients send it back.
 */
import { z } from 'zod';
import { sourceErrors } from '../../remote/errors.js';

const common = {
  id: z.string().regex(/^[a-zA-Z0-9_][\w.-]{0,99}$/, 'must be a short name of letters, digits, "_", "." and "-"'),
  label: z.string().min(1).max(200),
  doc: z.string().max(1000).default(''),
  /** The names of the groups whose members may use the source. If absent, every user may. */
  groups: z.array(z.string().min(1).max(255)).min(1).max(100).optional(),
};
const inFolder = z.strictObject({
  ...common,
  folder: z.string().min(1),
  /** Files taken from it stay there, unless somebody asks for a copy. */
  linked: z.boolean().optional(),
});
const inStore = z.strictObject({
  ...common,
  bucket: z
    .url({ protocol: /^https?$/ })
    .regex(/^[^?#@]*[^?#@/]$/, 'must be the address of a bucket, without a slash at its end'),
  /** Only names that begin with it, which they are shown without. */
  prefix: z.string().max(1000).default(''),
  region: z
    .string()
    .regex(/^[\w-]{1,50}$/)
    .default('us-east-1'),
  keyFile: z.string().min(1).nullable().default(null),
});
const fileSource = z.union([inFolder, inStore]);

export type FolderSource = z.output<typeof inFolder>;
export type StoreSource = z.output<typeof inStore>;
export type FileSource = z.output<typeof fileSource>;

export const fileSources = z
  .array(fileSource)
  .max(100)
  .refine((all) => new Set(all.map(({ id }) => id)).size === all.length, 'must not name an id twice');

export interface SourceEntry {
  /** From the root of the source, without a slash before it. */
  path: string;
  isFolder: boolean;
  size: number;
  changedAt: Date;
}

export interface SourceListing {
  entries: SourceEntry[];
  /** On all pages together. */
  total: number;
}

export interface ListOptions {
  recursive: boolean;
  /** Only names with this in them, in letters of either case. */
  query?: string | undefined;
  offset: number;
  limit: number;
}

export interface SourcePlace<S extends FileSource = FileSource> {
  source: S;
  /** Without a slash at either end; empty: the root. */
  path: string;
}

const SCHEME = 'gxfiles://';
const URI_CHARS_MAX = 10_000;

/** The sources that a user may use. Requests and upload jobs get only these, so the others do not exist for her. */
export function allowedSources(
  sources: readonly FileSource[],
  user: { groups: readonly string[]; isAdmin?: boolean | undefined },
): FileSource[] {
  return sources.filter(({ groups }) => user.isAdmin || (groups?.some((name) => user.groups.includes(name)) ?? true));
}

export function isSourceUri(text: string): boolean {
  return text.slice(0, SCHEME.length).toLowerCase() === SCHEME;
}

export function sourceUri({ id }: Pick<FileSource, 'id'>, path = ''): string {
  return `${SCHEME}${id}${path === '' ? '' : `/${path}`}`;
}

/** Errors: `file-sources/unknown`, `file-sources/bad-path`. */
export function sourcePlace<S extends FileSource>(sources: readonly S[], uri: string): SourcePlace<S> {
  const [id = '', ...parts] = uri.slice(0, URI_CHARS_MAX).slice(SCHEME.length).split('/');
  const shown = { uri: uri.slice(0, 200) };
  if (!isSourceUri(uri)) throw sourceErrors('bad-path', { ...shown, reason: `it does not begin with ${SCHEME}` });
  if (uri.length > URI_CHARS_MAX) throw sourceErrors('bad-path', { ...shown, reason: 'it is too long' });
  const source = sources.find((one) => one.id === id);
  if (source === undefined) throw sourceErrors('unknown', { id: id.slice(0, 100) });
  const names = parts.filter((part) => part !== '' && part !== '.');
  if (names.includes('..') || uri.includes('\0')) {
    throw sourceErrors('bad-path', { ...shown, reason: 'the path must stay inside the source' });
  }
  return { source, path: names.join('/') };
}
