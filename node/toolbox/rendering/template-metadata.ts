/** The template value of `$input.metadata`. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { getMergedMetadata } from '../../../protocol/account/records.js';
import { defineBuiltin } from '../cheetah/functions.js';
import { str } from '../cheetah/template.js';
import { PyCallable, PyDict, PyFloat, PyTuple, type PyValue, TemplateHostObject } from '../cheetah/values.js';
import { getEffectiveGenomeBuild } from '../dataset-attributes.js';
import { passThroughParameterSanitizer, type ToolParameterSanitizer } from '../parameters/sanitizer.js';
import type { ToolInputDataset } from '../tool.js';

export function jsonToPyValue(value: JsonValue): PyValue {
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value;
  if (typeof value === 'number') return Number.isSafeInteger(value) ? value : new PyFloat(value);
  if (Array.isArray(value)) return value.map(jsonToPyValue);
  return new PyDict(Object.entries(value).map(([key, item]): [PyValue, PyValue] => [key, jsonToPyValue(item)]));
}

/** Names of the metadata that are files, which tools need as local paths. */
const METADATA_FILES: ReadonlySet<string> = new Set([
  'bam_index',
  'bam_csi_index',
  'bcf_index',
  'cram_index',
  'tabix_index',
  'bai',
]);

export class TemplateMetadata extends TemplateHostObject {
  readonly typeName = 'MetadataCollection';
  constructor(
    private readonly values: JsonObject,
    private readonly clean: ToolParameterSanitizer,
    private readonly file: (name: string) => string | undefined = () => undefined,
  ) {
    super();
  }
  text(): string {
    return '';
  }
  attribute(name: string): PyValue {
    const path = this.file(name);
    if (path !== undefined) return path;
    if (name === 'element_is_set') {
      return new PyCallable('element_is_set', ({ positional: [one] }) => {
        const key = one === undefined ? '' : str(one);
        return Object.hasOwn(this.values, key) || this.file(key) !== undefined;
      });
    }
    if (name === 'items') {
      return defineBuiltin(name, '', () =>
        Object.keys(this.values).map((key) => new PyTuple([this.clean(key), this.attribute(key)])),
      );
    }
    // A metadata file without a local path is None, even if the record has a value for it.
    if (METADATA_FILES.has(name) || !Object.hasOwn(this.values, name)) return null;
    const value = this.values[name] ?? null;
    // Lists print as Galaxy prints them: joined by commas.
    if (Array.isArray(value)) return this.clean(value.map((item) => String(item ?? '')).join(','));
    if (typeof value === 'string') return this.clean(value);
    // As in Galaxy, commands get numeric metadata as strings; filters and labels get the number.
    return typeof value === 'number' && this.clean !== passThroughParameterSanitizer
      ? String(value)
      : jsonToPyValue(value);
  }
}

/** @param file Returns the local path of a metadata file, such as a BAM index. */
export function createInputMetadata(
  dataset: ToolInputDataset,
  clean: ToolParameterSanitizer,
  file: (name: string) => string | undefined,
): TemplateMetadata {
  const values = { ...getMergedMetadata(dataset.content, dataset.record), dbkey: getEffectiveGenomeBuild(dataset) };
  return new TemplateMetadata(values, clean, file);
}
