/**
 * Plans implicit datatype conversions for inputs that a tool cannot read directly. A table maps pairs of datatypes to
 * converter tools, and the job is then planned and rendered with the converted datasets. No I/O:
 * node/jobs/submit/conversions.ts runs the converters and finds their results.
 */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import {
  ALIGNED_TABLE,
  CLEAN_TABLE,
  COMPRESS_GZIP,
  COMPRESSED_EXTENSION,
  CONVERTERS,
  CONVERTERS_WITH_TARGET,
  DECOMPRESS_BZIP2,
  DECOMPRESS_GZIP,
} from './converter-table.js';
import { getEffectiveGenomeBuild } from './dataset-attributes.js';
import type { LoadedToolParameter } from './loaded.js';
import { isObject } from './parameters/data-reference.js';
import { getActiveCaseInputs } from './parameters/state-map.js';
import type {
  DatatypeConverter,
  ExpandedJobParameters,
  ImplicitConversion,
  ToolInputCollection,
  ToolInputCollectionElement,
  ToolInputDataset,
  ToolParameterDataLookup,
} from './tool.js';

/**
 * Input and output names recorded for every implicit conversion. former-names.ts maps them for converters that use
 * other names.
 */
export const DATATYPE_CONVERTER_INPUT_NAME = 'input1';
export const DATATYPE_CONVERTER_OUTPUT_NAME = 'output1';

/** Returns the parameters of a converter's job. */
export function buildConverterState(tool: string, input: JsonValue, to: string): JsonObject {
  const target: JsonObject = CONVERTERS_WITH_TARGET.has(tool) ? { __target_datatype__: to } : {};
  return { [DATATYPE_CONVERTER_INPUT_NAME]: input, ...target };
}

/** Whether a conversion's result depends on the genome build: its chromosome lengths, or its rows in an alignment. */
export function dependsOnGenomeBuild(from: string, to: string): boolean {
  return to === 'bigwig' || (to === 'interval' && from.startsWith('maf'));
}

export const CONVERTER_TOOL_IDS: ReadonlySet<string> = new Set([
  ALIGNED_TABLE,
  CLEAN_TABLE,
  DECOMPRESS_BZIP2,
  ...CONVERTERS.map(([, , tool]) => tool),
]);

type DatatypeLookup = Pick<Datatypes, 'accepts' | 'get'>;

/** Finds a converter from `extension` to one of `formats`. Returns undefined if none is needed or available. */
export type FindConverter = (formats: readonly string[], extension: string) => DatatypeConverter | undefined;

export const NO_CONVERTERS: FindConverter = () => undefined;

/** Creates a converter lookup that only considers the converter tools installed on this node. */
export function createConverterFinder(
  datatypes: DatatypeLookup,
  isInstalled: (tool: string) => boolean,
): FindConverter {
  const oneStep = (formats: readonly string[], extension: string): DatatypeConverter | undefined => {
    for (const { to, tool, only } of [
      ...listCandidates(datatypes, extension),
      ...listInheritedCompressions(datatypes, extension),
    ]) {
      const wanted = only ? formats.filter((format) => only(format.toLowerCase(), to)) : formats;
      if (datatypes.accepts(wanted, to) && isInstalled(tool)) return { to, tool };
    }
    return undefined;
  };
  return (formats, given) => {
    const extension = given.toLowerCase();
    if (datatypes.accepts(formats, extension)) return undefined;
    const direct = oneStep(formats, extension);
    if (direct) return direct;
    // Try two steps: decompress the dataset, then convert the result.
    const plain = findDecompressor(datatypes, extension);
    const next = plain && isInstalled(plain.tool) ? oneStep(formats, plain.to) : undefined;
    return next && { ...next, after: plain };
  };
}

/** A possible conversion. If set, `only` selects the requested formats that may trigger it. */
type Candidate = DatatypeConverter & {
  only?: ((format: string, to: string) => boolean) | undefined;
};

/** Lists the single-step conversions of a datatype, which Galaxy's client offers for whole collections. */
export function listConverters(
  datatypes: DatatypeLookup,
  isInstalled: (tool: string) => boolean,
  extension: string,
): DatatypeConverter[] {
  const found = listCandidates(datatypes, extension.toLowerCase()).filter(({ tool }) => isInstalled(tool));
  return [...new Map(found.map(({ to, tool }) => [to, { to, tool }])).values()];
}

const isExactFormat = (format: string, to: string) => format === to;
const isGzipFormat = (format: string) => format.endsWith('.gz');

