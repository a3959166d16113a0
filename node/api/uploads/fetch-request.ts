/**
 * Flattens the targets of /api/tools/fetch into a list of items and the collections that they form. A target sends its
 * elements to a history (`hdas`), a collection (`hdca`) or a library, and may nest them or extract archives. Uploaded
 * files are referenced by index, which the route resolves.
 */

import { z } from 'zod';
import { sampleSheetSchema } from '../../../protocol/account/entries.js';
import { removeUrlSecrets } from '../../../protocol/account/url-secrets.js';
import { splitCollectionType } from '../../data/collections/new-collection.js';
import { validateSampleSheet } from '../../data/collections/sample-sheet.js';
import { sampleSheetColumnsSchema } from '../../data/collections/sample-sheet-columns.js';
import { uploadErrors } from '../../data/datasets/errors.js';
import { getUrlIfSafeToStore, INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import { getJsonByteLength } from '../../data/datasets/outcome-size.js';
import type {
  FileHash,
  UploadArchiveExtractionOptions,
  UploadCollectionSpec,
  UploadExtraFile,
} from '../../jobs/job.js';
import { UPLOAD_EMPTY_LISTS_BYTES_MAX } from '../../jobs/rules/empty-lists.js';
import { UPLOAD_ITEMS_MAX } from '../../jobs/submit/submission.js';
import { compositeBaseNameSchema, planCompositeUpload } from '../../jobs/upload/composite-upload.js';
import type { PlannedUploadItem, PlannedUploadSource, PlannedUploadTarget } from '../../jobs/upload/planned-item.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { acceptJsonString, booleanParam, parseRequestInput } from '../http/validation.js';
import { getDefaultUploadName, parseUploadSource, uploadSourceFields } from './upload-source.js';

export interface PlannedFetchUpload {
  items: PlannedUploadItem[];
  collections: UploadCollectionSpec[];
  /** The destination library or library folder. Undefined for uploads into a history. */
  library: DataLibraryUploadDestination | undefined;
}

export type DataLibraryUploadDestination = z.output<typeof libraryDestination>;

/** Schema of a reference to an earlier resumable upload, as sent in `files_N|file_data`. */
export const resumableUploadRefSchema = z.object({
  session_id: z.string().max(200),
  name: z.string().max(1024).nullish(),
});

/** Maximum number of extra files per dataset. */
const EXTRA_MAX = 1000;
/** Maximum nesting depth of elements and of extra-file folders. */
const DEPTH_MAX = 10;
/** Maximum length of user-supplied dataset info, leaving space for the notes that the upload job adds. */
const INFO_CHARS_MAX = 2048;

/** Schema of an `elements` (or `items`) list. Entries may be nested, so each is validated when it is visited. */
const list = z.array(z.unknown()).max(UPLOAD_ITEMS_MAX).nullish();
const within = {
  elements: list,
  items: list,
  elements_from: z.string().max(50).nullish(),
  items_from: z.string().max(50).nullish(),
  fuzzy_root: booleanParam.nullish(),
};
const label = z.union([z.string().max(1024), z.number(), z.boolean()]).nullish();
const tags = normalizedTagListSchema.nullish();
/** Schema of `link_data_only`: a boolean, or `link_to_files` / `copy_files` as server folder imports send it. */
export const linkDataOnlySchema = z.union([
  booleanParam,
  z.enum(['link_to_files', 'copy_files']).transform((how) => how === 'link_to_files'),
]);
const uploadOptions = {
  auto_decompress: booleanParam.nullish(),
  to_posix_lines: booleanParam.nullish(),
  space_to_tab: booleanParam.nullish(),
  link_data_only: linkDataOnlySchema.nullish(),
  deferred: booleanParam.nullish(),
};

const element = z.looseObject({
  ...uploadSourceFields,
  src: uploadSourceFields.src.nullish(),
  ...within,
  ...uploadOptions,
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
  created_from_basename: z.string().max(1024).nullish(),
  extra_files: z.unknown().optional(),
  composite: z.unknown().optional(),
});
type Element = z.output<typeof element>;

const rowElement = z.looseObject({ name: label, row: sampleSheetSchema.shape.rows.valueType.nullish() });

const extraFile = z.object({
  ...uploadSourceFields,
  src: uploadSourceFields.src.nullish(),
  name: z
    .string()
    .max(255)
    .regex(/^[^\0\\]*$/, 'must be a relative path'),
});

const extraLevel = z.object({ ...uploadSourceFields, src: uploadSourceFields.src.nullish(), ...within });
const compositePart = z.object({ ...uploadSourceFields, name: label, space_to_tab: booleanParam.nullish() });
const compositeMetadata = z.object({ base_name: compositeBaseNameSchema });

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
  ...uploadSourceFields,
  src: uploadSourceFields.src.nullish(),
  ...within,
  ...uploadOptions,
  destination: z.looseObject({ type: z.string().max(50) }),
  collection_type: z.string().max(255).nullish(),
  name: label,
  tags,
  column_definitions: sampleSheetColumnsSchema.nullish(),
  rows: sampleSheetSchema.shape.rows.nullish(),
});

