/**
 * Whether what a web site has prepared fits the tool's form: names that it has, values of their kinds. Anything may be
 * left out; what is missing or not there (a dataset, an option) is the visitor's to choose. Pure.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { ToolParameter } from '../../toolbox/tool.js';

interface Wrong {
  parameter: string;
  reason: string;
}

export function wrongInState(parameters: readonly ToolParameter[], state: JsonValue, around = ''): Wrong | undefined {
  if (!isObject(state)) return { parameter: around || 'request_state', reason: 'must be an object' };
  for (const [name, value] of Object.entries(state)) {
    const path = around ? `${around}|${name}` : name;
    // Cases may call parameters of several kinds by one name: while none is chosen, any of them may be meant.
    const meant = parameters.filter((one) => one.name === name);
    if (meant.length === 0) return { parameter: path, reason: 'is no parameter of this tool' };
    if (value === null) continue;
    const wrong = meant.map((one) => wrongValue(one, value, path));
    if (!wrong.includes(undefined)) return wrong[0];
  }
  return undefined;
}

function wrongValue(parameter: ToolParameter, value: JsonValue, path: string): Wrong | undefined {
  switch (parameter.type) {
    case 'section':
      return wrongInState(parameter.inputs ?? [], value, path);
    case 'conditional':
      return wrongInState(parametersOf(parameter, value), value, path);
    case 'repeat':
      if (!Array.isArray(value)) return { parameter: path, reason: 'must be a list' };
      return value.map((one, index) => wrongInState(parameter.inputs ?? [], one, `${path}_${index}`)).find(Boolean);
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
      return typeof value === 'object' ? undefined : { parameter: path, reason: 'must name data, as an object' };
    case 'rules':
      return undefined;
    default:
      return isObject(value) ? { parameter: path, reason: 'must be a value, not an object' } : undefined;
  }
}

/** Those of the case that was chosen; of all cases while none is. */
function parametersOf({ test, cases = [] }: ToolParameter, value: JsonValue): ToolParameter[] {
  const choice = test && isObject(value) ? value[test.name] : undefined;
  const chosen = cases.filter((one) => one.value === String(choice));
  return [...(test ? [test] : []), ...(chosen.length > 0 ? chosen : cases).flatMap(({ inputs }) => inputs)];
}

function isNumber(value: JsonValue, isWhole: boolean): boolean {
  const number = typeof value === 'string' && value.trim() !== '' ? Number(value) : value;
  return typeof number === 'number' && Number.isFinite(number) && (!isWhole || Number.isInteger(number));
}
