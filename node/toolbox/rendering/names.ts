/** Builds the variables that a job's templates and output filters see, from its tool state. */
import { dirname } from 'node:path';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { PyDict, PyFloat, type PyValue } from '../cheetah/values.js';
import { getEffectiveGenomeBuild } from '../dataset-attributes.js';
import type { LoadedTool, LoadedToolParameter } from '../loaded.js';
import { isObject, parseDataReferences } from '../parameters/data-reference.js';
import { createDynamicOptionsContext } from '../parameters/dynamic-options.js';
import { decodeFloatFromJson } from '../parameters/python-number.js';
import {
  createJobNameSanitizer,
  passThroughParameterSanitizer,
  sanitizeBundledToolName,
  sanitizeDatasetName,
  type ToolParameterSanitizer,
} from '../parameters/sanitizer.js';
import { resolveJobCollection, ToolParameterScope } from '../parameters/scope.js';
import { getActiveCaseInputs } from '../parameters/state-map.js';
import type {
  ExpandedJobParameters,
  ToolInputCollectionElement,
  ToolInputDataset,
  ToolParameterDataLookup,
} from '../tool.js';
import { addShortNames, listNumberedDatasets } from '../wrapper/short-names.js';
import {
  CheetahOmittedCollectionInput,
  type TemplateCollectionElement,
  TemplateDatasetList,
  TemplateInputCollection,
} from './collection-value.js';
import { type RawTextTracer, TemplateParameterValue } from './parameter-text.js';
import { GALAXY_URL_FOR_TEMPLATES } from './server-values.js';
import {
  type DatatypeMatcher,
  type TemplateDatasetDetailLookups,
  TemplateInputDataset,
  TemplateToolObject,
  TemplateUnsetDataset,
  TemplateUserObject,
  UnavailableConversionStub,
} from './template-values.js';

export interface ToolTemplateVariableOptions extends TemplateDatasetDetailLookups {
  /**
   * What is rendered. `command`: sanitised text, datasets as paths. `label`: unsanitised names. `filter`: raw Python
   * values.
   */
  purpose: 'command' | 'label' | 'filter';
  inputPath(dataset: string): string;
  /** Lets `.value` skip the sanitiser. The caller must check where the text ends up. */
  traceRawText?: RawTextTracer | undefined;
}

export interface ToolTemplateVariableDeps {
  context: ToolParameterDataLookup;
  accepts: DatatypeMatcher;
}

export function buildTemplateVariables(
  tool: LoadedTool,
  job: ExpandedJobParameters,
  deps: ToolTemplateVariableDeps,
  options: ToolTemplateVariableOptions,
): Map<string, PyValue> {
  return buildTemplateScope(tool, job, deps, options).names;
}

/** Returns the variables with the sanitiser of their names, which outputs need to spell an identifier as inputs do. */
export function buildTemplateScope(
  tool: LoadedTool,
  job: ExpandedJobParameters,
  deps: ToolTemplateVariableDeps,
  options: ToolTemplateVariableOptions,
): { names: Map<string, PyValue>; clean: ToolParameterSanitizer } {
  const sanitize = tool.bundled ? sanitizeBundledToolName : createJobNameSanitizer(() => builder.sampleNames);
  const clean = options.purpose === 'command' ? sanitize : passThroughParameterSanitizer;
  const builder: Builder = new Builder(deps, options, clean);
  const parameters = builder.group(tool.inputs, job.state);
  const numbered =
    options.purpose === 'filter' ? [] : parameters.flatMap(([name, value]) => listNumberedDatasets(name, value));
  const names = new Map<string, PyValue>([...numbered, ...parameters]);
  const genomeBuild = findInputGenomeBuild(job, deps.context) ?? '?';
  if (!addShortNames(names).has('tool')) names.set('tool', new TemplateToolObject(tool));
  names.set('on_string', formatInputsForLabel(job, deps.context));
  // If no input has a genome build, a parameter named `dbkey` supplies it, as in data managers that fetch genomes.
  const hasDbkeyParameter = genomeBuild === '?' && tool.inputs.some(({ name }) => name === 'dbkey');
  if (!hasDbkeyParameter) names.set('dbkey', sanitizeDatasetName(genomeBuild));
  names.set('chromInfo', chromosomeLengths(genomeBuild, deps.context));
  names.set('__tool_directory__', dirname(tool.file));
  names.set('__tool_version__', sanitizeDatasetName(tool.version));
  names.set('__history_id__', deps.context.historyId);
  const user = new TemplateUserObject(deps.context.user);
  names.set('__user__', user);
  names.set('__user_email__', user.attribute('email'));
  names.set('__user_name__', user.attribute('username'));
  names.set('__user_id__', user.attribute('id'));
  names.set('__galaxy_url__', GALAXY_URL_FOR_TEMPLATES);
  return { names, clean };
}

