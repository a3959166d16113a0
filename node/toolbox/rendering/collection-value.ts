/**
 * Template values for `multiple` data parameters and for nested collections. Elements can be accessed by index, by raw
 * identifier, or by the sanitised identifier from `keys()`.
 */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { str } from '../cheetah/template.js';
import { isTruthy, PyCallable, PyFloat, PyTuple, type PyValue, TemplateHostObject } from '../cheetah/values.js';
import { sanitizeDatasetName, type ToolParameterSanitizer } from '../parameters/sanitizer.js';
import { listIndexFiles } from './staged-file.js';
import { jsonToPyValue, TemplateInputDataset, type TemplateUnsetDataset, toSanitizedValue } from './template-values.js';

/** The template value of a parameter that accepts multiple datasets. */
export class TemplateDatasetList extends TemplateHostObject {
  readonly typeName = 'DatasetListWrapper';
  constructor(private readonly datasets: readonly (TemplateInputDataset | TemplateUnsetDataset)[]) {
    super();
  }
  text(): string {
    return this.datasets.map((dataset) => dataset.text()).join(',');
  }
  override truth(): boolean {
    return this.datasets.some((dataset) => dataset.truth());
  }
  override plain(): PyValue {
    return [...this.datasets];
  }
  override iterate(): PyValue[] {
    return [...this.datasets];
  }
  override is(type: string): boolean {
    return type === 'list' || type === this.typeName;
  }
  attribute(name: string): PyValue | undefined {
    switch (name) {
      case 'is_collection':
        return false;
      case 'get_datasets_for_group':
        return ofGroup(this.datasets);
      case 'paths_as_file':
        return pathsAsFile(this.datasets);
      case 'serialize':
        return defineBuiltin(name, 'invalid_chars?', ([invalid], meter) =>
          this.datasets.map((one) =>
            jsonToPyValue(one instanceof TemplateInputDataset ? one.stage(invalid, meter) : {}),
          ),
        );
      case 'is_of_type':
        return new PyCallable('is_of_type', (args, meter) => {
          const one = this.datasets[0]?.attribute('is_of_type');
          return one instanceof PyCallable ? one.call(args, meter) : false;
        });
      default:
        return undefined;
    }
  }
}

/** Implements `paths_as_file`, for lists that are too long for a command line. */
function pathsAsFile(values: readonly TemplateHostObject[]): PyCallable {
  return defineBuiltin('paths_as_file', 'sep?', ([separator = '\n'], meter) => {
    meter.step(values.length);
    const path = meter.scratch.path('gx_file_list', '');
    meter.scratch.files.set(path, values.map((one) => one.text()).join(str(separator)));
    return path;
  });
}

/** Implements `get_datasets_for_group`, which selects datasets by their `group:` tag. */
function ofGroup(datasets: readonly (TemplateInputDataset | TemplateUnsetDataset)[]): PyCallable {
  return new PyCallable('get_datasets_for_group', ({ positional: [group] }) => {
    const wanted = str(group ?? '');
    return datasets.filter((dataset) => dataset.isOfGroup(wanted));
  });
}

export interface TemplateCollectionElement {
  identifier: string;
  value: TemplateInputDataset | TemplateInputCollection;
}

export interface CheetahDatasetCollectionMetadata {
  name: string;
  hid: number;
  type: string;
  sheet?: SampleSheet | undefined;
  /** The collection's element identifier in its parent, or in the mapped-over collection. */
  identifier: string | undefined;
}

export class TemplateInputCollection extends TemplateHostObject {
  readonly typeName = 'DatasetCollectionWrapper';
  private byIdentifier: Map<string, TemplateCollectionElement> | undefined;
  private bySanitizedIdentifier: Map<string, TemplateCollectionElement> | undefined;
  constructor(
    private readonly info: CheetahDatasetCollectionMetadata,
    private readonly elements: readonly TemplateCollectionElement[],
    private readonly clean: ToolParameterSanitizer = sanitizeDatasetName,
  ) {
    super();
  }
  text(): string {
    return this.paths().join(',');
  }
  override truth(): boolean {
    return this.elements.length > 0;
  }
  override iterate(): PyValue[] {
    return this.elements.map(({ value }) => value);
  }
  override item(key: PyValue): PyValue | undefined {
    return typeof key === 'string' || key instanceof TemplateHostObject ? this.named(str(key)) : undefined;
  }

