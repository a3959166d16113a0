/** Readers that detect the metadata of text datatypes from their lines, by Galaxy's rules. No I/O. */
import type { JsonObject, JsonValue } from '../../../../protocol/account/entry.js';
import { parseUserJson } from '../../../../protocol/runtime/input/json.js';
import { UntrustedInputLimitTracker } from '../../../../protocol/runtime/input/limits.js';
import { detectTableCellType } from '../columns.js';

export interface MetadataLineReader {
  /** Takes the next line, and returns `done` if it needs no more. */
  add(line: string): 'done' | undefined;
  end(): JsonObject;
}

/** The file has far more names than metadata can hold, so reading it further would only use memory. */
export class TooManyNamesError extends Error {}

const NAME_SET_CHARS_MAX = 16 * 1024 * 1024;
/** A JSON file is parsed as a whole. */
const JSON_CHARS_MAX = 32 * 1024 * 1024;
/** The number of lines from which Galaxy takes the attributes of a GFF file. */
const GFF_LINES = 200;

/** Distinct names in the order of their first appearance. */
class NameSet {
  private readonly names = new Set<string>();
  private chars = 0;

  add(name: string | undefined): void {
    if (name === undefined || this.names.has(name)) return;
    this.chars += name.length + 1;
    if (this.chars > NAME_SET_CHARS_MAX) throw new TooManyNamesError();
    // Copy the name, because a slice keeps its whole chunk of the file in memory.
    this.names.add(Buffer.from(name).toString());
  }

  list(): string[] {
    return [...this.names];
  }
}

function fromFirstLine(read: (line: string) => JsonObject): MetadataLineReader {
  let fields: JsonObject = {};
  return {
    add(line) {
      fields = read(line);
      return 'done';
    },
    end: () => fields,
  };
}

function leadingNumber(field: string): () => MetadataLineReader {
  return () =>
    fromFirstLine((line) => {
      const digits = /^\s*(\d{1,15})(?:\s|$)/.exec(line)?.[1];
      return digits === undefined ? {} : { [field]: Number(digits) };
    });
}

function matchingLines(field: string, pattern: RegExp): () => MetadataLineReader {
  return () => {
    let count = 0;
    return {
      add(line) {
        if (pattern.test(line)) count += 1;
      },
      end: () => ({ [field]: count }),
    };
  };
}

function distinctNames(field: string, nameIn: (line: string) => string | undefined): () => MetadataLineReader {
  return () => {
    const names = new NameSet();
    return {
      add(line) {
        names.add(nameIn(line));
      },
      end: () => ({ [field]: names.list().sort() }),
    };
  };
}

/** Reads mothur's OTU tables, in which a row starts with a label and, in a shared file, a group. */
function otuReader(hasGroups: boolean): MetadataLineReader {
  const [labels, groups] = [new NameSet(), new NameSet()];
  let otus: string[] | undefined;
  let columns = 0;
  let rows = 0;
  return {
    add(line) {
      const cells = line.split('\t');
      otus ??= cells.slice(2).sort();
      const [label = '', group] = cells;
      if (group === undefined || (hasGroups ? label === 'label' && group === 'Group' : label.startsWith('@'))) return;
      rows += 1;
      columns = Math.max(columns, cells.length);
      labels.add(label);
      if (hasGroups) groups.add(group);
    },
    end: () => ({
      data_lines: rows,
      columns,
      labels: labels.list().sort(),
      otulabels: otus ?? [],
      ...(hasGroups ? { groups: groups.list().sort() } : {}),
    }),
  };
}

/** Returns the counts of a table whose first line is a header. */
export function getCountsBelowHeader({ data_lines: rows, comment_lines: comments }: JsonObject): JsonObject {
  const isCounted = typeof rows === 'number' && typeof comments === 'number';
  return { comment_lines: 1, ...(isCounted ? { data_lines: Math.max(0, rows + comments - 1) } : {}) };
}

function mafReader(): MetadataLineReader {
  const species = new NameSet();
  let blocks = 0;
  return {
    add(line) {
      if (/^a(?:\s|$)/.test(line)) blocks += 1;
      else species.add(/^s\s+([^\s.]+)/.exec(line)?.[1]);
    },
    end: () => ({ species: species.list(), blocks }),
  };
}

function gffReader(): MetadataLineReader {
  const types = new Map<string, string>();
  let lines = 0;
  return {
    add(line) {
      const cells = line.split('\t');
      const isFeature = !line.startsWith('#') && cells.length === 9 && /^\d+$/.test(`${cells[3]}${cells[4]}`);
      for (const [name, value] of isFeature ? splitGffAttributes(cells[8] ?? '') : []) {
        const found = detectTableCellType(value, ',');
        const type = found === 'int' || (found === 'float' && !/^na$/i.test(value)) ? found : 'str';
        types.set(name, (types.get(name) ?? type) === type ? type : 'str');
      }
      lines += 1;
      return lines >= GFF_LINES ? 'done' : undefined;
    },
    end: () => ({ attributes: types.size, attribute_types: Object.fromEntries(types) }),
  };
}