/** Returns the genome build of the first input that has one. */
export function findInputGenomeBuild(job: ExpandedJobParameters, context: ToolParameterDataLookup): string | undefined {
  return findKnownBuild(resolveJobDatasets(job, context));
}

export function findKnownBuild(datasets: readonly ToolInputDataset[]): string | undefined {
  return datasets.map(getEffectiveGenomeBuild).find((build) => build !== '?');
}

/** Returns the path of a build's chromosome lengths file, from the user's custom builds or `__dbkeys__`, or ''. */
function chromosomeLengths(build: string, { tables, ownLengths }: ToolParameterDataLookup): string {
  const own = ownLengths?.(build);
  if (own !== undefined) return own;
  const table = tables?.table('__dbkeys__');
  const [value, path] = [table?.columns.get('value'), table?.columns.get('len_path')];
  if (!table || value === undefined || path === undefined) return '';
  return table.rows.find((row) => row[value] === build)?.[path] ?? '';
}

/** Lists a job's input datasets in order, without duplicates. */
export function resolveJobDatasets(job: ExpandedJobParameters, context: ToolParameterDataLookup): ToolInputDataset[] {
  const seen = new Map<string, ToolInputDataset>();
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    const found =
      kind === 'dataset' ? [context.dataset(id)] : context.collection(id)?.elements.map(({ dataset }) => dataset);
    for (const dataset of found ?? []) if (dataset) seen.set(dataset.record.id, dataset);
  }
  return [...seen.values()];
}

/** Builds Galaxy's `on_string` for output labels: `data 1`, `data 1 and data 2`, `data 1, data 2, and others`. */
export function formatInputsForLabel(job: ExpandedJobParameters, context: ToolParameterDataLookup): string {
  const names = new Set<string>();
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    const hid = kind === 'dataset' ? context.dataset(id)?.hid : context.collection(id)?.hid;
    if (hid !== undefined) names.add(`${kind === 'dataset' ? 'data' : 'collection'} ${hid}`);
  }
  const [first = '', second = '', third = ''] = names;
  if (names.size <= 1) return first;
  if (names.size === 2) return `${first} and ${second}`;
  return `${first}, ${second}, and ${names.size === 3 ? third : 'others'}`;
}

class Builder {
  /** The names and identifiers of the datasets and collections that have been built. */
  readonly sampleNames: string[] = [];
  private readonly scope = new ToolParameterScope();

  constructor(
    private readonly deps: ToolTemplateVariableDeps,
    private readonly options: ToolTemplateVariableOptions,
    private readonly clean: ToolParameterSanitizer,
  ) {}

  group(parameters: readonly LoadedToolParameter[], state: JsonObject): [string, PyValue][] {
    this.scope.enter(state);
    const names = parameters.flatMap((parameter): [string, PyValue][] => {
      const value = this.one(parameter, state[parameter.name] ?? null);
      return [[parameter.name, value], ...this.converted(parameter, value)];
    });
    this.scope.leave();
    return names;
  }

  private one(parameter: LoadedToolParameter, stored: JsonValue): PyValue {
    switch (parameter.type) {
      case 'conditional': {
        const state = isObject(stored) ? stored : {};
        const current = typeof state.__current_case__ === 'number' ? state.__current_case__ : undefined;
        return new PyDict([
          ...this.group(getActiveCaseInputs(parameter, state), state),
          ['__current_case__', current ?? null],
        ]);
      }
      case 'section':
        return new PyDict(this.group(parameter.inputs ?? [], isObject(stored) ? stored : {}));
      case 'repeat':
        return (Array.isArray(stored) ? stored : []).map((instance, index) => {
          const state = isObject(instance) ? instance : {};
          return new PyDict([...this.group(parameter.inputs ?? [], state), ['__index__', index]]);
        });
      case 'data':
      case 'hidden_data':
        return this.data(parameter, stored);
      case 'data_collection':
        return this.collection(stored);
      default:
        return this.options.purpose === 'filter'
          ? bare(parameter, stored, this.deps.context)
          : this.plain(parameter, stored);
    }
  }

