/** The definition of a `pick_value` step, which joins conditional branches by choosing among their outputs. Pure. */
import type { JsonObject } from '../../protocol/account/entry.js';
import type { WorkflowStep } from './definition.js';

/**
 * The account log stores the step as a tool with this id. Releases up to 0.4.0 cannot read a workflow with an unknown
 * type of step, but they open one with a missing tool, and let its runs wait (decision 126).
 */
export const STORED_PICK_TOOL_ID = '__PICK_VALUE_STEP__';

/** Galaxy's modes, with their labels in the editor. */
export const PICK_MODES: ReadonlyMap<string, string> = new Map([
  ['first_non_null', 'The first input with a value; fail if there is none'],
  ['first_or_skip', 'The first input with a value; skip if there is none'],
  ['the_only_non_null', 'The only input with a value; fail unless there is exactly one'],
  ['all_non_null', 'All inputs with a value, as a list'],
]);

/** The editor draws every declared input, so their number is limited. Connected inputs are always drawn. */
const DECLARED_INPUTS_MAX = 100;

export function normalizePickState({ mode, num_inputs: count }: JsonObject): { mode: string; num_inputs: number } {
  const declared = typeof count === 'object' ? 0 : Math.floor(Number(count)) || 0;
  return {
    mode: !mode ? 'first_non_null' : typeof mode === 'string' ? mode : JSON.stringify(mode),
    num_inputs: Math.min(DECLARED_INPUTS_MAX, Math.max(2, declared)),
  };
}

export function isPickInput(name: string): boolean {
  return /^input_(?:0|[1-9]\d{0,5})$/.test(name);
}

/** Returns the names that are inputs to pick from, in the order in which they are tried. */
export function sortPickInputs(names: Iterable<string>): string[] {
  const toNumber = (name: string) => Number(name.slice('input_'.length));
  return [...new Set(names)].filter(isPickInput).sort((a, b) => toNumber(a) - toNumber(b));
}

/** Returns the step's state with a `num_inputs` that covers its connections, because Galaxy ignores further ones. */
export function getPickState({ state, connections }: Pick<WorkflowStep, 'state' | 'connections'>) {
  const given = normalizePickState(state);
  const last = sortPickInputs(connections.map(({ input }) => input)).at(-1) ?? 'input_0';
  const needed = Number(last.slice('input_'.length)) + 1;
  return normalizePickState({ ...given, num_inputs: Math.max(given.num_inputs, needed) });
}
