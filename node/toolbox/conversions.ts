/**
 * Datasets that a tool cannot read as they are, and what makes them readable. A table says which converter, a tool as any
 * other, makes which datatype of which; a job is then planned and rendered as if it had been given what that makes. Pure:
 * who runs the converter, and where its result is, is the jobs' side to know (node/jobs/submit/conversions.ts).
 */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { extensionOf, genomeBuildOf } from './dataset-facts.js';
import type { LoadedParameter } from './loaded.js';
import { isObject } from './parameters/data-reference.js';
import { chosenInputs } from './parameters/state-map.js';
import type {
  Conversion,
  Converter,
  ExpandedJob,
  ToolCollection,
  ToolContext,
  ToolDataset,
  ToolElement,
} from './tool.js';

/** The names in the record of every implicit conversion. former-names.ts maps them for converters that use others. */
export const CONVERTER_INPUT = 'input1';
export const CONVERTER_OUTPUT = 'output1';

const UNPACK = 'CONVERTER_gz_to_uncompressed';
const UNPACK_BZIP2 = 'CONVERTER_bz2_to_uncompressed';
const PACK = 'CONVERTER_uncompressed_to_gz';
const SORT = 'CONVERTER_to_coordinate_sorted_bam';
const SORT_BY_NAME = 'CONVERTER_to_qname_sorted_bam';
const BLOCKS = 'CONVERTER_vcf_to_vcf_bgzip_0';

/**
 * From which datatype, to which, by which tool; what is a kind of the first is converted as well. `asked`: only for a tool
 * that names the datatype. SAM is a table, but nobody who wants a table means alignments.
 */
const CONVERTERS: readonly [from: string, to: string, tool: string, when?: 'asked'][] = [
  ['csv', 'tabular', 'csv_to_tabular'],
  ['tabular', 'csv', 'tabular_to_csv', 'asked'],
  ['fasta', 'tabular', 'CONVERTER_fasta_to_tabular'],
  ['fasta', 'len', 'CONVERTER_fasta_to_len'],
  ['fasta', 'fai', 'CONVERTER_fasta_to_fai'],
  ['interval', 'bed', 'CONVERTER_interval_to_bed_0'],
  ['interval', 'bedstrict', 'CONVERTER_interval_to_bedstrict_0'],
  ['interval', 'bed6', 'CONVERTER_interval_to_bed6_0'],
  ['interval', 'bed12', 'CONVERTER_interval_to_bed12_0'],
  ['bed', 'gff', 'CONVERTER_bed_to_gff_0'],
  ['gff', 'bed', 'CONVERTER_gff_to_bed_0'],
  ['wig', 'bigwig', 'CONVERTER_wig_to_bigwig', 'asked'],
  ['bedgraph', 'bigwig', 'CONVERTER_bedgraph_to_bigwig', 'asked'],
  ['sam', 'unsorted.bam', 'CONVERTER_sam_to_unsorted_bam'],
  ['sam', 'bam', SORT],
  ['unsorted.bam', 'bam', SORT],
  ['qname_sorted.bam', 'bam', SORT],
  ['cram', 'bam', SORT],
  ['sam', 'qname_sorted.bam', SORT_BY_NAME],
  ['bam', 'qname_sorted.bam', SORT_BY_NAME],
  ['unsorted.bam', 'qname_sorted.bam', SORT_BY_NAME],
  ['bam', 'sam', 'CONVERTER_bam_to_sam', 'asked'],
  ['unsorted.bam', 'sam', 'CONVERTER_bam_to_sam', 'asked'],
  ['qname_sorted.bam', 'sam', 'CONVERTER_bam_to_sam', 'asked'],
  ['bam', 'bai', 'CONVERTER_Bam_Bai_0'],
  ['vcf', 'vcf_bgzip', BLOCKS],
  ['vcf.gz', 'vcf_bgzip', PACK],
  ['vcf_bgzip', 'vcf', UNPACK],
  ['interval', 'bgzip', 'CONVERTER_interval_to_bgzip_0', 'asked'],
  ['gff', 'bgzip', 'CONVERTER_interval_to_bgzip_0', 'asked'],
  ['vcf', 'bgzip', 'CONVERTER_interval_to_bgzip_0', 'asked'],
];

type Accepts = Pick<Datatypes, 'accepts' | 'get'>;

/** What a dataset of this datatype can become for who takes `formats`; undefined: it is taken as it is, or nothing helps. */
export type FindConverter = (formats: readonly string[], extension: string) => Converter | undefined;

export const NO_CONVERTERS: FindConverter = () => undefined;