const fetchBody = z.object({
  targets: acceptJsonString(z.array(target).min(1).max(100)),
  ...uploadOptions,
  allow_failed_collections: booleanParam.nullish(),
});

type PlannedExtra = UploadExtraFile<PlannedUploadSource>[];
type UploadOptions = Partial<Record<keyof typeof uploadOptions, boolean | null | undefined>>;

/**
 * Parses a fetch request into the items, collections and library destination to upload.
 * @throws `api/bad-parameter`, `datasets/collection-type`, `uploads/bad-request`, `uploads/by-url`,
 * `uploads/not-offered`
 */
export function planFetchTargets(body: unknown): PlannedFetchUpload {
  const request = parseRequestInput(fetchBody, body);
  const planner = new Planner(request);
  for (const one of request.targets) planner.target(one);
  const { items, collections, library } = planner;
  if (items.length === 0 && collections.length === 0) {
    throw uploadErrors('bad-request', { reason: 'the targets contain no files to upload' });
  }
  if (library !== undefined && request.targets.length > 1) {
    throw uploadErrors('not-offered', {
      what: 'Combining a library upload with other targets',
      mend: 'Send one request for each library.',
    });
  }
  return { items, collections, library };
}

class Planner {
  readonly items: PlannedUploadItem[] = [];
  readonly collections: UploadCollectionSpec[] = [];
  library: DataLibraryUploadDestination | undefined;
  private files = 0;
  private emptyListBytes = 0;

  constructor(private readonly request: z.output<typeof fetchBody>) {}

