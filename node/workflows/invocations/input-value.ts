/** Validates the values given for a workflow's input parameters, and converts them to their declared types. No I/O. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { assertCompiledRegexSizeWithinLimit } from '../../toolbox/parameters/pattern-limit.js';
import { createToolRequestInterpreterBudget } from '../../toolbox/parameters/scope.js';
import { parseValidator } from '../../toolbox/parameters/validator.js';
import { invocationErrors } from './errors.js';
import type { WorkflowInputConstraints } from './input-rules.js';

/**
 * Supported validator types. Workflows are untrusted, so validators that evaluate code or read the node's tables are
 * excluded.
 */
const VALIDATORS = ['regex', 'in_range', 'length', 'empty_field', 'no_options'];

type Scalar = string | number | boolean | null;

/**
 * Validates the value of a workflow input parameter and converts it to the declared type.
 * @throws `invocations/cannot-run`, naming the input
 */
export function validateWorkflowInputValue(value: JsonValue, rules: WorkflowInputConstraints, name: string): JsonValue {
  return createWorkflowInputValidator(rules, name)(value);
}

/**
 * Creates a reusable validator for a workflow input parameter. `effort` limits the regex work of a whole request.
 * With the input's `label`, a message of the workflow's author is thrown as `invocations/rejected-value`.
 */
export function createWorkflowInputValidator(
  rules: WorkflowInputConstraints,
  name: string,
  effort = createToolRequestInterpreterBudget(),
  label?: string,
): (value: JsonValue) => JsonValue {
  const invalid = (reason: string) => invocationErrors('cannot-run', { reason: `the input ${name} ${reason}` });
  assertCompiledRegexSizeWithinLimit(rules.validators ?? [], `The input ${name}`);
  const validators = (rules.validators ?? []).map((given) => {
    const set = Object.entries(isObject(given) ? given : {}).filter(([, one]) => typeof one !== 'object' && one !== '');
    const attributes = Object.fromEntries(set.map(([key, one]) => [key, String(one)]));
    if (!VALIDATORS.includes(attributes.type ?? ''))
      throw invalid(`has an unsupported validator; the supported types are ${VALIDATORS.join(', ')}`);
    const element = { name: 'validator', attributes, children: [], file: `the input ${name}`, line: 1 };
    return { validator: parseValidator(element), hasMessage: Boolean(attributes.message?.trim()) };
  });
  const check = (value: JsonValue): JsonValue => {
    if (isObject(value)) throw invalid('is a parameter, so it needs a plain value instead of an object');
    if (Array.isArray(value)) {
      if (!rules.multiple) throw invalid('accepts only one value');
      return value.map(check);
    }
    // A form sends an empty field as an empty string.
    if (value === '' && rules.optional) return rules.type === 'text' ? '' : null;
    const typed = typedValue(value, rules, invalid);
    for (const { validator, hasMessage } of validators) {
      const problem = validator.on === 'value' ? validator.check(typed, undefined, effort) : undefined;
      if (problem === undefined) continue;
      if (label && hasMessage) throw invocationErrors('rejected-value', { label, message: problem.slice(0, 500) });
      throw invalid(`is "${String(value).slice(0, 100)}": ${problem.slice(0, 500).replace(/\.$/, '')}`);
    }
    return typed;
  };
  return check;
}

function typedValue(value: Scalar, rules: WorkflowInputConstraints, invalid: (reason: string) => Error): Scalar {
  const { restrictions } = rules;
  if (restrictions && !restrictions.includes(String(value))) {
    throw invalid(`is "${String(value).slice(0, 100)}", but must be one of: ${restrictions.join(', ').slice(0, 500)}`);
  }
  const text = String(value).trim();
  switch (rules.type) {
    case 'integer':
      if (!/^[-+]?\d+$/.test(text)) throw invalid(`must be a whole number, not "${text.slice(0, 100)}"`);
      if (!Number.isSafeInteger(Number(text))) throw invalid(`must be within ±${Number.MAX_SAFE_INTEGER}`);
      return Number(text);
    case 'float':
      if (text === '' || !Number.isFinite(Number(text))) throw invalid(`must be a number, not "${text.slice(0, 100)}"`);
      return Number(text);
    case 'boolean':
      if (/^true$/i.test(text)) return true;
      if (/^false$/i.test(text)) return false;
      throw invalid(`must be true or false, not "${text.slice(0, 100)}"`);
    case 'text':
      return String(value);
    default:
      return value;
  }
}
