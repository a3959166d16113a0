/** The template value of `$input.metadata`. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { getMergedMetadata } from '../../../protocol/account/records.js';
import {
  getMetadataFields,
  isMetadataSet,
  listMetadataFileNames,
  type MetadataFields,
  withMetadataDefaults,
} from '../../formats/datatypes/metadata-names.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { str } from '../cheetah/template.js';
import { PyDict, PyFloat, PyTuple, type PyValue, TemplateHostObject } from '../cheetah/values.js';
import { getEffectiveExtension, getEffectiveGenomeBuild, getEffectiveMetadatum } from '../dataset-attributes.js';
import { passThroughParameterSanitizer, type ToolParameterSanitizer } from '../parameters/sanitizer.js';
import type { ToolInputDataset } from '../tool.js';

export function jsonToPyValue(value: JsonValue): PyValue {
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value;
  if (typeof value === 'number') return Number.isSafeInteger(value) ? value : new PyFloat(value);
  if (Array.isArray(value)) return value.map(jsonToPyValue);
  return new PyDict(Object.entries(value).map(([key, item]): [PyValue, PyValue] => [key, jsonToPyValue(item)]));
}

/** Python's `None` as a command gets it from Galaxy's wrappers, which print it. */
class PrintedNone extends TemplateHostObject {
  readonly typeName = 'NoneType';
  text(): string {
    return 'None';
  }
  override truth(): boolean {
    return false;
  }
  override plain(other?: PyValue): PyValue {
    return other === null ? null : this.text();
  }
  attribute(): undefined {}
}

/**
 * A command gets each field as Galaxy prints it, in sanitised text. Without a sanitiser, as in filters and through
 * `unsanitized`, the fields keep their types.
 */
export class TemplateMetadata extends TemplateHostObject {
  readonly typeName = 'MetadataCollection';
  private readonly values: JsonObject;
  private readonly fields: MetadataFields;

  constructor(
    given: JsonObject,
    private readonly clean: ToolParameterSanitizer,
    extension = 'data',
    private readonly file: (name: string) => string | undefined = () => undefined,
    /** Returns a field's whole value, which `given` may lack or have shortened. */
    private readonly read = (name: string) => (Object.hasOwn(given, name) ? given[name] : undefined),
  ) {
    super();
    this.values = withMetadataDefaults(extension, { dbkey: '?', ...given });
    this.fields = getMetadataFields(extension);
  }

  text(): string {
    return '';
  }

  override iterate(): string[] {
    return this.names().map(this.clean);
  }

  attribute(name: string): PyValue {
    switch (name) {
      case 'element_is_set':
        return defineBuiltin(name, 'name', ([key = '']) => this.isSet(str(key)));
      case 'get':
        // As in Galaxy, every name has a value, so the default is never used.
        return defineBuiltin(name, 'key default?', ([key = '']) => this.field(str(key)));
      case 'get_stored':
        // Not Galaxy's. The bundled converters detect the columns of a dataset that stores none.
        return defineBuiltin(name, 'key', ([key = '']) =>
          this.read(str(key)) === undefined ? '' : this.field(str(key)),
        );
      case 'items':
        return defineBuiltin(name, '', () =>
          this.names().map((key) => new PyTuple([this.clean(key), this.field(key)])),
        );
      default:
        return this.field(name);
    }
  }

  private names(): string[] {
    return [...new Set([...Object.keys(this.values), ...Object.keys(this.fields)])];
  }

  private stored(name: string): JsonValue {
    // A metadata file without a local path is None, even if the record has a value for it.
    const isFile = this.fields[name]?.prints === 'file' || name.endsWith('_index');
    if (isFile) return null;
    const value = this.read(name);
    return value === undefined && Object.hasOwn(this.values, name) ? (this.values[name] ?? null) : (value ?? null);
  }

  private isSet(name: string): boolean {
    const value = this.file(name) ?? this.stored(name);
    return isMetadataSet(name === 'dbkey' ? { noValue: '?' } : this.fields[name], value);
  }

  private field(name: string): PyValue {
    const path = this.file(name);
    if (path !== undefined) return path;
    if (this.clean === passThroughParameterSanitizer) return jsonToPyValue(this.stored(name));
    const field = this.fields[name];
    const value = this.stored(name) ?? field?.noValue ?? null;
    // A field that the datatype does not have is Python's None, which a template prints as nothing.
    if (value === null) return field === undefined ? null : field.prints === 'file' ? new PrintedNone() : 'None';
    if (field?.prints === 'json' && typeof value === 'object' && !Array.isArray(value)) {
      // Galaxy leaves JSON as it is, but its names come from the user's file.
      const pairs = Object.entries(value).map((pair) => pair.map((one) => JSON.stringify(this.clean(String(one)))));
      return `{${pairs.map((pair) => pair.join(': ')).join(', ')}}`;
    }
    const isJoined = Array.isArray(value) && (field === undefined || field.prints === 'joined');
    return this.clean(isJoined ? value.map((item) => String(item ?? '')).join(',') : str(jsonToPyValue(value)));
  }
}

/** @param file Returns the local path of a metadata file, such as a BAM index. */
export function createInputMetadata(
  dataset: ToolInputDataset,
  clean: ToolParameterSanitizer,
  file: (name: string) => string | undefined,
  extension = getEffectiveExtension(dataset),
): TemplateMetadata {
  const dbkey = getEffectiveGenomeBuild(dataset);
  const read = (name: string) => (name === 'dbkey' ? dbkey : getEffectiveMetadatum(dataset, name, extension));
  const logged = { ...getMergedMetadata(dataset.content, dataset.record), dbkey };
  const findFile = (field: string) =>
    listMetadataFileNames(field)
      .values()
      .map((name) => file(name))
      .find(Boolean);
  return new TemplateMetadata(logged, clean, extension, findFile, read);
}
