/**
 * Infers the types of a subworkflow's outputs by following its connections, because the editor cannot see inside it. No
 * I/O.
 */
import type { WorkflowStep } from '../definition.js';

interface Input {
  name: string;
  input_type: string;
  multiple: boolean;
  collection_types?: string[];
  collection_type?: string;
}
interface Output {
  name: string;
  extensions?: string[];
  collection?: true;
  collection_type?: string | null;
  collection_type_source?: string | null;
}

/** The outputs of each step, after mapping over collections and changes of datatype. */
export function inferStepOutputTypes<T extends Output>(
  steps: readonly WorkflowStep[],
  models: readonly { inputs: Input[]; outputs: T[] }[],
): T[][] {
  const resolved: T[][] = [];
  for (const [index, { connections, actions }] of steps.entries()) {
    const { inputs = [], outputs = [] } = models[index] ?? {};
    const consumed = new Map<string | null | undefined, string[]>();
    let mapped: string[] = [];
    for (const { input, from } of connections) {
      const ranks = findNamed(resolved[from.step], from.output)?.collection_type?.split(':') ?? [];
      const outer = ranks.length - countConsumedLevels(findNamed(inputs, input), ranks);
      consumed.set(input, ranks.slice(outer));
      if (outer > mapped.length) mapped = ranks.slice(0, outer);
    }
    resolved.push(
      outputs.map((output) => {
        const own = output.collection_type?.split(':') ?? consumed.get(output.collection_type_source) ?? [];
        const ranks = output.collection && own.length === 0 ? [] : [...mapped, ...own];
        const change = actions.find((one) => one.type === 'ChangeDatatypeAction' && one.output === output.name);
        return {
          ...output,
          ...(ranks.length > 0
            ? { collection: true, collection_type: ranks.join(':'), collection_type_source: null }
            : {}),
          ...(typeof change?.arguments.newtype === 'string' ? { extensions: [change.arguments.newtype] } : {}),
        };
      }),
    );
  }
  return resolved;
}

/** How many of a collection's innermost levels one job consumes. */
function countConsumedLevels(input: Input | undefined, ranks: readonly string[]): number {
  if (input?.input_type !== 'dataset_collection') return input?.multiple && ranks.length > 0 ? 1 : 0;
  const accepted = input.collection_type ? [input.collection_type] : (input.collection_types ?? []);
  const fitting = accepted.filter((type) => `:${ranks.join(':')}`.endsWith(`:${type}`));
  return fitting.length === 0 ? ranks.length : Math.max(...fitting.map((type) => type.split(':').length));
}

const itemsByName = new WeakMap<readonly { name: string }[], Map<string, { name: string }>>();

/** Finds a step's first input or output with this name. A subworkflow can have thousands, so each list is indexed. */
export function findNamed<T extends { name: string }>(items: readonly T[] | undefined, name: string): T | undefined {
  if (items === undefined) return undefined;
  const known = itemsByName.get(items) ?? new Map(items.toReversed().map((one) => [one.name, one]));
  itemsByName.set(items, known);
  return known.get(name) as T | undefined;
}
