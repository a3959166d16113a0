/**
 * Resolves the input that an output inherits its datatype, build or structure from: `input1`, `cond|pair['forward']`,
 * `list[0]`, `a.b`.
 */
import { hasUnpairedDataset } from '../parameters/data-reference.js';
import { followToolStatePath, resolveJobCollection } from '../parameters/scope.js';
import type {
  ExpandedJobParameters,
  ToolInputCollectionElement,
  ToolInputDataset,
  ToolParameterDataLookup,
} from '../tool.js';

export interface InputCollectionStructure {
  collectionType: string;
  leaves: { identifiers: string[]; dataset: ToolInputDataset }[];
}

/** Returns the input dataset or collection element that `source` names. Defaults to a collection's first element. */
export function findInputDatasetForOutput(
  source: string,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
): ToolInputDataset | undefined {
  const { name, keys } = split(source);
  const [first, ...more] = job.inputs[findInputPath(name, job)] ?? [];
  if (!first) return undefined;
  if (first.kind === 'dataset') {
    const [key] = keys;
    const at = typeof key === 'number' ? [first, ...more].at(key) : first;
    return context.dataset((at ?? first).id);
  }
  const leaves = getInputCollectionLeaves(first.id, context);
  return (leaves.find(({ identifiers }) => matchesKeys(identifiers, keys)) ?? leaves[0])?.dataset;
}

export function findInputCollectionForOutput(
  source: string,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
): InputCollectionStructure | undefined {
  const { name } = split(source);
  const path = findInputPath(name, job);
  const [first] = job.inputs[path] ?? [];
  if (first === undefined) return undefined;
  const isUnpaired = hasUnpairedDataset(followToolStatePath(job.state, path.split('|')) ?? null);
  const src = first.kind === 'collection' ? 'hdca' : 'hda';
  const found = resolveJobCollection({ src, id: first.id, isUnpaired }, context);
  return found && { collectionType: found.collectionType, leaves: flatten(found.tree ?? found.elements, []) };
}

/** Lists a collection's datasets, each with its path of element identifiers. */
export function getInputCollectionLeaves(
  id: string,
  context: ToolParameterDataLookup,
): InputCollectionStructure['leaves'] {
  const found = context.collection(id);
  return found ? flatten(found.tree ?? found.elements, []) : [];
}

function flatten(
  elements: readonly ToolInputCollectionElement[],
  outer: readonly string[],
): InputCollectionStructure['leaves'] {
  return elements.flatMap((element) => {
    const identifiers = [...outer, element.identifier];
    return 'dataset' in element ? [{ identifiers, dataset: element.dataset }] : flatten(element.elements, identifiers);
  });
}

function matchesKeys(identifiers: readonly string[], keys: readonly (string | number)[]): boolean {
  return keys.length > 0 && keys.every((key, index) => typeof key === 'number' || identifiers[index] === key);
}

function split(source: string): { name: string; keys: (string | number)[] } {
  const at = source.indexOf('[');
  const name = (at < 0 ? source : source.slice(0, at)).trim().replace(/\./g, '|');
  const keys: (string | number)[] = [];
  const rest = at < 0 ? '' : source.slice(at);
  for (const [, quoted, number] of rest.matchAll(/\[\s*(?:['"](.*?)['"]|(-?\d+))\s*\]/g)) {
    keys.push(number === undefined ? (quoted ?? '') : Number(number));
  }
  return { name, keys };
}

/** Finds a job's input by its full path, or as older wrappers name `a|b|input1`: `a|input1`, or just `input1`. */
function findInputPath(name: string, job: ExpandedJobParameters): string {
  const paths = Object.keys(job.inputs);
  const path =
    paths.find((one) => one === name) ??
    paths.find((one) => one.replace(/[^|]+\|(?=[^|]+$)/, '') === name) ??
    paths.find((one) => one.split('|').at(-1) === name);
  return path ?? '';
}
