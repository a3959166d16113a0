/**
 * The targets of /api/tools/fetch as one list of items, and the collections that they make. Each target says where its
 * elements go: to the history (`hdas`) or into a collection of it (`hdca`); elements may be nested, and archives opened.
 * Pure; which file an item means is a number, the door resolves it.
 */

import { z } from 'zod';
import { sampleSheet } from '../../../protocol/account/entries.js';
import { ranksOf } from '../../data/collections/new-collection.js';
import { checkedSheet } from '../../data/collections/sample-sheet.js';
import { columnDefinitions } from '../../data/collections/sample-sheet-columns.js';
import { uploadErrors } from '../../data/datasets/errors.js';
import { BASE64, lastingUri } from '../../data/datasets/origin-uri.js';
import { assignFiles, compositeFiles, compositePage } from '../../formats/datatypes/composite.js';
import type { ExtraFile, FetchArchive, FetchCollection, FileHash } from '../../jobs/job.js';
import { FETCH_ITEMS_MAX } from '../../jobs/submit/submission.js';
import type { PlannedItem, PlannedPlace, PlannedSource } from '../../jobs/upload/planned-item.js';
import { tagTexts } from '../http/tag-texts.js';
import { flag, jsonText, parse } from '../http/validation.js';
import { nameOf, sourceFields, sourceOf } from './upload-source.js';

export interface PlannedFetch {
  items: PlannedItem[];
  collections: FetchCollection[];
  /** Where everything goes, when that is no history. */
  library: LibraryDestination | undefined;
}

export type LibraryDestination = z.output<typeof libraryDestination>;

/** An upload made before, as `files_N|file_data` names it. */
export const uploadReference = z.object({ session_id: z.string().max(200), name: z.string().max(1024).nullish() });

/** How many extra files one dataset may have, and how deep folders and elements may be. */
const EXTRA_MAX = 100;
const DEPTH_MAX = 10;
/** There must be room for what is to be said of the file. */
const INFO_CHARS_MAX = 2048;

/** Galaxy calls them `items` as well. Each is looked at when it is reached: they may be nested. */
const list = z.array(z.unknown()).max(FETCH_ITEMS_MAX).nullish();
const within = {
  elements: list,
  items: list,
  elements_from: z.string().max(50).nullish(),
  items_from: z.string().max(50).nullish(),
  fuzzy_root: flag.nullish(),
};
const label = z.union([z.string().max(1024), z.number(), z.boolean()]).nullish();
const tags = tagTexts.nullish();
/** A word of its own in requests that bring in a folder of the server. */
export const linking = z.union([
  flag,
  z.enum(['link_to_files', 'copy_files']).transform((how) => how === 'link_to_files'),
]);
const ways = {
  auto_decompress: flag.nullish(),
  to_posix_lines: flag.nullish(),
  space_to_tab: flag.nullish(),
  link_data_only: linking.nullish(),
  deferred: flag.nullish(),
};

const element = z.looseObject({
  ...sourceFields,
  src: sourceFields.src.nullish(),
  ...within,
  ...ways,
  name: label,
  ext: z.string().max(255).nullish(),
  extension: z.string().max(255).nullish(),
  dbkey: z.string().max(255).nullish(),
  info: z.string().max(INFO_CHARS_MAX).nullish(),
  tags,
  hashes: z
    .array(z.object({ hash_function: z.string().max(20), hash_value: z.string().max(200) }))
    .max(10)
    .nullish(),
  extra_files: z.unknown().optional(),
  composite: z.unknown().optional(),
});
type Element = z.output<typeof element>;

const rowElement = z.looseObject({ name: label, row: sampleSheet.shape.rows.valueType.nullish() });

const extraFile = z.object({
  ...sourceFields,
  src: sourceFields.src.nullish(),
  name: z
    .string()
    .max(255)
    .regex(/^[^\0\\]*$/, 'must be a relative path'),
});

const extraLevel = z.object({ ...sourceFields, src: sourceFields.src.nullish(), ...within });
const compositePart = z.object({ ...sourceFields, name: label });
const compositeMetadata = z.object({
  base_name: z
    .string()
    .max(200)
    .regex(/^[^/\\\0]*[^/\\\0.][^/\\\0]*$/, 'must be the name of a file')
    .nullish(),
});

