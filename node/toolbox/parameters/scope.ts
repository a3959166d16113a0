/**
 * Resolves references between parameters (`ref`, `data_ref`) by searching the enclosing groups, innermost first.
 * Parameters that come later in the form are looked up in the submitted values.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { PythonInterpreterStepBudget } from '../cheetah/pattern.js';
import type {
  ToolInputCollection,
  ToolInputCollectionElement,
  ToolInputDataset,
  ToolParameterDataLookup,
} from '../tool.js';
import { type DataInputReference, isObject, parseDataReferences } from './data-reference.js';

/** Looks up a group's submitted value for a parameter that has not been resolved yet. */
export type SubmittedValueLookup = (name: string) => JsonValue | undefined;

interface Group {
  state: JsonObject;
  submitted: SubmittedValueLookup | undefined;
}

export interface ToolParameterReferenceResolver {
  /** Returns the value of the referenced parameter, or undefined if it is unknown. */
  find(reference: string): JsonValue | undefined;
  /** The step budget shared by all regular expressions and Python expressions of the request. */
  readonly effort?: PythonInterpreterStepBudget;
}

/** Maximum number of Python interpreter and regex steps per request, about one second of CPU time. */
const STEPS_MAX = 2_000_000;

export function createToolRequestInterpreterBudget(): PythonInterpreterStepBudget {
  return new PythonInterpreterStepBudget(STEPS_MAX);
}

/** A scope that contains no parameters. */
export const EMPTY_PARAMETER_SCOPE: ToolParameterReferenceResolver = { find: () => undefined };

export class ToolParameterScope implements ToolParameterReferenceResolver {
  private readonly groups: Group[] = [];

  constructor(readonly effort: PythonInterpreterStepBudget = createToolRequestInterpreterBudget()) {}

  enter(state: JsonObject, submitted?: SubmittedValueLookup): void {
    this.groups.push({ state, submitted });
  }

  leave(): void {
    this.groups.pop();
  }

  /** Returns a copy of this scope with the currently enclosing parameter groups, for later lookups. */
  copy(): ToolParameterScope {
    const copy = new ToolParameterScope(this.effort);
    copy.groups.push(...this.groups);
    return copy;
  }

  find(reference: string): JsonValue | undefined {
    const [first = '', ...rest] = reference.split('|');
    for (const { state, submitted } of [...this.groups].reverse()) {
      const current = Object.hasOwn(state, first) ? state[first] : submitted?.(first);
      if (current === undefined) continue;
      const found = rest.length === 0 ? current : followToolStatePath(current, rest);
      if (found !== undefined) return found;
    }
    // Fall back to the last path component, in case the path names the group that is currently being resolved.
    const last = rest.at(-1);
    return last === undefined ? undefined : this.find(last);
  }
}

/** Follows a path such as `a|b_0|c` into a state value. `b_0` is the first instance of the repeat `b`. */
export function followToolStatePath(value: JsonValue, path: readonly string[]): JsonValue | undefined {
  let current: JsonValue | undefined = value;
  for (const name of path) {
    if (!isObject(current)) return undefined;
    if (Object.hasOwn(current, name)) {
      current = current[name];
      continue;
    }
    const instance = /^(.+)_(\d+)$/.exec(name);
    const list: JsonValue | undefined = instance?.[1] ? current[instance[1]] : undefined;
    current = Array.isArray(list) ? list[Number(instance?.[2])] : undefined;
  }
  return current;
}

/** Returns the datasets that a data parameter's value refers to, including those in collections. */
export function resolveParameterDatasets(
  value: JsonValue | undefined,
  context: ToolParameterDataLookup | undefined,
): ToolInputDataset[] {
  const read = parseDataReferences(value);
  if (!context || !('references' in read)) return [];
  return read.references.flatMap((reference) => resolveDataInputDatasets(reference, context));
}

export function resolveDataInputDatasets(
  reference: DataInputReference,
  context: ToolParameterDataLookup,
): ToolInputDataset[] {
  const { src, id } = reference;
  const element = src === 'dce' ? context.element?.(id) : undefined;
  const dataset = src === 'hda' ? context.dataset(id) : element && 'dataset' in element ? element.dataset : undefined;
  if (dataset) return [dataset];
  return (resolveCollectionReference(reference, context)?.elements ?? []).map((one) => one.dataset);
}

/** Resolves a reference to a collection: by its own id, by its element id in a parent, or by its only dataset. */
export function resolveCollectionReference(
  { src, id, isUnpaired }: DataInputReference,
  context: ToolParameterDataLookup,
): ToolInputCollection | undefined {
  if (src === 'hda') {
    const dataset = isUnpaired ? context.dataset(id) : undefined;
    if (dataset === undefined) return undefined;
    const elements = [{ identifier: 'unpaired', dataset }];
    return { id, name: dataset.record.name, hid: dataset.hid, collectionType: 'paired_or_unpaired', elements };
  }
  const found = context.collection(id);
  if (found || src !== 'dce') return found;
  const element = context.element?.(id);
  return element && !('dataset' in element) ? context.collection(element.id) : undefined;
}

/** Resolves a reference in a job's state to the collection as the tool sees it, with each level that its input declares. */
export function resolveJobCollection(
  reference: DataInputReference,
  context: ToolParameterDataLookup,
): ToolInputCollection | undefined {
  const found = resolveCollectionReference(reference, context);
  if (!found || reference.src === 'hda' || !reference.isUnpaired) return found;
  const tree = (found.tree ?? found.elements).map(toUnpaired);
  return { ...found, collectionType: `${found.collectionType}:paired_or_unpaired`, tree };
}

/** Puts each dataset into a `paired_or_unpaired` collection of its own. */
function toUnpaired(element: ToolInputCollectionElement): ToolInputCollectionElement {
  if (!('dataset' in element)) {
    const collectionType = `${element.collectionType}:paired_or_unpaired`;
    return { ...element, collectionType, elements: element.elements.map(toUnpaired) };
  }
  const { identifier, dataset } = element;
  const elements = [{ identifier: 'unpaired', dataset }];
  return { identifier, id: dataset.record.id, collectionType: 'paired_or_unpaired', elements };
}
