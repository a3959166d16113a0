/** The fields that a template offers in Galaxy's form, and the checks of what a user enters there. */
import { z } from 'zod';
import type { UserSourceSettings } from '../../../../protocol/account/kinds/file-source.js';
import {
  PythonInterpreterStepBudget,
  RegexStepLimitError,
  StepLimitedRegex,
} from '../../../toolbox/cheetah/pattern.js';
import { invalidSettingsError } from './errors.js';
import { requirePathComponent, type TemplateValue } from './template-text.js';

export type TemplateVariables = UserSourceSettings['variables'];

const VARIABLES_BYTES_MAX = 4096;
/** Enough for a password and an RSA key of 8192 bits. */
const SECRETS_BYTES_MAX = 10_240;
const REGEX_STEPS_MAX = 1_000_000;
const EMPTY_VALUES = { string: '', path_component: undefined, integer: 0, boolean: false };

const validatorBase = { message: z.string().nullish(), negate: z.boolean().default(false) };
const range = { min: z.number().nullish(), max: z.number().nullish() };
const validatorSchema = z.discriminatedUnion('type', [
  z.object({ ...validatorBase, type: z.literal('regex'), expression: z.string().refine(isValidRegex) }),
  z.object({ ...validatorBase, ...range, type: z.literal('length') }),
  z.object({
    ...validatorBase,
    ...range,
    type: z.literal('in_range'),
    exclude_min: z.boolean().default(false),
    exclude_max: z.boolean().default(false),
  }),
]);

const fieldBase = {
  name: z.string().regex(/^[A-Za-z][\w-]{0,99}$/),
  label: z.string().nullish(),
  help: z.string().nullish(),
  optional: z.boolean().nullish(),
  multiline: z.boolean().nullish(),
};
const variableBase = { ...fieldBase, validators: z.array(validatorSchema).max(20).nullish() };
export const secretFieldSchema = z.object({ ...fieldBase, default: z.literal('').nullish() });
export const variableFieldSchema = z.discriminatedUnion('type', [
  z.object({ ...variableBase, type: z.enum(['string', 'path_component']), default: z.string().nullish() }),
  z.object({ ...variableBase, type: z.literal('integer'), default: z.number().int().nullish() }),
  z.object({ ...variableBase, type: z.literal('boolean'), default: z.boolean().nullish() }),
]);
type SecretField = z.output<typeof secretFieldSchema>;
type VariableField = z.output<typeof variableFieldSchema>;

/** The switch that a member of a network adds to Galaxy's form. */
export const FOLLOW_VARIABLE = {
  name: 'follow_account',
  type: 'boolean',
  default: false,
  label: 'Let this source follow my account',
  help: [
    "Your account can move to another institution's server, for example when your own is down.",
    "If this is off, only your institution's servers can read your password or key, and the source works only there.",
    'If it is on, the source works wherever your account is, and the operators of every server in the network could read them.',
    'If you turn it on later, or change the server, enter your password or key again under "Secrets".',
    'Turning it off later stops that use, but cannot recall copies, so change the password too.',
    'Secrets that you entered at another institution must then be entered again.',
  ].join(' '),
} as const satisfies VariableField;

/**
 * Returns a value for each field: the given one, or else the stored one, or else the default.
 * @throws `user-sources/invalid`
 */
export function mergeVariables(
  fields: readonly VariableField[],
  given: TemplateVariables,
  stored: TemplateVariables = {},
): TemplateVariables {
  const known = checkNames(fields, given, stored, 'variable');
  const entries = fields.flatMap((field) => {
    const isUnset = field.optional && !known.has(field.name) && field.default == null;
    if (isUnset) return [];
    const found = known.get(field.name) ?? field.default ?? EMPTY_VALUES[field.type];
    // Galaxy's form for an upgrade sends a number as it was typed.
    const value = field.type === 'integer' && /^-?\d+$/.test(String(found)) ? Number(found) : found;
    if (value === undefined) throw invalidSettingsError(`${quoteLabel(field)} is required`);
    if (!field.optional || value !== '') checkVariable(field, value);
    return [[field.name, value] as const];
  });
  return checkSize(Object.fromEntries(entries), VARIABLES_BYTES_MAX, 'the values');
}