/** Splits GFF3's `name=value` and GTF's `name "value"` pairs. Any other text is the `group` of the first GFF. */
function splitGffAttributes(text: string): [name: string, value: string][] {
  const pairs = text.split(';').flatMap((pair): [string, string][] => {
    const [name = '', value] = pair.split(pair.includes('=') ? '=' : '"');
    return value === undefined || name.trim() === '' ? [] : [[name.trim(), value.replaceAll('"', '').trim()]];
  });
  return pairs.length > 0 ? pairs : [['group', text]];
}

/** Parses the whole file as JSON, without the part that `trim` removes. */
function jsonReader(describe: (document: JsonValue) => JsonObject, trim = (text: string) => text): MetadataLineReader {
  let text = '';
  return {
    add(line) {
      text += line;
      return text.length > JSON_CHARS_MAX ? 'done' : undefined;
    },
    end() {
      const budget = new UntrustedInputLimitTracker('importItem', 'The file');
      try {
        return describe(parseUserJson(trim(text), budget) as JsonValue);
      } catch {
        return {};
      }
    },
  };
}

/** The matrix is most of a BIOM file, and no field comes from it. */
function withoutBiomMatrix(text: string): string {
  return text.replace(/"data"\s*:\s*\[[^"{}]*\]/, '"data":[]');
}

function describeImgtLibrary(library: JsonValue): JsonObject {
  if (!Array.isArray(library)) return {};
  const names = library
    .map(asObject)
    .flatMap(({ taxonId, speciesNames }) =>
      typeof taxonId === 'number' && Array.isArray(speciesNames) ? [`${taxonId}: ${speciesNames.join(',')}`] : [],
    );
  return { taxon_names: names };
}

function asObject(value: JsonValue | undefined): JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : {};
}

function describeBiomTable(document: JsonValue): JsonObject {
  const table = asObject(document);
  if (!Array.isArray(table.rows) || !Array.isArray(table.columns)) return {};
  const plain = (value: JsonValue | undefined) => (typeof value === 'object' ? null : (value ?? null));
  const idsOf = (items: JsonValue[]) => items.map((item) => plain(asObject(item).id));
  const headers = table.columns.flatMap((column) =>
    Object.entries(asObject(asObject(column).metadata)).flatMap(([name, value]) => (value === null ? [] : [name])),
  );
  const copied = 'matrix_element_type format generated_by matrix_type format_url date type id'.split(' ');
  return {
    ...Object.fromEntries(copied.map((name) => [`table_${name}`, plain(table[name])])),
    table_shape: Array.isArray(table.shape) ? table.shape.map(plain) : [],
    table_rows: idsOf(table.rows),
    table_columns: idsOf(table.columns),
    table_column_metadata_headers: [...new Set(headers)].sort(),
  };
}

const readChains = distinctNames('chain_ids', (line) => /^(?:ATOM {2}|HETATM).{15}(\S)/.exec(line)?.[1]);
const readMoleculeLines = matchingLines('number_of_molecules', /^\s*[^\s#]/);

/** Creates the reader of a datatype and its descendants. `known` holds the file's line counts and columns. */
export const LINE_READERS = new Map<string, (known: JsonObject) => MetadataLineReader>([
  ['mothur.otu', () => otuReader(false)],
  ['mothur.shared', () => otuReader(true)],
  ['mothur.groups', distinctNames('groups', (line) => line.split('\t', 2)[1])],
  [
    'mothur.count_table',
    (known) => fromFirstLine((line) => ({ ...getCountsBelowHeader(known), groups: line.split('\t').slice(2) })),
  ],
  ['mothur.dist', leadingNumber('sequence_count')],
  ['mothur.sff.flow', leadingNumber('flow_values')],
  ['phylip', leadingNumber('sequences')],
  ['maf', mafReader],
  ['gff', gffReader],
  ['biom1', () => jsonReader(describeBiomTable, withoutBiomMatrix)],
  ['imgt.json', () => jsonReader(describeImgtLibrary)],
  ['sdf', matchingLines('number_of_molecules', /^\${4}$/)],
  ['mol', () => fromFirstLine(() => ({ number_of_molecules: 1 }))],
  ['mol2', matchingLines('number_of_molecules', /@<TRIPOS>MOLECULE/)],
  ['cml', matchingLines('number_of_molecules', /^\s*<molecule/)],
  ['smi', readMoleculeLines],
  ['inchi', readMoleculeLines],
  ['pdb', readChains],
  ['pqr', readChains],
  ['cm', matchingLines('number_of_models', /^INFERNAL/)],
  ['stockholm', matchingLines('number_of_models', /^#\sSTOCKHOLM\s1\.0/)],
  ['xmfa', matchingLines('number_of_models', /^#Sequence\d+Entry/)],
]);
