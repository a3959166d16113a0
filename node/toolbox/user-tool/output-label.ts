/** Fills in the references in the output label of a YAML tool. Nothing is evaluated, so a label never fails a job. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { getEffectiveExtension } from '../dataset-attributes.js';
import { isObject } from '../parameters/data-reference.js';
import type { ExpandedJobParameters, ToolParameterDataLookup } from '../tool.js';

const REFERENCE = /\$\((?:runtime\.on_string|inputs((?:\.\w+)+))\)/g;

export interface LabelledItemLookup extends Pick<ToolParameterDataLookup, 'dataset'> {
  collection(id: string): { name: string } | undefined;
}

/** `inputNames` is the text for `$(runtime.on_string)`. A reference that names no text stays as it is written. */
export function fillOutputLabel(
  label: string,
  job: ExpandedJobParameters,
  context: LabelledItemLookup,
  inputNames?: string,
): string {
  return label.replace(REFERENCE, (written, path: string | undefined) =>
    path === undefined ? (inputNames ?? written) : (readInput(path.slice(1).split('.'), job, context) ?? written),
  );
}

function readInput(keys: string[], job: ExpandedJobParameters, context: LabelledItemLookup): string | undefined {
  const path = keys.slice(0, -1).join('|');
  let value: JsonValue | undefined = job.state;
  for (const [depth, key] of keys.entries()) {
    if (value === null) return '';
    if (!isObject(value) || key.startsWith('__')) return undefined;
    const [item] = job.inputs[keys.slice(0, depth).join('|')] ?? [];
    if (item === undefined) {
      value = Object.hasOwn(value, key) ? value[key] : undefined;
      continue;
    }
    if (job.inputs[path] === undefined) return undefined;
    const dataset = item.kind === 'dataset' ? context.dataset(item.id) : undefined;
    if (key === 'format') return dataset && getEffectiveExtension(dataset);
    if (key !== 'name' && key !== 'element_identifier') return undefined;
    const name = dataset ? dataset.record.name : context.collection(item.id)?.name;
    // The label of a mapped output is made from a job whose input is the whole collection, which has no identifier.
    const usesIdentifier = item.id === value.id && (key === 'element_identifier' || !dataset);
    return usesIdentifier && typeof value.element_identifier === 'string' ? value.element_identifier : name;
  }
  if (typeof value === 'boolean') return value ? 'True' : 'False';
  return value === null ? '' : typeof value === 'object' ? undefined : value?.toString();
}
