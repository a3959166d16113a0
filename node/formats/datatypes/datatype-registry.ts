/** The datatype registry, which implements `Datatypes`. It is immutable, so one instance per process suffices. */
import { getAcceptingFormats } from './accepted-as.js';
import type { Datatype, Datatypes, FileLineCountingLimits } from './datatypes.js';
import { DATATYPE_TABLE, type DatatypeTableRow } from './datatypes-table.js';
import { DEFAULT_FILE_INSPECTION_LIMITS, inspectFile, stripCompressionSuffix } from './inspect.js';
import { sniffFile } from './sniff.js';
import { validateFile } from './validation.js';

/** Placeholder extensions, which mean that the datatype is detected once the content exists. */
const UNDECIDED = new Set(['', 'auto', '_sniff_']);

export function createDatatypes(defaults: FileLineCountingLimits = DEFAULT_FILE_INSPECTION_LIMITS): Datatypes {
  const rows = new Map(DATATYPE_TABLE.map((row) => [row.extension, row]));
  const types = new Map(DATATYPE_TABLE.map((row) => [row.extension, datatype(row, rows)]));
  const all = [...types.values()].sort((a, b) => (a.extension < b.extension ? -1 : 1));
  const lineage = (extension: string) => [extension, ...(types.get(extension)?.parents ?? ['data'])];
  const accepted = new Map(all.map(({ extension }) => [extension, getAcceptingFormats(types, extension)]));
  return {
    all: () => all,
    get: (extension) => types.get(extension.toLowerCase()),
    accepts(formats, extension) {
      if (UNDECIDED.has(extension)) return true;
      const kinds = accepted.get(extension.toLowerCase()) ?? lineage(extension.toLowerCase());
      return formats.some((format) => format === 'data' || kinds.includes(format.toLowerCase()));
    },
    sniff: sniffFile,
    async inspect(file, extension, limits = defaults) {
      const decided = UNDECIDED.has(extension) ? await sniffFile(file) : extension;
      const kind = { extension: decided, lineage: lineage(stripCompressionSuffix(decided.toLowerCase())) };
      const seen = await inspectFile(file, kind, limits);
      return limits.validates ? { ...seen, validation: await validateFile(file, kind, limits.countedBytesMax) } : seen;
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