const libraryDestination = z.discriminatedUnion('type', [
  z.object({ type: z.literal('library_folder'), library_folder_id: z.string().max(64) }),
  z.object({
    type: z.literal('library'),
    name: z.string().trim().min(1).max(1024),
    description: z.string().max(16_384).nullish(),
    synopsis: z.string().max(16_384).nullish(),
  }),
]);

const target = z.looseObject({
  ...sourceFields,
  src: sourceFields.src.nullish(),
  ...within,
  ...ways,
  destination: z.looseObject({ type: z.string().max(50) }),
  collection_type: z.string().max(255).nullish(),
  name: label,
  tags,
  column_definitions: columnDefinitions.nullish(),
  rows: sampleSheet.shape.rows.nullish(),
});

const fetchBody = z.object({
  targets: jsonText(z.array(target).min(1).max(100)),
  ...ways,
  allow_failed_collections: flag.nullish(),
});

type PlannedExtra = ExtraFile<PlannedSource>[];
type Ways = Partial<Record<keyof typeof ways, boolean | null | undefined>>;

/** Errors: `api/bad-parameter`, `datasets/collection-type`, `uploads/bad-request`, `uploads/by-url`, `uploads/not-offered`. */
export function planTargets(body: unknown): PlannedFetch {
  const request = parse(fetchBody, body);
  const planner = new Planner(request);
  for (const one of request.targets) planner.target(one);
  const { items, collections, library } = planner;
  if (items.length === 0 && collections.length === 0) {
    throw uploadErrors('bad-request', { reason: 'the targets name nothing to upload' });
  }
  if (library !== undefined && request.targets.length > 1) {
    throw uploadErrors('not-offered', {
      what: 'Uploading into a library and elsewhere at once',
      mend: 'Send one request for each library.',
    });
  }
  return { items, collections, library };
}

/** The items alone. */
export function planFetch(body: unknown): PlannedItem[] {
  return planTargets(body).items;
}

class Planner {
  readonly items: PlannedItem[] = [];
  readonly collections: FetchCollection[] = [];
  library: LibraryDestination | undefined;
  private files = 0;

  constructor(private readonly request: z.output<typeof fetchBody>) {}

  target(one: z.output<typeof target>): void {
    const { type } = one.destination;
    const isLibrary = type === 'library' || type === 'library_folder';
    if (isLibrary) this.library = parse(libraryDestination, one.destination);
    else if (type !== 'hdas' && type !== 'hdca') {
      throw uploadErrors('not-offered', {
        what: `Uploading into a destination of type "${type}"`,
        mend: 'Upload into a history: as datasets (type "hdas") or a collection (type "hdca"); or into a library (type "library_folder").',
      });
    }
    const inLibrary = isLibrary ? { around: [], isNamed: false, inLibrary: true } : undefined;
    const place = type === 'hdca' ? this.collection(one) : inLibrary;
    const archive = archiveOf(one);
    if (archive !== undefined) {
      // What comes out of it is told by the job, which knows one folder of a library.
      const around = { around: [], ...(isLibrary ? {} : place), isNamed: false };
      this.add(parse(element, { ...one, name: undefined, tags: undefined }), one, around);
      return;
    }
    const elements = one.elements ?? one.items;
    if (!elements) throw uploadErrors('bad-request', { reason: 'a target has neither elements nor elements_from' });
    this.walk(elements, one, place);
  }

  private collection(one: z.output<typeof target>): PlannedPlace {
    if (!one.collection_type) {
      throw uploadErrors('bad-request', { reason: 'a target of type "hdca" needs its collection_type' });
    }
    ranksOf(one.collection_type);
    const name = `collection${this.collections.length}`;
    const shown = one.name == null || one.name === '' ? 'unnamed collection' : String(one.name);
    const sheet = sheetOf(one, one.collection_type);
    const made = { name, label: shown, collectionType: one.collection_type, tags: one.tags ?? [] };
    this.collections.push({ ...made, ...(sheet ? { sheet } : {}) });
    const mayFail = this.request.allow_failed_collections ?? false;
    return { collection: name, around: [], isNamed: true, ...(mayFail ? { mayFail } : {}) };
  }