/** @throws `user-sources/invalid` */
export function mergeSecrets(
  fields: readonly SecretField[],
  given: Readonly<Record<string, string>>,
  stored: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const known = checkNames(fields, given, stored, 'secret');
  const entries = fields.flatMap((field) =>
    known.has(field.name) || isOptional(field) ? [[field.name, known.get(field.name) ?? ''] as const] : [],
  );
  return checkSize(Object.fromEntries(entries), SECRETS_BYTES_MAX, 'the secrets');
}

/** @throws `user-sources/invalid` */
export function requireSecrets(fields: readonly SecretField[], secrets: Readonly<Record<string, string>>): void {
  const missing = fields.find((field) => !isOptional(field) && !Object.hasOwn(secrets, field.name));
  if (missing !== undefined)
    throw invalidSettingsError(
      `the secret ${quoteLabel(missing)} has to be entered under "Secrets" in the source's configuration`,
    );
}

/** Whether the user may leave a text empty. Galaxy's form cannot be sent while a field that is not optional is. */
export function mayStayEmpty(field: VariableField): boolean {
  const acceptsEmpty = (validator: z.output<typeof validatorSchema>) => passes(validator, '') === !validator.negate;
  return field.optional ?? (field.type === 'string' && (field.validators ?? []).every(acceptsEmpty));
}

const isOptional = (field: SecretField) => field.optional || field.default != null;
const quoteLabel = ({ name, label }: { name: string; label?: string | null | undefined }) => `"${label ?? name}"`;

function checkNames<T>(
  fields: readonly { name: string }[],
  given: Readonly<Record<string, T>>,
  stored: Readonly<Record<string, T>>,
  what: string,
): Map<string, T> {
  const unknown = Object.keys(given).find((name) => !fields.some((field) => field.name === name));
  if (unknown !== undefined) throw invalidSettingsError(`the template has no ${what} "${unknown.slice(0, 100)}"`);
  return new Map([...Object.entries(stored), ...Object.entries(given)]);
}

function checkSize<T>(values: T, bytesMax: number, what: string): T {
  if (Buffer.byteLength(JSON.stringify(values)) <= bytesMax) return values;
  throw invalidSettingsError(`${what} are larger than ${bytesMax} bytes`);
}

function checkVariable(field: VariableField, value: TemplateValue): void {
  const label = quoteLabel(field);
  if (field.type === 'boolean') {
    if (typeof value !== 'boolean') throw invalidSettingsError(`${label} must be true or false`);
  } else if (field.type === 'integer') {
    if (!Number.isSafeInteger(value)) throw invalidSettingsError(`${label} must be a whole number`);
  } else if (typeof value !== 'string') throw invalidSettingsError(`${label} must be a text`);
  if (field.type === 'path_component') requirePathComponent(String(value), label);
  for (const validator of field.validators ?? []) {
    if (passes(validator, value) === !validator.negate) continue;
    const reason = validator.message?.replace(/\.?\s*$/, '') ?? `it fails the template's ${validator.type} check`;
    throw invalidSettingsError(`${label} is not accepted: ${reason}`);
  }
}

/** Returns undefined if a regular expression takes too long, which counts as a failure also when it is negated. */
function passes(validator: z.output<typeof validatorSchema>, value: TemplateValue): boolean | undefined {
  if (validator.type === 'regex') {
    try {
      const effort = new PythonInterpreterStepBudget(REGEX_STEPS_MAX);
      return new StepLimitedRegex(validator.expression).match(String(value), effort) !== undefined;
    } catch (error) {
      if (error instanceof RegexStepLimitError) return undefined;
      throw error;
    }
  }
  const number = validator.type === 'length' ? [...String(value)].length : Number(value);
  const { min, max } = validator;
  const isExcluded =
    validator.type === 'in_range' &&
    ((validator.exclude_min && number === min) || (validator.exclude_max && number === max));
  return !isExcluded && number >= (min ?? -Infinity) && number <= (max ?? Infinity);
}

function isValidRegex(source: string): boolean {
  try {
    return new StepLimitedRegex(source).source === source;
  } catch {
    return false;
  }
}
