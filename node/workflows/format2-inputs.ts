/** The inputs of a Format 2 workflow, as steps of a .ga file. */
import { isObject } from '../toolbox/parameters/data-reference.js';
import { workflowErrors } from './errors.js';
import { WORKFLOW_PARAMETER_TYPES } from './input-state.js';

const DATA_TYPES = new Map([
  ...['data', 'File', 'data_input', 'input'].map((name) => [name, 'data_input'] as const),
  ...['collection', 'data_collection', 'data_collection_input', 'input_collection'].map(
    (name) => [name, 'data_collection_input'] as const,
  ),
]);
const VALUE_TYPES = new Map<string, string>([
  ...WORKFLOW_PARAMETER_TYPES.map((name) => [name, name] as const),
  ['string', 'text'],
  ['int', 'integer'],
  ['long', 'integer'],
  ['double', 'float'],
]);
/** Step types that declare their value type in `parameter_type`. */
const PARAMETER_STEPS = ['parameter', 'parameter_input'];

/** A number such as `1e-5` is read from YAML as a text. */
function toNumber(value: unknown): unknown {
  return typeof value === 'string' && value.trim() !== '' && Number.isFinite(Number(value)) ? Number(value) : value;
}

/** Whether a step type denotes an input. Older files list their inputs among the steps. */
export function isFormat2InputStepType(type: unknown): boolean {
  return typeof type === 'string' && (DATA_TYPES.has(type) || PARAMETER_STEPS.includes(type));
}

/**
 * Converts a Format 2 input to the type and state of a .ga step.
 * @param fields The fields that describe what the input accepts
 * @param step The input's name, for error messages
 * @throws `workflows/bad-step`
 */
export function convertFormat2Input(
  fields: Record<string, unknown>,
  step: string,
): { type: string; tool_state: object } {
  const { type: given, min: least, max: most, ...state } = fields;
  const [min, max] = [toNumber(least), toNumber(most)];
  const badInput = (reason: string) => workflowErrors('bad-step', { step, reason });
  const names: unknown[] = [given ?? 'data'].flat();
  const [named, ...more] = names.filter((name) => name !== 'null' && name !== null);
  if (typeof named !== 'string' || more.length > 0) throw badInput('must have exactly one type');
  if (names.length > 1 || named.endsWith('?')) state.optional = true;
  const isList = (Array.isArray(given) && names.length === 1) || /\[\]\??$/.test(named);
  const name = named.replace(/(\[\])?\??$/, '');
  const type = DATA_TYPES.get(name);
  if (type !== undefined) {
    if (isList) throw badInput('is a list of datasets, which must be declared as "type: collection"');
    return { type, tool_state: state };
  }
  const kind = PARAMETER_STEPS.includes(name) ? (state.parameter_type ?? 'text') : name;
  state.parameter_type = typeof kind === 'string' && VALUE_TYPES.get(kind);
  if (!state.parameter_type) {
    throw badInput(
      `has the unknown type "${named.slice(0, 100)}"; use data, collection, ${WORKFLOW_PARAMETER_TYPES.join(', ')}`,
    );
  }
  if (isList) state.multiple = true;
  if (state.default !== undefined && (state.parameter_type === 'float' || state.parameter_type === 'integer'))
    state.default = toNumber(state.default);
  const isListed = (one: unknown) =>
    isObject(one) &&
    one.type === 'in_range' &&
    !one.negate &&
    (one.min ?? null) === (min ?? null) &&
    (one.max ?? null) === (max ?? null);
  if ((min != null || max != null) && ![state.validators].flat().some(isListed)) {
    state.validators = [
      state.validators ?? [],
      { type: 'in_range', min: min ?? null, max: max ?? null, negate: false },
    ].flat();
  }
  return { type: 'parameter_input', tool_state: state };
}
