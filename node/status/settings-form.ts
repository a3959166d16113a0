/**
 * The form of limits on the /node page: its labels and units, and the translation of typed texts into option values. The
 * options' schemas decide what is valid, and errors repeat their limits in the form's words.
 */
import { z } from 'zod';
import { defineErrors, isDomainError } from '../../protocol/runtime/errors.js';
import { NODE_OPTIONS, type NodeOptions } from '../options.js';

const settingsErrors = defineErrors('settings', {
  invalid: { isList: true, kind: 'bad-request', say: '{problems}', mend: '' },
  unwritable: {
    kind: 'conflict',
    say: 'The node cannot write its configuration file. {reason}',
    mend: "Ask the machine's administrator to correct that, and save again.",
  },
});

interface SettingsField {
  option: keyof NodeOptions;
  label: string;
  hint: string;
  /** The option's value for a typed 1. Absent if the field is not a number. */
  unit?: number;
  /** Whether the field also applies to a standalone node. */
  isLocal?: true;
}

const FIELDS = [
  { option: 'jobs.slots', label: 'Job slots', hint: 'Jobs that run at the same time', unit: 1, isLocal: true },
  { option: 'replication.maxBytesPerSecond', label: 'Replication limit, MB/s', hint: 'Empty: no limit', unit: 1e6 },
  { option: 'replication.hours', label: 'Hours for additional copies', hint: 'For example 22:00-06:00. Empty: always' },
  { option: 'storage.capacityBytes', label: 'Space for other nodes, GB', hint: 'Empty: all free space', unit: 1e9 },
] as const satisfies SettingsField[];

type FormOption = (typeof FIELDS)[number]['option'];
export const SETTINGS_FORM_OPTIONS = FIELDS.map(({ option }) => option);

const DECIMAL = /^(\d+\.?\d*|\.\d+)$/;

/** Returns the form's fields, each with the text of its option's present value. */
export function describeSettingsForm(values: Readonly<Record<string, unknown>>) {
  return FIELDS.map(({ unit, ...field }: SettingsField) => {
    const value = values[field.option] ?? '';
    const text = String(typeof value === 'number' ? value / (unit ?? 1) : value);
    return { ...field, isNumber: unit !== undefined, text };
  });
}

/**
 * Returns the option values for the typed texts.
 * @throws `settings/invalid`, which names every wrong field
 */
export function parseSettingsForm(texts: Partial<Record<FormOption, string>>): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  const problems: string[] = [];
  for (const field of FIELDS) {
    const text = texts[field.option]?.trim();
    if (text === undefined) continue;
    const value = toValue(field, text);
    if (NODE_OPTIONS[field.option].schema.safeParse(value).success) values[field.option] = value;
    else problems.push(`“${field.label}” ${describeRule(field, value)}.`);
  }
  if (problems.length > 0) throw settingsErrors('invalid', { problems: problems.join(' ') });
  return values;
}

/** Replaces an error of the disk, whose remedy is written for the command line. Returns any other error unchanged. */
export function explainSaveFailure(error: unknown): unknown {
  if (!isDomainError(error) || !error.code.startsWith('folder/')) return error;
  return settingsErrors('unwritable', { reason: error.message }, { cause: error });
}

function toValue({ unit }: SettingsField, text: string): unknown {
  if (text === '') return null;
  if (unit === undefined || !DECIMAL.test(text)) return text;
  // A fraction of a byte is a rounding error, but a fraction of a slot is a mistake.
  return unit === 1 ? Number(text) : Math.round(Number(text) * unit);
}

function describeRule({ option, unit }: SettingsField, value: unknown): string {
  const { schema } = NODE_OPTIONS[option];
  const number = schema instanceof z.ZodNullable ? schema.unwrap() : schema;
  if (unit === undefined || !(number instanceof z.ZodNumber)) return 'must be two times such as 22:00-06:00, or empty';
  const [min, max] = [number.minValue ?? 0, number.maxValue ?? Number.POSITIVE_INFINITY];
  if (unit === 1) return `must be a whole number from ${min} to ${max}`;
  if (typeof value === 'number' && value > max) return 'is too large; leave it empty for no limit';
  return `must be ${min / unit} or more, written like 12.5, or empty`;
}