  private walk(elements: readonly unknown[], above: Ways, place: PlannedPlace | undefined, depth = 0): void {
    if (depth > DEPTH_MAX)
      throw uploadErrors('bad-request', { reason: `elements are nested deeper than ${DEPTH_MAX}` });
    for (const given of elements) {
      const one = parse(element, given);
      const inner = one.elements ?? one.items;
      if (!inner) {
        this.add(one, above, place);
        continue;
      }
      // In a history there are no lists in lists: what is in them stands there by itself.
      const around = place && [...place.around, named(one)];
      this.walk(inner, { ...above, ...chosen(one) }, place && { ...place, around: around ?? [] }, depth + 1);
    }
  }

  private add(one: Element, above: Ways, place: PlannedPlace | undefined): void {
    if (this.items.length >= FETCH_ITEMS_MAX) {
      throw uploadErrors('bad-request', { reason: `it names more than ${FETCH_ITEMS_MAX} files` });
    }
    const composite = one.composite == null ? undefined : this.composite(one);
    if (!one.src) throw uploadErrors('bad-request', { reason: 'an element has neither a src nor elements' });
    const source = composite?.source ?? sourceOf({ ...one, src: one.src }, () => this.files++);
    const extra = composite?.extra ?? this.extra(one.extra_files);
    const archive = archiveOf(one);
    const hashes = hashesOf(one);
    // What is said of one file counts, null included.
    const way = (name: keyof Ways) =>
      (one[name] === undefined ? (above[name] ?? this.request[name]) : one[name]) ?? false;
    const link = one.link_data_only ?? above.link_data_only ?? this.request.link_data_only ?? undefined;
    const inHistory = place?.inLibrary ? undefined : place;
    const at = inHistory ?? (archive && { around: [], isNamed: false });
    // Inline data can stay deferred only if its URL is short enough to be stored.
    const isInline = one.src === 'url' && one.url?.startsWith(BASE64) && !archive && extra.length === 0;
    const kept = isInline && way('deferred') ? lastingUri(one.url ?? '') : undefined;
    // A URL that ends in `/download` or in a number does not tell the file's name.
    const takesServerName =
      one.name == null && source.kind === 'url' && !/\.(?!(php|cgi|fcgi|aspx?|jsp)$)/.test(nameOf(source));
    this.items.push({
      name: composite?.name ?? (one.name == null ? nameOf(source) : String(one.name)),
      extension: one.ext || one.extension || 'auto',
      genomeBuild: one.dbkey || '?',
      toPosixLines: way('to_posix_lines'),
      spaceToTab: way('space_to_tab'),
      autoDecompress: way('auto_decompress'),
      ...(one.info ? { info: one.info } : {}),
      tags: one.tags ?? [],
      source: kept === undefined ? source : { kind: 'url', url: kept },
      ...(extra.length > 0 ? { extra } : {}),
      ...(takesServerName ? { takesServerName } : {}),
      ...(composite ? { isPage: true } : {}),
      ...(at ? { place: at } : {}),
      ...(place?.inLibrary && !archive ? { folders: place.around } : {}),
      ...(archive ? { archive } : {}),
      ...(link === undefined ? {} : { link }),
      ...(way('deferred') ? { isDeferred: true } : {}),
      ...(hashes.length > 0 ? { hashes } : {}),
    });
  }

  /** Several files under the names that their datatype has for them. */
  private composite(one: Element): Pick<PlannedItem, 'name' | 'source'> & { extra: PlannedExtra } {
    const extension = one.ext || one.extension || 'auto';
    const files = compositeFiles(extension);
    if (files === undefined) {
      throw uploadErrors('bad-request', { reason: `a dataset of type "${extension}" is not made of several files` });
    }
    const { elements, items } = parse(z.object(within), one.composite);
    const given = (elements ?? items ?? []).map((part) => parse(compositePart, part));
    const { base_name: base } = parse(compositeMetadata, one.metadata);
    const names = given.map((part) => String(part.name ?? part.url ?? ''));
    const assigned = assignFiles(files, names, base ?? 'RgeneticsData');
    if ('problem' in assigned) {
      throw uploadErrors('bad-request', {
        reason: `the dataset of type "${extension}" is not complete: ${assigned.problem}`,
      });
    }
    const extra = given.map((part, index) => ({
      path: assigned.names[index] ?? '',
      source: sourceOf(part, () => this.files++),
    }));
    const name = one.name == null || one.name === '' ? (base ?? 'Composite Dataset') : String(one.name);
    return { name, source: { kind: 'text', text: compositePage(name, assigned.names) }, extra };
  }

