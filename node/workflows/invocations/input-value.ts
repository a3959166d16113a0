/** Values that people give for the parameters of a workflow, as the type of each wants them. Pure. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { invocationErrors } from './errors.js';
import type { InputRules } from './input-rules.js';

/** Errors: `invocations/cannot-run`, naming the input. */
export function checkedValue(value: JsonValue, rules: InputRules, name: string): JsonValue {
  const wrong = (reason: string) => invocationErrors('cannot-run', { reason: `the input ${name} ${reason}` });
  if (isObject(value)) throw wrong('is a parameter: give its value directly, and no object');
  if (Array.isArray(value)) {
    if (!rules.multiple) throw wrong('takes one value');
    return value.map((one) => checkedValue(one, { ...rules, multiple: true }, name));
  }
  const { restrictions } = rules;
  if (restrictions && !restrictions.includes(String(value))) {
    throw wrong(`is "${String(value).slice(0, 100)}"; possible are ${restrictions.join(', ').slice(0, 500)}`);
  }
  const text = String(value).trim();
  switch (rules.type) {
    case 'integer':
      if (!/^[-+]?\d+$/.test(text)) throw wrong(`must be a whole number, and is "${text.slice(0, 100)}"`);
      return Number(text);
    case 'float':
      if (text === '' || !Number.isFinite(Number(text)))
        throw wrong(`must be a number, and is "${text.slice(0, 100)}"`);
      return Number(text);
    case 'boolean':
      if (/^true$/i.test(text)) return true;
      if (/^false$/i.test(text)) return false;
      throw wrong(`must be true or false, and is "${text.slice(0, 100)}"`);
    case 'text':
      return String(value);
    default:
      return value;
  }
}