  attribute(name: string): PyValue | undefined {
    const { info, elements } = this;
    switch (name) {
      case 'is_collection':
      case 'is_input_supplied':
        return true;
      case 'name':
      case 'element_identifier':
        return toSanitizedValue(info.identifier ?? info.name, this.clean);
      case 'hid':
        return info.hid;
      case 'collection_type':
        return info.type;
      case 'collection':
        return this;
      case 'keys':
        return new PyCallable('keys', () => elements.map(({ identifier }) => this.clean(identifier)));
      case 'sample_sheet_row':
        return new PyCallable('sample_sheet_row', ({ positional: [key] }) => {
          const found = info.sheet && this.element(str(key ?? ''));
          return found
            ? this.row(found.identifier).map((one) => (typeof one === 'string' ? this.clean(one) : one))
            : null;
        });
      // Returns the raw identifiers and rows, which are safe in a config file but not in a command.
      case 'unsanitized_sample_sheet':
        return info.sheet ? elements.map(({ identifier }) => [identifier, ...this.row(identifier)]) : null;
      case 'has_single_item':
        return elements.length === 1;
      case 'single_item':
        return elements.length === 1 ? elements[0]?.value : undefined;
      case 'all_paths':
        return this.paths();
      case 'get_datasets_for_group':
        return ofGroup(this.datasets());
      case 'paths_as_file':
        return pathsAsFile(elements.map(({ value }) => value));
      case 'serialize':
      case 'get_all_staging_paths':
        return defineBuiltin(name, 'invalid_chars? include_collection_name?', ([invalid, isNamed = false], meter) =>
          this.leaves(isTruthy(isNamed) ? [this.clean(info.name)] : []).map(({ dataset, outer }) => {
            const staged = dataset.stage(invalid, meter, outer);
            return name === 'serialize' ? jsonToPyValue(staged) : staged.staging_path;
          }),
        );
      case 'all_metadata_files':
        return this.datasets().map((dataset) => dataset.attribute(name) ?? []);
      case 'element_identifiers_extensions_paths_and_metadata_files':
        return this.leaves([]).map(({ dataset, outer }) => {
          const identifiers = new PyTuple([...outer, dataset.attribute('element_identifier') ?? '']);
          return [identifiers, dataset.file.extension, dataset.text(), listIndexFiles(dataset.file)];
        });
      case 'ext':
      case 'extension':
        return this.first()?.attribute('ext') ?? 'data';
      case 'is_of_type':
        return this.first()?.attribute('is_of_type') ?? new PyCallable('is_of_type', () => false);
      default:
        return this.named(name);
    }
  }

  private row(identifier: string): PyValue[] {
    const values = this.info.sheet?.rows[identifier] ?? [];
    return values.map((one) => (typeof one === 'number' && !Number.isInteger(one) ? new PyFloat(one) : one));
  }

  private named(key: string): PyValue | undefined {
    return this.element(key)?.value;
  }

  private element(key: string): TemplateCollectionElement | undefined {
    // Templates look up every element of a long list, and the first of equal identifiers wins.
    const index = (toKey: (identifier: string) => string) =>
      new Map(this.elements.toReversed().map((one) => [toKey(one.identifier), one]));
    this.byIdentifier ??= index((identifier) => identifier);
    if (this.byIdentifier.has(key)) return this.byIdentifier.get(key);
    this.bySanitizedIdentifier ??= index((identifier) => this.clean(identifier));
    return this.bySanitizedIdentifier.get(key);
  }

  private first(): TemplateInputDataset | undefined {
    const [one] = this.elements;
    return one?.value instanceof TemplateInputCollection ? one.value.first() : one?.value;
  }

  /** Lists the datasets, each with the identifiers of the inner collections that contain it. */
  private leaves(outer: readonly string[]): { dataset: TemplateInputDataset; outer: readonly string[] }[] {
    return this.elements.flatMap(({ identifier, value }) =>
      value instanceof TemplateInputCollection
        ? value.leaves([...outer, this.clean(identifier)])
        : [{ dataset: value, outer }],
    );
  }

  private datasets(): TemplateInputDataset[] {
    return this.leaves([]).map(({ dataset }) => dataset);
  }

  private paths(): string[] {
    return this.elements.flatMap(({ value }) =>
      value instanceof TemplateInputCollection ? value.paths() : [value.text()],
    );
  }
}

/** An optional collection that was not given. */
export class CheetahOmittedCollectionInput extends TemplateHostObject {
  readonly typeName = 'DatasetCollectionWrapper';
  text(): string {
    return 'None';
  }
  override comparable(): PyValue {
    return this;
  }
  override truth(): boolean {
    return false;
  }
  override iterate(): PyValue[] {
    return [];
  }
  attribute(name: string): PyValue | undefined {
    switch (name) {
      case 'is_collection':
        return true;
      case 'is_input_supplied':
        return false;
      case 'keys':
        return new PyCallable('keys', () => []);
      case 'name':
      case 'element_identifier':
        return 'None';
      default:
        return undefined;
    }
  }
}