  /** Files beside the main one, in folders as they are nested. */
  private extra(given: unknown, folder: readonly string[] = []): PlannedExtra {
    if (given === undefined || given === null) return [];
    const { elements, items, src, ...own } = parse(extraLevel, given);
    const archive = archiveOf(own);
    if (archive !== undefined && src) {
      return [{ path: folder.join('/'), source: sourceOf({ ...own, src }, () => this.files++), archive }];
    }
    const extra = (elements ?? items ?? []).flatMap((one) => {
      const file = parse(extraFile, one);
      const path = [...folder, ...file.name.split('/')];
      if (path.length > DEPTH_MAX || path.some((part) => part === '' || part === '.' || part === '..')) {
        throw uploadErrors('bad-request', { reason: `the extra file "${file.name}" must be named by a relative path` });
      }
      if (!file.src) return this.extra(one, path);
      return [{ path: path.join('/'), source: sourceOf({ ...file, src: file.src }, () => this.files++) }];
    });
    if (extra.length > EXTRA_MAX) {
      throw uploadErrors('bad-request', { reason: `a dataset takes ${EXTRA_MAX} extra files` });
    }
    return extra;
  }
}

/** A row stands with its element, or with those of all others. What comes out of an archive is known later. */
function sheetOf({ column_definitions: columns, rows, elements, items }: z.output<typeof target>, type: string) {
  const said = (elements ?? items)?.map((one) => parse(rowElement, one));
  const own = (said ?? []).flatMap(({ name, row }) => (row && name != null ? [[String(name), row] as const] : []));
  const names = said?.flatMap(({ name }) => (name == null ? [] : [String(name)]));
  return checkedSheet(type, { columns, rows: { ...rows, ...Object.fromEntries(own) } }, names);
}

function named({ name }: Element): string {
  if (name == null || name === '')
    throw uploadErrors('bad-request', { reason: 'an element with elements has no name' });
  return String(name);
}

/** What an element wishes for those in it. */
function chosen(one: Ways): Ways {
  const said = (Object.keys(ways) as (keyof Ways)[]).filter((name) => one[name] !== undefined);
  return Object.fromEntries(said.map((name) => [name, one[name]]));
}

const ARCHIVES: Record<string, FetchArchive['kind'] | undefined> = { archive: 'archive', bagit_archive: 'bag' };

function archiveOf(one: Pick<Element, 'elements_from' | 'items_from' | 'fuzzy_root'>): FetchArchive | undefined {
  const from = one.elements_from ?? one.items_from;
  if (!from) return undefined;
  const kind = Object.hasOwn(ARCHIVES, from) ? ARCHIVES[from] : undefined;
  if (kind !== undefined) return { kind, dropsRoot: kind === 'archive' && (one.fuzzy_root ?? true) };
  throw uploadErrors('not-offered', {
    what: `Taking elements from "${from}"`,
    mend: 'Send an archive (elements_from "archive" or "bagit_archive"), or name each file.',
  });
}

const ALGORITHMS = ['md5', 'sha1', 'sha256', 'sha512'] as const;

/** In a list, or each under its name: `MD5`, `SHA-256`. */
function hashesOf(one: Element): FileHash[] {
  const plain = ['MD5', 'SHA-1', 'SHA-256', 'SHA-512'].flatMap((name) => {
    const value = one[name] ?? one[name.toLowerCase()];
    return typeof value === 'string' && value !== '' ? [{ hash_function: name, hash_value: value }] : [];
  });
  return [...(one.hashes ?? []), ...plain].map(({ hash_function: name, hash_value: value }) => {
    const algorithm = ALGORITHMS.find((known) => known === name.toLowerCase().replace('-', ''));
    if (algorithm === undefined || !/^[0-9a-f]+$/i.test(value.trim())) {
      throw uploadErrors('bad-request', { reason: `"${name.slice(0, 20)}" is no hash that can be compared` });
    }
    return { algorithm, value: value.trim() };
  });
}