  target(one: z.output<typeof target>): void {
    const { type } = one.destination;
    const isLibrary = type === 'library' || type === 'library_folder';
    if (isLibrary) this.library = parseRequestInput(libraryDestination, one.destination);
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
      // An archive's files are only known once the upload job runs, and that job can place them in only one library
      // folder.
      const around = { around: [], ...(isLibrary ? {} : place), isNamed: false };
      this.add(parseRequestInput(element, { ...one, name: undefined, tags: undefined }), one, around);
      return;
    }
    const elements = one.elements ?? one.items;
    if (!elements) throw uploadErrors('bad-request', { reason: 'a target has neither elements nor elements_from' });
    this.walk(elements, one, place);
  }

  private collection(one: z.output<typeof target>): PlannedUploadTarget {
    if (!one.collection_type) {
      throw uploadErrors('bad-request', { reason: 'a target of type "hdca" needs its collection_type' });
    }
    splitCollectionType(one.collection_type);
    const name = `collection${this.collections.length}`;
    const shown = one.name == null || one.name === '' ? 'unnamed collection' : String(one.name);
    const sheet = sheetOf(one, one.collection_type);
    const collection = { name, label: shown, collectionType: one.collection_type, tags: one.tags ?? [] };
    this.collections.push({ ...collection, ...(sheet ? { sheet } : {}) });
    const mayFail = this.request.allow_failed_collections ?? false;
    return { collection: name, around: [], isNamed: true, ...(mayFail ? { mayFail } : {}) };
  }

  private walk(
    elements: readonly unknown[],
    above: UploadOptions,
    place: PlannedUploadTarget | undefined,
    depth = 0,
  ): void {
    if (depth > DEPTH_MAX)
      throw uploadErrors('bad-request', { reason: `elements are nested deeper than ${DEPTH_MAX}` });
    for (const given of elements) {
      const one = parseRequestInput(element, given);
      const inner = one.elements ?? one.items;
      if (!inner) {
        this.add(one, above, place);
        continue;
      }
      // Outside a collection or library, nested elements are flattened into separate history datasets.
      const around = place && [...place.around, requireName(one)];
      if (inner.length === 0 && around) this.addEmptyList(place?.collection, around);
      this.walk(inner, { ...above, ...explicitOptions(one) }, place && { ...place, around: around ?? [] }, depth + 1);
    }
  }

  private addEmptyList(name: string | undefined, identifiers: string[]): void {
    const collection = this.collections.find((one) => one.name === name);
    if (collection === undefined) return;
    const list = { identifiers, before: this.items.length };
    this.emptyListBytes += getJsonByteLength(list);
    if (this.emptyListBytes > UPLOAD_EMPTY_LISTS_BYTES_MAX) {
      throw uploadErrors('bad-request', {
        reason: `its empty lists take more than ${UPLOAD_EMPTY_LISTS_BYTES_MAX} bytes; build such a collection with POST /api/dataset_collections`,
      });
    }
    collection.emptyLists ??= [];
    collection.emptyLists.push(list);
  }

  private add(one: Element, above: UploadOptions, place: PlannedUploadTarget | undefined): void {
    if (this.items.length >= UPLOAD_ITEMS_MAX) {
      throw uploadErrors('bad-request', { reason: `it names more than ${UPLOAD_ITEMS_MAX} files` });
    }
    const composite = one.composite == null ? undefined : this.composite(one);
    if (!one.src) throw uploadErrors('bad-request', { reason: 'an element has neither a src nor elements' });
    const source = composite?.source ?? parseUploadSource({ ...one, src: one.src }, () => this.files++);
    const extra = composite?.extra ?? this.extra(one.extra_files);
    const archive = archiveOf(one);
    const hashes = hashesOf(one);
    // An element's own option overrides inherited ones, even if it is null.
    const option = (name: keyof UploadOptions) =>
      (one[name] === undefined ? (above[name] ?? this.request[name]) : one[name]) ?? false;
    const link = one.link_data_only ?? above.link_data_only ?? this.request.link_data_only ?? undefined;
    const inHistory = place?.inLibrary ? undefined : place;
    const at = inHistory ?? (archive && { around: [], isNamed: false });
    // Inline data can stay deferred only if its URL is short enough to be stored.
    const isInline =
      one.src === 'url' && one.url?.startsWith(INLINE_BASE64_URL_SCHEME) && !archive && extra.length === 0;
    const deferredUri = isInline && option('deferred') ? getUrlIfSafeToStore(one.url ?? '') : undefined;
    // A URL that ends in `/download` or in a number does not tell the file's name.
    const takesServerName =
      one.name == null &&
      source.kind === 'url' &&
      !/\.(?!(php|cgi|fcgi|aspx?|jsp)$)/.test(getDefaultUploadName(source));
    this.items.push({
      name: one.name == null ? getDefaultUploadName(source) : String(one.name),
      extension: one.ext || one.extension || 'auto',
      genomeBuild: one.dbkey || '?',
      toPosixLines: option('to_posix_lines'),
      spaceToTab: option('space_to_tab'),
      autoDecompress: option('auto_decompress'),
      ...(one.info ? { info: one.info } : {}),
      tags: one.tags ?? [],
      source: deferredUri === undefined ? source : { kind: 'url', url: deferredUri },
      ...(extra.length > 0 ? { extra } : {}),
      ...(takesServerName ? { takesServerName } : {}),
      ...composite,
      ...(one.created_from_basename ? { createdFrom: one.created_from_basename } : {}),
      ...(at ? { place: at } : {}),
      ...(place?.inLibrary && !archive ? { folders: place.around } : {}),
      ...(archive ? { archive } : {}),
      ...(link === undefined ? {} : { link }),
      ...(option('deferred') ? { isDeferred: true } : {}),
      ...(hashes.length > 0 ? { hashes } : {}),
    });
  }

  private composite(one: Element) {
    const { elements, items } = parseRequestInput(z.object(within), one.composite);
    const { base_name: baseName } = parseRequestInput(compositeMetadata, one.metadata);
    const parts = (elements ?? items ?? []).map((given) => {
      const part = parseRequestInput(compositePart, given);
      const source = parseUploadSource(part, () => this.files++);
      return {
        name: String(part.name ?? removeUrlSecrets(part.url ?? '')),
        source,
        spaceToTab: part.space_to_tab ?? false,
      };
    });
    const name = String(one.name ?? '') || (baseName ?? 'Composite Dataset');
    return planCompositeUpload({ extension: one.ext || one.extension || 'auto', name, baseName, parts });
  }

  /** Plans a dataset's extra files, turning nested elements into folders. */
  private extra(given: unknown, folder: readonly string[] = []): PlannedExtra {
    if (given === undefined || given === null) return [];
    const { elements, items, src, ...own } = parseRequestInput(extraLevel, given);
    const archive = archiveOf(own);
    if (archive !== undefined && src) {
      return [{ path: folder.join('/'), source: parseUploadSource({ ...own, src }, () => this.files++), archive }];
    }
    const extra = (elements ?? items ?? []).flatMap((one) => {
      const file = parseRequestInput(extraFile, one);
      const path = [...folder, ...file.name.split('/')];
      if (path.length > DEPTH_MAX || path.some((part) => part === '' || part === '.' || part === '..')) {
        throw uploadErrors('bad-request', { reason: `the extra file "${file.name}" must be named by a relative path` });
      }
      if (!file.src) return this.extra(one, path);
      return [{ path: path.join('/'), source: parseUploadSource({ ...file, src: file.src }, () => this.files++) }];
    });
    if (extra.length > EXTRA_MAX) {
      throw uploadErrors('bad-request', { reason: `a dataset can have at most ${EXTRA_MAX} extra files` });
    }
    return extra;
  }
}

