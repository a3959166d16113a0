/** The datatype registry, which implements `Datatypes`. Only the sites' own datatypes in it can change. */
import { getAcceptingFormats } from './accepted-as.js';
import type { Datatype, Datatypes, FileLineCountingLimits } from './datatypes.js';
import { DATATYPE_TABLE, type DatatypeTableRow } from './datatypes-table.js';
import { DEFAULT_FILE_INSPECTION_LIMITS, inspectFile, stripCompressionSuffix } from './inspect.js';
import { detectHeaderMetadata } from './metadata/header-metadata.js';
import { splitMetadata } from './metadata/large-values.js';
import { SiteDatatypes } from './site-datatypes.js';
import { sniffFile } from './sniff.js';
import { validateFile } from './validation.js';

/** Placeholder extensions, which mean that the datatype is detected once the content exists. */
const UNDECIDED = new Set(['', 'auto', '_sniff_']);

export function createDatatypes(
  defaults: FileLineCountingLimits = DEFAULT_FILE_INSPECTION_LIMITS,
): Datatypes & { site: SiteDatatypes } {
  const rows = new Map(DATATYPE_TABLE.map((row) => [row.extension, row]));
  const types = new Map(DATATYPE_TABLE.map((row) => [row.extension, datatype(row, rows)]));
  const all = [...types.values()];
  const lineage = (extension: string) => [extension, ...(types.get(extension)?.parents ?? ['data'])];
  const accepted = new Map(all.map(({ extension }) => [extension, getAcceptingFormats(types, extension)]));
  const site = new SiteDatatypes(types);
  const get = (extension: string) => site.get(extension.toLowerCase());
  const withoutAlias = (format: string): string => {
    const type = site.get(format);
    return type?.isAlias ? withoutAlias(type.parents[0] ?? 'data') : format;
  };
  return {
    site,
    all: () => [...all, ...site.listDeclared()].sort((a, b) => (a.extension < b.extension ? -1 : 1)),
    get,
    accepts(formats, extension) {
      if (UNDECIDED.has(extension)) return true;
      const name = extension.toLowerCase();
      const kinds = accepted.get(name) ?? (site.get(name) ? getAcceptingFormats(site, name) : lineage(name));
      return formats.some((format) => format === 'data' || kinds.includes(withoutAlias(format.toLowerCase())));
    },
    sniff: sniffFile,
    async inspect(file, extension, limits = defaults) {
      const decided = UNDECIDED.has(extension) ? await sniffFile(file) : extension;
      const base = get(decided)?.base ?? decided;
      const kind = { extension: base, lineage: lineage(stripCompressionSuffix(base.toLowerCase())) };
      const found = await inspectFile(file, kind, limits);
      const header = found.state === 'ok' && (await detectHeaderMetadata(file, kind.lineage));
      const { logged, large } = splitMetadata({ ...found.metadata, ...header });
      const seen = {
        ...found,
        extension: decided,
        metadata: logged,
        ...(Object.keys(large).length > 0 && { largeMetadata: large }),
      };
      if (!limits.validates) return seen;
      return {
        ...seen,
        validation: { ...(await validateFile(file, kind, limits.countedBytesMax)), extension: decided },
      };
    },
  };
}

function datatype(row: DatatypeTableRow, rows: ReadonlyMap<string, DatatypeTableRow>): Datatype {
  const parents: string[] = [];
  for (let parent = row.parent; parent !== undefined; parent = rows.get(parent)?.parent) parents.push(parent);
  return {
    extension: row.extension,
    description: row.description,
    mimetype: row.mimetype,
    className: row.className,
    parents,
    displayInUpload: row.displayInUpload,
    ...(row.edamFormat === undefined ? {} : { edamFormat: row.edamFormat }),
    ...(row.edamData === undefined ? {} : { edamData: row.edamData }),
  };
}