/** Lists the possible conversions of a datatype in order of preference, with decompression first. */
function listCandidates(datatypes: DatatypeLookup, extension: string): Candidate[] {
  const plain = findDecompressor(datatypes, extension);
  if (plain && TABIX_CONTENTS.has(extension)) return [plain];
  const compressed = `${extension}.gz`;
  const kinds = [extension, ...(datatypes.get(extension)?.parents ?? [])];
  return [
    ...(plain ? [plain] : []),
    ...kinds.flatMap((kind) =>
      CONVERTERS.filter(([from, to]) => from === kind && to !== extension).map(([, to, tool, when]) => ({
        to,
        tool,
        only: when === 'asked' ? isExactFormat : undefined,
      })),
    ),
    // Compressing a `vcf` gives `vcf_bgzip`, which also serves as `vcf.gz`.
    ...(datatypes.get(compressed) ? [{ to: compressed, tool: COMPRESS_GZIP, only: isGzipFormat }] : []),
  ];
}

/** Lists the compressed forms of a datatype's ancestors, for subtypes that have none of their own, such as `bed6`. */
function listInheritedCompressions(datatypes: DatatypeLookup, extension: string): Candidate[] {
  const kinds = [extension, ...(datatypes.get(extension)?.parents ?? [])];
  if (kinds.some((kind) => COMPRESSED_EXTENSION.test(kind))) return [];
  return kinds.flatMap((kind) =>
    datatypes.get(`${kind}.gz`) ? { to: `${kind}.gz`, tool: COMPRESS_GZIP, only: isExactFormat } : [],
  );
}

const TABIX_CONTENTS = new Map([
  ['bed_tabix.gz', 'bed'],
  ['gff_tabix.gz', 'gff'],
  ['interval_tabix.gz', 'interval'],
  ['juicer_medium_tabix.gz', 'tabular'],
]);

function findDecompressor(datatypes: DatatypeLookup, extension: string): DatatypeConverter | undefined {
  const contents = TABIX_CONTENTS.get(extension);
  if (contents) return { to: contents, tool: DECOMPRESS_GZIP };
  const [, plain = '', compression = ''] = /^(.+)\.(gz|bz2)$/.exec(extension) ?? [];
  if (datatypes.get(plain) === undefined) return undefined;
  return { to: plain, tool: compression === 'gz' ? DECOMPRESS_GZIP : DECOMPRESS_BZIP2 };
}

/** Returns a function that says what must happen to a dataset at an input for `formats`, if anything. */
export type InputRule = (
  formats: readonly string[],
) => (source: ToolInputDataset) => Omit<ImplicitConversion, 'path' | 'source'> | undefined;

/** Lists the conversions that a job needs, based on the currently known datatypes of its inputs. */
export function findRequiredConversions(
  parameters: readonly LoadedToolParameter[],
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  rule: InputRule,
): ImplicitConversion[] {
  const found: ImplicitConversion[] = [];
  for (const [path, { formats = ['data'] }] of dataParameters(parameters, job.state, '')) {
    const decide = rule(formats);
    for (const source of resolveInputDatasets(job.inputs[path] ?? [], context)) {
      // A dataset in the `empty` state needs no conversion.
      const conversion = source.content?.state === 'empty' ? undefined : decide(source);
      if (conversion) found.push({ path, source, ...conversion });
    }
  }
  return found;
}

export function resolveInputDatasets(
  references: ExpandedJobParameters['inputs'][string],
  context: ToolParameterDataLookup,
): ToolInputDataset[] {
  return references.flatMap(({ kind, id }) => {
    if (kind === 'collection') return context.collection(id)?.elements.map(({ dataset }) => dataset) ?? [];
    return context.dataset(id) ?? [];
  });
}

/** Yields the dataset and collection parameters that are active in the tool state, with their paths. */
function* dataParameters(
  parameters: readonly LoadedToolParameter[],
  state: JsonObject,
  prefix: string,
): Iterable<[path: string, parameter: LoadedToolParameter]> {
  for (const parameter of parameters) {
    const { name, type, inputs = [] } = parameter;
    const current = state[name] ?? null;
    const inner = isObject(current) ? current : {};
    if (type === 'data' || type === 'hidden_data' || type === 'data_collection') yield [prefix + name, parameter];
    else if (type === 'section') yield* dataParameters(inputs, inner, `${prefix}${name}|`);
    else if (type === 'conditional')
      yield* dataParameters(getActiveCaseInputs(parameter, inner), inner, `${prefix}${name}|`);
    else if (type === 'repeat' && Array.isArray(current)) {
      for (const [index, instance] of current.entries()) {
        if (isObject(instance)) yield* dataParameters(inputs, instance, `${prefix}${name}_${index}|`);
      }
    }
  }
}