  private data(parameter: LoadedToolParameter, stored: JsonValue): PyValue {
    const read = parseDataReferences(stored);
    const references = 'references' in read ? read.references : [];
    const values = references.flatMap(({ id, elementIdentifier }) => {
      const dataset = this.deps.context.dataset(id);
      return dataset ? [this.dataset(dataset, elementIdentifier)] : [];
    });
    if (parameter.multiple && (values.length > 0 || Array.isArray(stored))) return new TemplateDatasetList(values);
    if (this.options.purpose === 'filter') return values[0] ?? null;
    // In Galaxy, an unset multiple-dataset parameter holds one None; templates compare it with "None" or test each
    // item.
    if (parameter.multiple) return new TemplateDatasetList([new TemplateUnsetDataset()]);
    return values[0] ?? new TemplateUnsetDataset();
  }

  /**
   * Builds the variables for `<conversion>` elements: an existing index, or the dataset itself if it has the target
   * datatype.
   */
  private converted({ conversions = [] }: LoadedToolParameter, value: PyValue): [string, PyValue][] {
    return conversions.map(({ name, formats }) => {
      if (!(value instanceof TemplateInputDataset)) return [name, new TemplateUnsetDataset()];
      return [name, value.converted(formats) ?? new UnavailableConversionStub(formats.join(', '))];
    });
  }

  private plain(parameter: LoadedToolParameter, stored: JsonValue): TemplateParameterValue {
    const source = createDynamicOptionsContext(this.deps.context, this.scope.copy());
    return new TemplateParameterValue(parameter, stored, source, this.options.traceRawText);
  }

  private dataset(dataset: ToolInputDataset, identifier: string | undefined): TemplateInputDataset {
    const { inputPath } = this.options;
    const { accepts } = this.deps;
    this.sampleNames.push(identifier ?? dataset.record.name);
    return new TemplateInputDataset(
      dataset,
      inputPath(dataset.record.id),
      identifier,
      accepts,
      this.clean,
      this.options,
    );
  }

  private collection(stored: JsonValue): PyValue {
    const read = parseDataReferences(stored);
    const [reference] = 'references' in read ? read.references : [];
    const collection = reference && resolveJobCollection(reference, this.deps.context);
    if (!collection) return this.options.purpose === 'filter' ? null : new CheetahOmittedCollectionInput();
    const { name, hid, collectionType: type, sheet } = collection;
    const info = { name, hid, type, sheet, identifier: reference?.elementIdentifier };
    return new TemplateInputCollection(info, this.elements(collection.tree ?? collection.elements, hid), this.clean);
  }

  private elements(elements: readonly ToolInputCollectionElement[], hid: number): TemplateCollectionElement[] {
    return elements.map((element) => {
      const { identifier } = element;
      if ('dataset' in element) return { identifier, value: this.dataset(element.dataset, identifier) };
      this.sampleNames.push(identifier);
      const info = { name: identifier, hid, type: element.collectionType, identifier };
      return { identifier, value: new TemplateInputCollection(info, this.elements(element.elements, hid), this.clean) };
    });
  }
}

/** Returns a parameter's raw value for output filters. It needs no sanitising, because no shell reads it. */
function bare(parameter: LoadedToolParameter, stored: JsonValue, { isWorkflowStep }: ToolParameterDataLookup): PyValue {
  if (stored === null && (parameter.type === 'integer' || parameter.type === 'float') && !isWorkflowStep) return '';
  if (Array.isArray(stored)) return stored.map((item) => String(item ?? ''));
  if (stored === null || typeof stored === 'object') return null;
  return parameter.type === 'float' ? new PyFloat(decodeFloatFromJson(stored)) : stored;
}
