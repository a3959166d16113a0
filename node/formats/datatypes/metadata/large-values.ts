/**
 * Divides metadata between the account log, which every holder replicates, and a file for the large values. Also tells
 * from a log's values which fields may not be whole there, because no release has marked them. No I/O.
 */
import type { JsonObject, JsonValue } from '../../../../protocol/account/entry.js';
import { getMetadataFields, stripCompressionSuffix } from '../metadata-names.js';

/** The log has the types of this many columns, and lists of this many names. */
const LOGGED_ITEMS_MAX = 250;
/** Maximum JSON size of a longer list in the log. */
const LOGGED_LIST_BYTES_MAX = 8 * 1024;
const LOGGED_BYTES_MAX = 30 * 1024;
/** Releases up to 0.6.0 cut the names of columns and samples to this length, and SnpEff's tracks to this number. */
const CUT_LENGTH = 100;

export interface SplitMetadata {
  logged: JsonObject;
  /** The whole values of the fields that `logged` lacks, or that look shortened there. */
  large: JsonObject;
}

export function splitMetadata(all: JsonObject): SplitMetadata {
  const shortened = { ...all };
  const { column_types: types, column_names: names } = all;
  if (Array.isArray(types)) shortened.column_types = types.slice(0, LOGGED_ITEMS_MAX);
  // A narrow table need not have names, so their absence from the log would go unnoticed.
  if (Array.isArray(names) && names.length <= LOGGED_ITEMS_MAX && sizeOf(names) > LOGGED_BYTES_MAX)
    shortened.column_names = names.map((name) => String(name).slice(0, CUT_LENGTH));
  const sizes = Object.entries(shortened).map(([name, value]) => ({ name, value, size: sizeOf([name, value]) }));
  const omitted = new Set<string>();
  let total = 0;
  for (const { name, value, size } of sizes.sort((a, b) => a.size - b.size)) {
    const isLongList = Array.isArray(value) && value.length > LOGGED_ITEMS_MAX && size > LOGGED_LIST_BYTES_MAX;
    if (isLongList || total + size > LOGGED_BYTES_MAX) omitted.add(name);
    else total += size;
  }
  const logged = Object.fromEntries(Object.entries(shortened).filter(([name]) => !omitted.has(name)));
  const doubtful = listShortenedFields(logged);
  const isLarge = (name: string) =>
    omitted.has(name) || doubtful.includes(name) || sizeOf(all[name]) !== sizeOf(logged[name]);
  return { logged, large: Object.fromEntries(Object.entries(all).filter(([name]) => isLarge(name))) };
}

/** Lists the fields whose values look like the start of a longer list, or have items that look cut. */
export function listShortenedFields(metadata: JsonObject): string[] {
  const countOf = (name: string) => (Array.isArray(metadata[name]) ? metadata[name].length : undefined);
  const hasCutItem = (name: string) =>
    Array.isArray(metadata[name]) && metadata[name].some((item) => String(item).length === CUT_LENGTH);
  const isShortened = {
    column_types: countOf('column_types') === LOGGED_ITEMS_MAX && Number(metadata.columns) > LOGGED_ITEMS_MAX,
    column_names: hasCutItem('column_names'),
    sample_names: hasCutItem('sample_names'),
    // The samples come last in a VCF header, so the header may not have been read to its end.
    contigs: 'contigs' in metadata && !('sample_names' in metadata),
    regulation: countOf('regulation') === CUT_LENGTH,
    annotation: 'bgzip' in metadata && countOf('annotation') === 0,
  };
  return Object.entries(isShortened).flatMap(([name, is]) => (is ? [name] : []));
}

/** Lists the fields that the file of a dataset with content has, but that `metadata` lacks. */
export function listOmittedFields(extension: string, metadata: JsonObject): string[] {
  const fields = getMetadataFields(stripCompressionSuffix(extension));
  const isInFile = (name: string) => {
    if (name === 'column_names' && Number(metadata.columns) > LOGGED_ITEMS_MAX) return true;
    // HDF5 formats have a list of members for each of their optional tables.
    const count = metadata[name.replace(/_(?:layers|names)$/, '_count')];
    return fields[name]?.mayBeOmitted ?? Number(count) > 0;
  };
  return Object.keys(fields).filter((name) => !Object.hasOwn(metadata, name) && isInFile(name));
}

/** Returns `metadata` with its shortened lists completed from `whole`. Items that differ may have been set, and stay. */
export function completeShortenedFields(metadata: JsonObject, whole: JsonObject): JsonObject {
  const completed = listShortenedFields(metadata).flatMap((name) => {
    const [start, list] = [metadata[name], whole[name]];
    if (!Array.isArray(start) || !Array.isArray(list) || list.length < start.length) return [];
    return [[name, list.map((item, at) => (String(item).startsWith(String(start[at] ?? '')) ? item : start[at]))]];
  });
  return { ...metadata, ...Object.fromEntries(completed) };
}

function sizeOf(value: JsonValue | undefined): number {
  return Buffer.byteLength(JSON.stringify(value ?? null));
}