/** Returns a placeholder for the result of a conversion, so that outputs can be planned before the converter runs. */
export function predictConvertedDataset({ source, to }: ImplicitConversion): ToolInputDataset {
  const { record, hid } = source;
  const genomeBuild = getEffectiveGenomeBuild(source);
  return { hid, content: undefined, record: { ...record, extension: to, metadata: {}, genomeBuild } };
}

/**
 * Returns the job with its inputs replaced by their converted datasets, and a context that resolves them. Inputs are
 * replaced per parameter: one may read the original dataset and another the converted one.
 */
export function substituteConvertedInputs(
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  conversions: readonly ImplicitConversion[],
  getConverted: (conversion: ImplicitConversion) => ToolInputDataset,
): { job: ExpandedJobParameters; context: ToolParameterDataLookup } {
  if (conversions.length === 0) return { job, context };
  const datasets = new Map<string, ToolInputDataset>();
  const collections = new Map<string, ToolInputCollection>();
  const byPath = new Map<string, Map<string, ToolInputDataset>>();
  for (const conversion of conversions) {
    const { path, source, to } = conversion;
    const dataset = getConverted(conversion);
    const { record } = dataset;
    const id = record.id === source.record.id ? `${record.id}/${to}` : record.id;
    const named = { ...dataset, record: { ...record, id } };
    datasets.set(id, named);
    const ofPath = byPath.get(path) ?? new Map<string, ToolInputDataset>();
    byPath.set(path, ofPath.set(source.record.id, named));
  }
  const inputs = { ...job.inputs };
  let { state } = job;
  for (const { parameters } of conversions) if (parameters) state = { ...state, ...parameters };
  for (const [path, converted] of byPath) {
    const renamed = new Map<string, string>();
    inputs[path] = (inputs[path] ?? []).map((reference) => {
      const { kind, id } = reference;
      const collection = kind === 'collection' ? context.collection(id) : undefined;
      const other = collection ? `${id}/${path}` : (converted.get(id)?.record.id ?? id);
      if (collection) collections.set(other, convertedCollection(collection, other, converted));
      renamed.set(id, other);
      return { kind, id: other };
    });
    state = updateAtPath(state, path.split('|'), (current) => replaceIds(current, renamed)) as JsonObject;
  }
  return {
    job: { state, inputs },
    context: {
      ...context,
      dataset: (id) => datasets.get(id) ?? context.dataset(id),
      collection: (id) => collections.get(id) ?? context.collection(id),
    },
  };
}

function convertedCollection(
  collection: ToolInputCollection,
  id: string,
  converted: ReadonlyMap<string, ToolInputDataset>,
): ToolInputCollection {
  const one = <T extends { dataset: ToolInputDataset }>(element: T): T => ({
    ...element,
    dataset: converted.get(element.dataset.record.id) ?? element.dataset,
  });
  const all = (elements: readonly ToolInputCollectionElement[]): ToolInputCollectionElement[] =>
    elements.map((element) => ('dataset' in element ? one(element) : { ...element, elements: all(element.elements) }));
  const { tree, elements, ...rest } = collection;
  return { ...rest, id, elements: elements.map(one), ...(tree ? { tree: all(tree) } : {}) };
}

/**
 * Returns a copy of the tool state with the value at a path replaced. `name_0` is the first instance of the repeat
 * `name`.
 */
function updateAtPath(
  value: JsonValue | undefined,
  [name = '', ...rest]: readonly string[],
  change: (current: JsonValue) => JsonValue,
): JsonValue {
  if (!isObject(value)) return value ?? null;
  const [, repeat = '', index = ''] = /^(.+)_(\d+)$/.exec(name) ?? [];
  const list = Object.hasOwn(value, name) ? undefined : value[repeat];
  if (Array.isArray(list)) {
    return {
      ...value,
      [repeat]: list.map((one, at) => (at === Number(index) ? updateAtPath(one, rest, change) : one)),
    };
  }
  const current = value[name] ?? null;
  return { ...value, [name]: rest.length === 0 ? change(current) : updateAtPath(current, rest, change) };
}

function replaceIds(current: JsonValue, renamed: ReadonlyMap<string, string>): JsonValue {
  if (Array.isArray(current)) return current.map((one) => replaceIds(one, renamed));
  if (!isObject(current) || typeof current.id !== 'string') return current;
  const id = renamed.get(current.id);
  return id === undefined ? current : { ...current, id };
}