/** `isHere`: whether the node has that tool. */
export function converters(datatypes: Accepts, isHere: (tool: string) => boolean): FindConverter {
  const oneStep = (formats: readonly string[], extension: string): Converter | undefined => {
    for (const { to, tool, only } of candidates(datatypes, extension)) {
      const wanted = only ? formats.filter((format) => only(format.toLowerCase(), to)) : formats;
      if (datatypes.accepts(wanted, to) && isHere(tool)) return { to, tool };
    }
    return undefined;
  };
  return (formats, given) => {
    const extension = given.toLowerCase();
    if (datatypes.accepts(formats, extension)) return undefined;
    const direct = oneStep(formats, extension);
    if (direct) return direct;
    // What is packed is unpacked, and then converted as any other.
    const plain = unpacking(datatypes, extension);
    const next = plain && isHere(plain.tool) ? oneStep(formats, plain.to) : undefined;
    return next && { ...next, after: plain };
  };
}

/** `only`: of the datatypes that a tool names, those for which this is done. */
type Candidate = Converter & { only?: ((format: string, to: string) => boolean) | undefined };

/** Into what a datatype can be converted in one step: what Galaxy's client offers for a whole collection. */
export function convertersOf(datatypes: Accepts, isHere: (tool: string) => boolean, extension: string): Converter[] {
  const found = candidates(datatypes, extension.toLowerCase()).filter(({ tool }) => isHere(tool));
  return [...new Map(found.map(({ to, tool }) => [to, { to, tool }])).values()];
}

const isItself = (format: string, to: string) => format === to;
const isPackedToo = (format: string) => format.endsWith('.gz');

/** Nearest first: what was only packed is unpacked before anything else is made of it. */
function candidates(datatypes: Accepts, extension: string): Candidate[] {
  const plain = unpacking(datatypes, extension);
  if (plain && TABIX_CONTENTS.has(extension)) return [plain];
  const packed = `${extension}.gz`;
  const kinds = [extension, ...(datatypes.get(extension)?.parents ?? [])];
  return [
    ...(plain ? [plain] : []),
    ...kinds.flatMap((kind) =>
      CONVERTERS.filter(([from, to]) => from === kind && to !== extension).map(([, to, tool, when]) => ({
        to,
        tool,
        only: when === 'asked' ? isItself : undefined,
      })),
    ),
    // Compressing a `vcf` gives `vcf_bgzip`, which also serves as `vcf.gz`.
    ...(datatypes.get(packed) ? [{ to: packed, tool: PACK, only: isPackedToo }] : []),
  ];
}

const TABIX_CONTENTS = new Map([
  ['bed_tabix.gz', 'bed'],
  ['gff_tabix.gz', 'gff'],
  ['interval_tabix.gz', 'interval'],
  ['juicer_medium_tabix.gz', 'tabular'],
]);

function unpacking(datatypes: Accepts, extension: string): Converter | undefined {
  const contents = TABIX_CONTENTS.get(extension);
  if (contents) return { to: contents, tool: UNPACK };
  const [, plain = '', packing = ''] = /^(.+)\.(gz|bz2)$/.exec(extension) ?? [];
  if (datatypes.get(plain) === undefined) return undefined;
  return { to: plain, tool: packing === 'gz' ? UNPACK : UNPACK_BZIP2 };
}

const PACKED = /^(?:gz|bz2|xz|zip|tgz|bgzip)$|.[._](?:gz|bz2|xz|zip|tgz|bgzip)$/;

/**
 * Why a dataset must not be given to who takes `formats`, when nothing converts it: compressed as a whole it is noise for
 * a tool that expects anything else, and many a tool ends well with that. Others are given as they are, as in Galaxy.
 */
export function hopelessFor(datatypes: Accepts): (formats: readonly string[], extension: string) => string | undefined {
  return (formats, extension) => {
    if (datatypes.accepts(formats, extension)) return undefined;
    const kinds = [extension.toLowerCase(), ...(datatypes.get(extension)?.parents ?? [])];
    return kinds.some((kind) => PACKED.test(kind)) ? 'It is compressed, and no converter leads there.' : undefined;
  };
}

/** What has to be converted before the job can run, as far as is known of its inputs. */
export function conversionsOf(
  parameters: readonly LoadedParameter[],
  job: ExpandedJob,
  context: ToolContext,
  find: FindConverter,
  hopelessFor: (formats: readonly string[], extension: string) => string | undefined = () => undefined,
): Conversion[] {
  const found: Conversion[] = [];
  for (const [path, { formats = ['data'] }] of dataParameters(parameters, job.state, '')) {
    const known = new Map<string, Converter | undefined>();
    for (const source of datasetsAt(job.inputs[path] ?? [], context)) {
      // Nothing is nothing in every datatype.
      if (source.content?.state === 'empty') continue;
      const extension = extensionOf(source);
      if (!known.has(extension)) known.set(extension, find(formats, extension));
      const converter = known.get(extension);
      const hopeless = converter ? undefined : hopelessFor(formats, extension);
      if (converter) found.push({ path, source, ...converter });
      else if (hopeless !== undefined) found.push({ path, source, to: formats.join(' or '), tool: '', hopeless });
    }
  }
  return found;
}

