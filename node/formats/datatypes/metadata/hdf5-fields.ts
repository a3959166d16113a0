/** Finds Galaxy's metadata fields in an open HDF5 file. Reads names, shapes and attributes, but never a matrix. */
import { isUtf8 } from 'node:buffer';
import { Dataset, type Entity, Group } from 'h5wasm';
import type { JsonObject, JsonValue } from '../../../../protocol/account/entry.js';
import type { Hdf5Format } from './hdf5-metadata.js';

/** More row names than this could exceed the limits of the reading thread, which would lose all fields. */
const ROW_NAMES_MAX = 250_000;

const pathField = (path: string) => path.replace(/[-.]/g, '_');

/** The character as which the library reads each byte of a fixed-length ASCII string. */
const BYTE_CHARACTERS = new TextDecoder('ascii').decode(Uint8Array.from({ length: 256 }, (_, byte) => byte));

/** The library reads strings that are declared as ASCII byte by byte, but h5py's users store UTF-8 in them. */
function decodeText(text: string): string {
  if (/^[ -~]*$/.test(text)) return text;
  const bytes = Array.from(text, (one) => (one <= '\xff' ? one.charCodeAt(0) : BYTE_CHARACTERS.indexOf(one)));
  return bytes.includes(-1) || !isUtf8(Buffer.from(bytes)) ? text : Buffer.from(bytes).toString();
}

function getAttribute(owner: Entity | null, name: string): JsonValue | undefined {
  if (!(owner instanceof Group || owner instanceof Dataset) || !Object.hasOwn(owner.attrs, name)) return undefined;
  return owner.attrs[name]?.json_value ?? undefined;
}

/** Returns the attributes that hold text. Some writers store a text as an array of one. */
function getTexts(root: Group, names: string): JsonObject {
  const texts = names.split(' ').flatMap((name) => {
    const [text] = [getAttribute(root, name)].flat();
    return typeof text === 'string' ? [[pathField(name).toLowerCase(), decodeText(text)]] : [];
  });
  return Object.fromEntries(texts);
}

function asIntegers(value: JsonValue | undefined): number[] | undefined {
  return Array.isArray(value) && value.every(Number.isSafeInteger) ? value.map(Number) : undefined;
}

function getShape(entity: Entity | null): number[] | undefined {
  return entity instanceof Dataset ? (entity.shape ?? undefined) : undefined;
}

/** Lists the members of a group, or the columns of an array of records, as AnnData wrote its tables before 0.7. */
function listMembers(entity: Entity | null): string[] {
  if (entity instanceof Dataset) return entity.metadata.compound_type?.members.map(({ name }) => name) ?? [];
  return entity instanceof Group ? entity.keys() : [];
}

/** Returns the array that has an element for each row of an AnnData table. */
function findRows(table: Entity | null): Entity | null {
  if (!(table instanceof Group)) return table;
  const name = getAttribute(table, 'index') ?? getAttribute(table, '_index');
  const index = typeof name === 'string' ? table.get(name) : null;
  // A nullable index is a group of its values and a mask.
  return index instanceof Group ? index.get('values') : index;
}

function readRowNames(rows: Entity | null): string[] | undefined {
  const [count = Infinity, width] = getShape(rows) ?? [];
  if (!(rows instanceof Dataset) || count > ROW_NAMES_MAX || width !== undefined) return undefined;
  // A virtual array whose source file is missing reads as empty texts.
  if (rows.metadata.virtual_sources?.length) return undefined;
  const columns = listMembers(rows);
  const column = columns.indexOf(columns.includes('index') ? 'index' : '_index');
  try {
    const values = count === 0 ? [] : rows.json_value;
    if (!Array.isArray(values)) return undefined;
    const names = values.map((value) => (Array.isArray(value) ? value[column] : value));
    return names.every((name) => typeof name === 'string') ? names.map(decodeText) : undefined;
  } catch {
    // The other fields are still valid if, for example, the library lacks the array's compression.
    return undefined;
  }
}

function describeAnnData(root: Group): JsonObject {
  const top = root.keys();
  const fields = getTexts(root, 'title description url doi creation_date');
  for (const path of ['obs', 'obsm', 'raw.var', 'var', 'varm', 'uns'].filter((one) => top.includes(one))) {
    const table = root.get(path);
    const members = listMembers(table);
    fields[`${pathField(path)}_layers`] = members;
    fields[`${pathField(path)}_count`] = members.length;
    if (/^(?:obs|var|raw\.var)$/.test(path)) fields[`${pathField(path)}_size`] = getShape(findRows(table))?.[0] ?? 0;
  }
  const matrix = root.get('X');
  const shape =
    asIntegers(getAttribute(matrix, 'shape')) ?? getShape(matrix) ?? asIntegers(getAttribute(root, 'shape'));
  const names = readRowNames(findRows(root.get('obs')));
  return {
    ...fields,
    layers_count: top.length,
    layers_names: top,
    ...(shape ? { shape } : {}),
    ...(names ? { obs_names: names } : {}),
  };
}

function describeLoom(root: Group): JsonObject {
  const shape = getShape(root.get('matrix'));
  if (shape === undefined) return {};
  const fields = getTexts(root, 'title description url doi LOOM_SPEC_VERSION creation_date');
  for (const path of ['layers', 'row_attrs', 'col_attrs', 'col_graphs', 'row_graphs']) {
    const names = listMembers(root.get(path));
    fields[`${path}_count`] = names.length;
    fields[`${path}_names`] = names;
  }
  return { ...fields, shape };
}

function describeBiom(root: Group): JsonObject {
  const [shape, nnz] = [
    asIntegers(getAttribute(root, 'shape')),
    asIntegers([getAttribute(root, 'nnz') ?? null].flat()),
  ];
  if (shape === undefined || nnz?.[0] === undefined) return {};
  const texts = getTexts(root, 'id format-url format type generated-by creation-date');
  // BIOM 2.0 has its version in `format`.
  const format = asIntegers(getAttribute(root, 'format-version'))?.join('.') ?? texts.format;
  return { ...texts, ...(format === undefined ? {} : { format, format_version: format }), shape, nnz: nnz[0] };
}

/** Returns the parameters of a Galaxy-ML model as JSON text. */
function describeModel(root: Group): JsonObject {
  const stored = root.get('-model_hyperparameters-');
  const text = stored instanceof Dataset && stored.shape?.length === 0 ? stored.json_value : undefined;
  return typeof text === 'string' ? { hyper_params: decodeText(text) } : {};
}

function describeOutline(root: Group): JsonObject {
  const attributes = Object.keys(root.attrs).map((name) => {
    const value = getAttribute(root, name) ?? null;
    return [name, typeof value === 'string' ? decodeText(value) : value];
  });
  return { paths: root.paths(), attributes: Object.fromEntries(attributes) };
}

export const HDF5_READERS: Readonly<Record<Hdf5Format, (root: Group) => JsonObject>> = {
  h5ad: describeAnnData,
  loom: describeLoom,
  biom2: describeBiom,
  h5mlm: describeModel,
  outline: describeOutline,
};
