/**
 * Validates a landing request's prefilled values against the tool's parameter names and types. Any value may be
 * omitted, and the user chooses missing or unavailable datasets and options in the form. No I/O.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { ToolParameter } from '../../toolbox/tool.js';

interface ParameterProblem {
  parameter: string;
  reason: string;
}

export function findToolStateProblem(
  parameters: readonly ToolParameter[],
  state: JsonValue,
  prefix = '',
): ParameterProblem | undefined {
  if (!isObject(state)) return { parameter: prefix || 'request_state', reason: 'must be an object' };
  for (const [name, value] of Object.entries(state)) {
    const path = prefix ? `${prefix}|${name}` : name;
    // Cases of a conditional may use one name for parameters of different types. If no case is selected, any may match.
    const candidates = parameters.filter((one) => one.name === name);
    if (candidates.length === 0) return { parameter: path, reason: 'is not a parameter of this tool' };
    if (value === null) continue;
    const wrong = candidates.map((one) => findValueProblem(one, value, path));
    if (!wrong.includes(undefined)) return wrong[0];
  }
  return undefined;
}

function findValueProblem(parameter: ToolParameter, value: JsonValue, path: string): ParameterProblem | undefined {
  switch (parameter.type) {
    case 'section':
      return findToolStateProblem(parameter.inputs ?? [], value, path);
    case 'conditional':
      return findToolStateProblem(parametersOf(parameter, value), value, path);
    case 'repeat':
      if (!Array.isArray(value)) return { parameter: path, reason: 'must be a list' };
      return value
        .map((one, index) => findToolStateProblem(parameter.inputs ?? [], one, `${path}_${index}`))
        .find(Boolean);
    case 'integer':
    case 'float':
      return isNumber(value, parameter.type === 'integer')
        ? undefined
        : { parameter: path, reason: `must be ${parameter.type === 'integer' ? 'a whole number' : 'a number'}` };
    case 'boolean':
      return typeof value === 'boolean' || value === 'true' || value === 'false'
        ? undefined
        : { parameter: path, reason: 'must be true or false' };
    case 'data':
    case 'data_collection':
    case 'hidden_data':
      return typeof value === 'object'
        ? undefined
        : { parameter: path, reason: 'must be an object that refers to a dataset or collection' };
    case 'rules':
      return undefined;
    default:
      return isObject(value) ? { parameter: path, reason: 'must be a value, not an object' } : undefined;
  }
}

/**
 * Returns a conditional's test parameter and the parameters of the selected case, or of all cases if none is selected.
 */
function parametersOf({ test, cases = [] }: ToolParameter, value: JsonValue): ToolParameter[] {
  const choice = test && isObject(value) ? value[test.name] : undefined;
  const chosen = cases.filter((one) => one.value === String(choice));
  return [...(test ? [test] : []), ...(chosen.length > 0 ? chosen : cases).flatMap(({ inputs }) => inputs)];
}

function isNumber(value: JsonValue, isWhole: boolean): boolean {
  const number = typeof value === 'string' && value.trim() !== '' ? Number(value) : value;
  return typeof number === 'number' && Number.isFinite(number) && (!isWhole || Number.isInteger(number));
}