/**
 * Builds a target's sample sheet from `rows` and each element's `row`. An archive's element names are not known yet.
 */
function sheetOf({ column_definitions: columns, rows, elements, items }: z.output<typeof target>, type: string) {
  const given = (elements ?? items)?.map((one) => parseRequestInput(rowElement, one));
  const own = (given ?? []).flatMap(({ name, row }) => (row && name != null ? [[String(name), row] as const] : []));
  const names = given?.flatMap(({ name }) => (name == null ? [] : [String(name)]));
  return validateSampleSheet(type, { columns, rows: { ...rows, ...Object.fromEntries(own) } }, names);
}

function requireName({ name }: Element): string {
  if (name == null || name === '')
    throw uploadErrors('bad-request', { reason: 'an element that contains nested elements has no name' });
  return String(name);
}

/** Returns the upload options that an element sets explicitly, which its nested elements inherit. */
function explicitOptions(one: UploadOptions): UploadOptions {
  const given = (Object.keys(uploadOptions) as (keyof UploadOptions)[]).filter((name) => one[name] !== undefined);
  return Object.fromEntries(given.map((name) => [name, one[name]]));
}

const ARCHIVES: Record<string, UploadArchiveExtractionOptions['kind'] | undefined> = {
  archive: 'archive',
  bagit: 'bag',
  bagit_archive: 'bag',
};

function archiveOf(
  one: Pick<Element, 'elements_from' | 'items_from' | 'fuzzy_root'>,
): UploadArchiveExtractionOptions | undefined {
  const from = one.elements_from ?? one.items_from;
  if (!from) return undefined;
  const kind = Object.hasOwn(ARCHIVES, from) ? ARCHIVES[from] : undefined;
  if (kind !== undefined) return { kind, dropsRoot: kind === 'archive' && (one.fuzzy_root ?? true) };
  throw uploadErrors('not-offered', {
    what: `Importing elements from "${from}"`,
    mend: 'Send an archive (elements_from "archive" or "bagit_archive"), or name each file.',
  });
}

const ALGORITHMS = ['md5', 'sha1', 'sha256', 'sha512'] as const;

/** Collects an element's expected checksums from `hashes` and from fields such as `MD5` and `SHA-256`. */
function hashesOf(one: Element): FileHash[] {
  const plain = ['MD5', 'SHA-1', 'SHA-256', 'SHA-512'].flatMap((name) => {
    const value = one[name] ?? one[name.toLowerCase()];
    return typeof value === 'string' && value !== '' ? [{ hash_function: name, hash_value: value }] : [];
  });
  return [...(one.hashes ?? []), ...plain].map(({ hash_function: name, hash_value: value }) => {
    const algorithm = ALGORITHMS.find((known) => known === name.toLowerCase().replace('-', ''));
    // As in Galaxy, a value that is not hexadecimal is accepted, and fails its dataset like any other mismatch.
    if (algorithm === undefined || !/^[!-~]{1,128}$/.test(value.trim())) {
      throw uploadErrors('bad-request', {
        reason: `the "${name.slice(0, 20)}" checksum is invalid: use MD5, SHA-1, SHA-256 or SHA-512 with a hexadecimal value`,
      });
    }
    return { algorithm, value: value.trim() };
  });
}
