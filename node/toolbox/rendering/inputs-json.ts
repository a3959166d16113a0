/**
 * Writes all parameter values as JSON for `<configfiles><inputs/>`, in Galaxy's format: typed numbers and booleans,
 * sanitised text, and columns always as lists. Datasets are omitted unless the wrapper sets `data_style`.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { str } from '../cheetah/template.js';
import { PyFloat } from '../cheetah/values.js';
import { getEffectiveExtension } from '../dataset-attributes.js';
import type { LoadedTool, LoadedToolParameter, ToolJobConfigFileDefinition } from '../loaded.js';
import { getInputCollectionLeaves } from '../outputs/output-source.js';
import { parseDataReferences } from '../parameters/data-reference.js';
import { decodeFloatFromJson } from '../parameters/python-number.js';
import { resolveCollectionReference } from '../parameters/scope.js';
import { type TransformedToolState, transformToolStateValues } from '../parameters/state-map.js';
import type { ExpandedJobParameters, ToolInputDataset, ToolParameterDataLookup } from '../tool.js';
import { formatColorParameter } from './parameter-text.js';
import { describeStagedFile } from './staged-file.js';

type InputsFile = Extract<ToolJobConfigFileDefinition, { kind: 'inputs' }>;
interface Paths {
  inputPath(dataset: string): string;
  metadataPath?(dataset: string, name: string): string | undefined;
}

export function renderInputsJson(
  tool: Pick<LoadedTool, 'inputs' | 'rules'>,
  job: ExpandedJobParameters,
  file: InputsFile,
  context: ToolParameterDataLookup,
  paths: Paths,
): string {
  const serializer = new ValueSerializer(tool.rules.typedJson, file.dataStyle, context, paths);
  return stringifyLikePythonJsonDumps(
    transformToolStateValues<Leaf>(tool.inputs, job.state, (parameter, stored) => serializer.one(parameter, stored)),
  );
}

/** Converts a non-data parameter value to the typed form used in the `<inputs>` JSON file. */
export function toTypedParameterValue(
  tool: Pick<LoadedTool, 'rules'>,
  parameter: LoadedToolParameter,
  stored: JsonValue,
  context: ToolParameterDataLookup,
): JsonValue {
  const value = new ValueSerializer(tool.rules.typedJson, 'none', context, { inputPath: () => '' }).one(
    parameter,
    stored,
  );
  return value instanceof PyFloat ? value.value : (value ?? null);
}

/** A JSON value in which floats stay distinct from integers, so that they are written as `5.0`. */
type Leaf = JsonValue | PyFloat;

/** Serialises a value like Python's `json.dumps`: ASCII only, with spaces after commas and colons. */
export function stringifyLikePythonJsonDumps(
  value: Leaf | TransformedToolState<Leaf> | TransformedToolState<Leaf>[],
): string {
  if (value instanceof PyFloat) return Number.isFinite(value.value) ? str(value) : infinite(value.value);
  if (Array.isArray(value)) return `[${value.map(stringifyLikePythonJsonDumps).join(', ')}]`;
  if (typeof value === 'object' && value !== null) {
    return `{${Object.entries(value)
      .map(([name, stored]) => `${stringifyLikePythonJsonDumps(name)}: ${stringifyLikePythonJsonDumps(stored)}`)
      .join(', ')}}`;
  }
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(value).replace(/[\u007f-\uffff]/g, escaped);
}

function infinite(value: number): string {
  return value > 0 ? 'Infinity' : '-Infinity';
}

class ValueSerializer {
  constructor(
    private readonly typed: boolean,
    private readonly dataStyle: InputsFile['dataStyle'],
    private readonly context: ToolParameterDataLookup,
    private readonly paths: Paths,
  ) {}

  one(parameter: LoadedToolParameter, stored: JsonValue): Leaf | undefined {
    switch (parameter.type) {
      case 'data':
      case 'hidden_data':
      case 'data_collection':
        return this.dataStyle === 'none' ? undefined : this.data(parameter, stored);
      default:
        return this.simple(parameter, stored);
    }
  }

  private simple(parameter: LoadedToolParameter, stored: JsonValue): Leaf {
    switch (parameter.type) {
      case 'integer':
        return stored === null || stored === '' ? null : Number(stored);
      case 'float':
        return stored === null || stored === '' ? null : new PyFloat(decodeFloatFromJson(stored));
      case 'boolean':
        if (stored === null && parameter.optional) return null;
        return stored === true || stored === 'true' || stored === parameter.attributes.truevalue;
      case 'color':
        return stored === null ? textOf(parameter, stored) : formatColorParameter(parameter, String(stored));
      case 'data_column':
        return listOf(stored).map(Number);
      case 'select': {
        // An option can have the empty value.
        const values = stored === '' && !parameter.multiple ? [''] : listOf(stored);
        if (this.typed) return parameter.multiple ? values : (values[0] ?? null);
        if (values.length === 0) return 'None';
        return values.map(parameter.sanitize).join(parameter.attributes.separator ?? ',');
      }
      default:
        return Array.isArray(stored) ? stored.map((one) => parameter.sanitize(String(one))) : textOf(parameter, stored);
    }
  }

  private data(parameter: LoadedToolParameter, stored: JsonValue): JsonValue {
    const read = parseDataReferences(stored);
    const found = ('references' in read ? read.references : []).flatMap((reference) => {
      if (reference.src === 'hda') {
        const dataset = this.context.dataset(reference.id);
        const identifier = reference.isUnpaired ? 'unpaired' : reference.elementIdentifier;
        return dataset ? [this.file(dataset, [identifier ?? dataset.record.name])] : [];
      }
      const level = reference.isUnpaired && parameter.type === 'data_collection' ? ['unpaired'] : [];
      const collection = resolveCollectionReference(reference, this.context);
      return collection
        ? getInputCollectionLeaves(collection.id, this.context).map(({ dataset, identifiers }) =>
            this.file(dataset, [...identifiers, ...level]),
          )
        : [];
    });
    // As in Galaxy, an unset multiple-dataset parameter is written as `[null]`.
    if (found.length === 0) return parameter.multiple ? [null] : parameter.type === 'data_collection' ? [] : null;
    return parameter.multiple || parameter.type === 'data_collection' ? found : (found[0] ?? null);
  }

  /** Serialises a dataset. `identifiers`, from the outermost collection inwards, form its staging path. */
  private file(dataset: ToolInputDataset, identifiers: readonly string[]): JsonValue {
    const path = this.paths.inputPath(dataset.record.id);
    if (this.dataStyle === 'paths') return path;
    const metadataPath = (name: string) => this.paths.metadataPath?.(dataset.record.id, name);
    return describeStagedFile({ path, extension: getEffectiveExtension(dataset), metadataPath }, identifiers);
  }
}

function listOf(stored: JsonValue): string[] {
  if (stored === null || stored === '') return [];
  return Array.isArray(stored) ? stored.map(String) : [String(stored)];
}

function textOf(parameter: LoadedToolParameter, stored: JsonValue): JsonValue {
  if (stored !== null) return parameter.sanitize(String(stored));
  return parameter.optional && (parameter.emptyIsNone || parameter.type !== 'text') ? null : '';
}
