/**
 * `<configfiles><inputs/>`: the state of all parameters as a JSON file, for tools that read their parameters
 * themselves, in the shape that those tools know from Galaxy: numbers and truth values typed, texts with what the
 * wrapper's sanitizer makes of them, columns always a list. Datasets are left out unless the wrapper says how they shall
 * stand there.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { str } from '../cheetah/template.js';
import { Float } from '../cheetah/values.js';
import { extensionOf } from '../dataset-facts.js';
import type { ConfigFile, LoadedParameter, LoadedTool } from '../loaded.js';
import { leavesOf } from '../outputs/output-source.js';
import { readReferences } from '../parameters/data-reference.js';
import { floatOf } from '../parameters/python-number.js';
import { collectionOf } from '../parameters/scope.js';
import { type MappedState, mapState } from '../parameters/state-map.js';
import type { ExpandedJob, ToolContext, ToolDataset } from '../tool.js';
import { colorText } from './parameter-text.js';

type InputsFile = Extract<ConfigFile, { kind: 'inputs' }>;
interface Paths {
  inputPath(dataset: string): string;
  metadataPath?(dataset: string, name: string): string | undefined;
}

export function inputsJson(
  tool: Pick<LoadedTool, 'inputs' | 'rules'>,
  job: ExpandedJob,
  file: InputsFile,
  context: ToolContext,
  paths: Paths,
): string {
  const written = new Leaves(tool.rules.typedJson, file.dataStyle, context, paths);
  return pythonJson(mapState<Leaf>(tool.inputs, job.state, (parameter, held) => written.one(parameter, held)));
}

/** A plain parameter, typed as in that file. */
export function typedValue(
  tool: Pick<LoadedTool, 'rules'>,
  parameter: LoadedParameter,
  held: JsonValue,
  context: ToolContext,
): JsonValue {
  const value = new Leaves(tool.rules.typedJson, 'none', context, { inputPath: () => '' }).one(parameter, held);
  return value instanceof Float ? value.value : (value ?? null);
}

/** A float stays one: `5.0` for a program that tells types apart. */
type Leaf = JsonValue | Float;

/** As Python's json writes it: blanks behind commas and colons, and nothing but ASCII. */
export function pythonJson(value: Leaf | MappedState<Leaf> | MappedState<Leaf>[]): string {
  if (value instanceof Float) return Number.isFinite(value.value) ? str(value) : infinite(value.value);
  if (Array.isArray(value)) return `[${value.map(pythonJson).join(', ')}]`;
  if (typeof value === 'object' && value !== null) {
    return `{${Object.entries(value)
      .map(([name, held]) => `${pythonJson(name)}: ${pythonJson(held)}`)
      .join(', ')}}`;
  }
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(value).replace(/[\u007f-\uffff]/g, escaped);
}

function infinite(value: number): string {
  return value > 0 ? 'Infinity' : '-Infinity';
}

class Leaves {
  constructor(
    private readonly typed: boolean,
    private readonly dataStyle: InputsFile['dataStyle'],
    private readonly context: ToolContext,
    private readonly paths: Paths,
  ) {}

  one(parameter: LoadedParameter, held: JsonValue): Leaf | undefined {
    switch (parameter.type) {
      case 'data':
      case 'hidden_data':
      case 'data_collection':
        return this.dataStyle === 'none' ? undefined : this.data(parameter, held);
      default:
        return this.simple(parameter, held);
    }
  }

  private simple(parameter: LoadedParameter, held: JsonValue): Leaf {
    switch (parameter.type) {
      case 'integer':
        return held === null || held === '' ? null : Number(held);
      case 'float':
        return held === null || held === '' ? null : new Float(floatOf(held));
      case 'boolean':
        if (held === null && parameter.optional) return null;
        return held === true || held === 'true' || held === parameter.attributes.truevalue;
      case 'color':
        return held === null ? textOf(parameter, held) : colorText(parameter, String(held));
      case 'data_column':
        return listOf(held).map(Number);
      case 'select': {
        const values = listOf(held);
        if (this.typed) return parameter.multiple ? values : (values[0] ?? null);
        if (values.length === 0) return 'None';
        return values.map(parameter.sanitize).join(parameter.attributes.separator ?? ',');
      }
      default:
        return Array.isArray(held) ? held.map((one) => parameter.sanitize(String(one))) : textOf(parameter, held);
    }
  }

  private data(parameter: LoadedParameter, held: JsonValue): JsonValue {
    const read = readReferences(held);
    const found = ('references' in read ? read.references : []).flatMap((reference) => {
      if (reference.src === 'hda') {
        const dataset = this.context.dataset(reference.id);
        return dataset ? [this.file(dataset, [reference.elementIdentifier ?? dataset.record.name])] : [];
      }
      const collection = collectionOf(reference, this.context);
      return collection
        ? leavesOf(collection.id, this.context).map(({ dataset, identifiers }) => this.file(dataset, identifiers))
        : [];
    });
    // As in Galaxy: several that are not given are a list with nothing in it.
    if (found.length === 0) return parameter.multiple ? [null] : parameter.type === 'data_collection' ? [] : null;
    return parameter.multiple || parameter.type === 'data_collection' ? found : (found[0] ?? null);
  }

  /** `identifiers`: from the outermost collection to the dataset; they are the folders and the name to stage it under. */
  private file(dataset: ToolDataset, identifiers: readonly string[]): JsonValue {
    const path = this.paths.inputPath(dataset.record.id);
    if (this.dataStyle === 'paths') return path;
    const extension = extensionOf(dataset);
    const staging = `${identifiers.map((one) => stagingName(one, extension)).join('/')}.${extension}`;
    return {
      element_identifier: [...identifiers],
      ext: extension,
      staging_path: staging,
      source_path: path,
      metadata_files: Object.entries(INDEX_ENDINGS).flatMap(([name, ending]) => {
        const file = this.paths.metadataPath?.(dataset.record.id, name);
        return file === undefined ? [] : [{ staging_path: `${staging}.${ending}`, source_path: file }];
      }),
    };
  }
}

const INDEX_ENDINGS: Readonly<Record<string, string>> = {
  bam_index: 'bai',
  bam_csi_index: 'csi',
  cram_index: 'crai',
  tabix_index: 'tbi',
  bcf_index: 'csi',
};

const FILE_NAME_MAX = 254;

/** An identifier as a file's name: it names no other folder and no hidden file, and is no longer than a name may be. */
function stagingName(identifier: string, extension: string): string {
  const name = identifier.replaceAll('\u0000', '').replace(/^\.+/, '').replaceAll('/', '_');
  return name.slice(0, FILE_NAME_MAX - extension.length);
}

function listOf(held: JsonValue): string[] {
  if (held === null || held === '') return [];
  return Array.isArray(held) ? held.map(String) : [String(held)];
}

function textOf(parameter: LoadedParameter, held: JsonValue): JsonValue {
  if (held !== null) return parameter.sanitize(String(held));
  return parameter.optional && (parameter.emptyIsNone || parameter.type !== 'text') ? null : '';
}