export function datasetsAt(references: ExpandedJob['inputs'][string], context: ToolContext): ToolDataset[] {
  return references.flatMap(({ kind, id }) => {
    if (kind === 'collection') return context.collection(id)?.elements.map(({ dataset }) => dataset) ?? [];
    return context.dataset(id) ?? [];
  });
}

/** The parameters of datasets that count in this state, by path. */
function* dataParameters(
  parameters: readonly LoadedParameter[],
  state: JsonObject,
  prefix: string,
): Iterable<[path: string, parameter: LoadedParameter]> {
  for (const parameter of parameters) {
    const { name, type, inputs = [] } = parameter;
    const held = state[name] ?? null;
    const inner = isObject(held) ? held : {};
    if (type === 'data' || type === 'hidden_data' || type === 'data_collection') yield [prefix + name, parameter];
    else if (type === 'section') yield* dataParameters(inputs, inner, `${prefix}${name}|`);
    else if (type === 'conditional') yield* dataParameters(chosenInputs(parameter, inner), inner, `${prefix}${name}|`);
    else if (type === 'repeat' && Array.isArray(held)) {
      for (const [index, instance] of held.entries()) {
        if (isObject(instance)) yield* dataParameters(inputs, instance, `${prefix}${name}_${index}|`);
      }
    }
  }
}

/** A dataset as its conversion will be, for who plans with it before it is made. */
export function foreseen({ source, to }: Conversion): ToolDataset {
  const { record, hid } = source;
  const genomeBuild = genomeBuildOf(source);
  return { hid, content: undefined, record: { ...record, extension: to, metadata: {}, genomeBuild } };
}

/**
 * The job as if it had been given what the conversions make, and a context that knows these. Each parameter has its own:
 * one may read a dataset as it is, and another what was made of it.
 */
export function withConversions(
  job: ExpandedJob,
  context: ToolContext,
  conversions: readonly Conversion[],
  made: (conversion: Conversion) => ToolDataset,
): { job: ExpandedJob; context: ToolContext } {
  if (conversions.length === 0) return { job, context };
  const datasets = new Map<string, ToolDataset>();
  const collections = new Map<string, ToolCollection>();
  const byPath = new Map<string, Map<string, ToolDataset>>();
  for (const conversion of conversions) {
    const { path, source, to } = conversion;
    const dataset = made(conversion);
    const { record } = dataset;
    const id = record.id === source.record.id ? `${record.id}/${to}` : record.id;
    const named = { ...dataset, record: { ...record, id } };
    datasets.set(id, named);
    const ofPath = byPath.get(path) ?? new Map<string, ToolDataset>();
    byPath.set(path, ofPath.set(source.record.id, named));
  }
  const inputs = { ...job.inputs };
  let { state } = job;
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
    state = changedAt(state, path.split('|'), (held) => renamedIn(held, renamed)) as JsonObject;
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
  collection: ToolCollection,
  id: string,
  converted: ReadonlyMap<string, ToolDataset>,
): ToolCollection {
  const one = <T extends { dataset: ToolDataset }>(element: T): T => ({
    ...element,
    dataset: converted.get(element.dataset.record.id) ?? element.dataset,
  });
  const all = (elements: readonly ToolElement[]): ToolElement[] =>
    elements.map((element) => ('dataset' in element ? one(element) : { ...element, elements: all(element.elements) }));
  const { tree, elements, ...rest } = collection;
  return { ...rest, id, elements: elements.map(one), ...(tree ? { tree: all(tree) } : {}) };
}

/** A copy with another value at a path of the state; `name_0` is the first instance of the repeat `name`. */
function changedAt(
  value: JsonValue | undefined,
  [name = '', ...rest]: readonly string[],
  change: (held: JsonValue) => JsonValue,
): JsonValue {
  if (!isObject(value)) return value ?? null;
  const [, repeat = '', index = ''] = /^(.+)_(\d+)$/.exec(name) ?? [];
  const list = Object.hasOwn(value, name) ? undefined : value[repeat];
  if (Array.isArray(list)) {
    return { ...value, [repeat]: list.map((one, at) => (at === Number(index) ? changedAt(one, rest, change) : one)) };
  }
  const held = value[name] ?? null;
  return { ...value, [name]: rest.length === 0 ? change(held) : changedAt(held, rest, change) };
}

function renamedIn(held: JsonValue, renamed: ReadonlyMap<string, string>): JsonValue {
  if (Array.isArray(held)) return held.map((one) => renamedIn(one, renamed));
  if (!isObject(held) || typeof held.id !== 'string') return held;
  const id = renamed.get(held.id);
  return id === undefined ? held : { ...held, id };
}
