/**
 * Converts a job's state to the `inputs` object for expressions, in Galaxy's format. A dataset is a File with path and
 * name parts, a list has an array of elements and a pair an object, groups are objects, and repeats are arrays.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { getEffectiveExtension } from '../dataset-attributes.js';
import type { LoadedToolParameter } from '../loaded.js';
import { parseDataReferences } from '../parameters/data-reference.js';
import { resolveJobCollection } from '../parameters/scope.js';
import { transformToolStateValues } from '../parameters/state-map.js';
import type {
  ExpandedJobParameters,
  ToolInputCollectionElement,
  ToolInputDataset,
  ToolParameterDataLookup,
} from '../tool.js';

export interface JsExpressionInputsOptions {
  context: ToolParameterDataLookup;
  inputPath(dataset: string): string;
  clean: TextAndPathTaintFunctions;
}

/** Transformations applied to user-supplied text and to paths, used for taint marking. */
export interface TextAndPathTaintFunctions {
  text(text: string): string;
  path(path: string): string;
}

export function buildExpressionInputs(
  parameters: readonly LoadedToolParameter[],
  job: ExpandedJobParameters,
  options: JsExpressionInputsOptions,
): JsonObject {
  const converter = new ValueConverter(options);
  return transformToolStateValues(parameters, job.state, (parameter, stored) => converter.one(parameter, stored));
}

class ValueConverter {
  constructor(private readonly options: JsExpressionInputsOptions) {}

  one(parameter: LoadedToolParameter, stored: JsonValue): JsonValue {
    switch (parameter.type) {
      case 'data':
        return this.data(parameter, stored);
      case 'data_collection':
        return this.collection(stored);
      case 'integer':
      case 'float':
        return stored === null || stored === '' ? null : Number(stored);
      case 'boolean':
        return stored === null ? null : stored === true || stored === 'true';
      case 'select':
        return this.choice(parameter, stored);
      default:
        return typeof stored === 'string' ? this.options.clean.text(stored) : stored;
    }
  }

  /** Returns a select's value without taint marks, because its options are defined by the tool's author. */
  private choice(parameter: LoadedToolParameter, stored: JsonValue): JsonValue {
    if (!parameter.multiple) return stored === null ? null : String(stored);
    if (stored === null || stored === '') return [];
    return Array.isArray(stored) ? stored.map(String) : String(stored).split(',');
  }

  private data(parameter: LoadedToolParameter, stored: JsonValue): JsonValue {
    const { context } = this.options;
    const read = parseDataReferences(stored);
    const files = ('references' in read ? read.references : []).flatMap(({ id, src, elementIdentifier }) => {
      if (src === 'hda') {
        const dataset = context.dataset(id);
        return dataset ? [this.file(dataset, elementIdentifier)] : [];
      }
      return (context.collection(id)?.elements ?? []).map((one) => this.file(one.dataset, one.identifier));
    });
    return parameter.multiple ? files : (files[0] ?? null);
  }

  private collection(stored: JsonValue): JsonValue {
    const read = parseDataReferences(stored);
    const [reference] = 'references' in read ? read.references : [];
    const found = reference && resolveJobCollection(reference, this.options.context);
    if (!found) return null;
    return this.collected(found.name, found.collectionType, found.tree ?? found.elements, found.tags ?? []);
  }

  private collected(
    name: string,
    type: string,
    elements: readonly ToolInputCollectionElement[],
    tags: readonly string[],
  ): JsonObject {
    const clean = this.options.clean.text;
    const written = elements.map((element): [string, JsonValue] => [
      clean(element.identifier),
      'dataset' in element
        ? this.file(element.dataset, element.identifier)
        : this.collected(element.identifier, element.collectionType, element.elements, []),
    ]);
    const isList = /^(?:list|sample_sheet)\b/.test(type);
    return {
      class: 'Collection',
      name: clean(name),
      collection_type: type,
      tags: tags.map(clean),
      elements: isList ? written.map(([, element]) => element) : Object.fromEntries(written),
      ...(type === 'paired_or_unpaired' ? { has_single_item: elements.length === 1 } : {}),
    };
  }

  private file(dataset: ToolInputDataset, identifier: string | undefined): JsonObject {
    const { inputPath } = this.options;
    const clean = this.options.clean.text;
    const path = this.options.clean.path(inputPath(dataset.record.id));
    const basename = (dataset.content?.createdFrom ?? dataset.record.name).replace(/^.*\//s, '');
    const { root, extension } = nameParts(basename);
    return {
      class: 'File',
      path,
      location: path,
      basename: clean(basename),
      nameroot: clean(root),
      nameext: clean(extension),
      format: clean(getEffectiveExtension(dataset)),
      size: dataset.content?.size ?? 0,
      listing: [],
      element_identifier: clean(identifier ?? dataset.record.name),
    };
  }
}

/** Splits `reads.fastq.gz` into `reads.fastq` and `.gz`. A leading dot does not start an extension. */
function nameParts(name: string): { root: string; extension: string } {
  const found = /^(.*[^.].*|.*[^.])(\.[^.]*)$/s.exec(name);
  return found ? { root: found[1] ?? '', extension: found[2] ?? '' } : { root: name, extension: '' };
}
