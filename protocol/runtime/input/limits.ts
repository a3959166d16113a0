/**
 * This folder limits what users can send (docs/reference/limits.md, decision 060). This file defines the limits, and
 * the `UntrustedInputLimitTracker` against which readers count their input before processing it. Limits are counts and
 * not times, so all machines accept the same inputs.
 */
import { defineErrors } from '../errors.js';

export const inputLimitErrors = defineErrors('input', {
  'over-limit': {
    kind: 'too-large',
    say: '{what} exceeds the limit of {max} ({limit}).',
    mend: '{remedy}',
  },
  'over-share': {
    kind: 'too-many',
    say: 'Your requests exceed your share of this node: {reason}.',
    mend: 'Wait for your earlier requests to finish, and send fewer at a time.',
  },
  'low-memory': {
    kind: 'too-many',
    say: 'This node is low on memory (more than {percent}% of its heap is in use) and is rejecting large requests.',
    mend: 'Try again in a minute.',
  },
});

const UNITS = {
  bytes: 'bytes',
  characters: 'characters',
  values: 'values',
  containers: 'lists and objects',
  fields: 'fields in one object',
  names: 'different field names',
  nameLength: 'characters in one name',
  separators: 'commas, line breaks and other separators in texts',
  lines: 'lines',
  tokens: 'YAML tokens',
  aliases: 'YAML anchors and aliases',
  steps: 'steps, including those of subworkflows',
  entries: 'entries',
  headerBytes: 'bytes of extended headers and special entries',
  items: 'items in one list',
  addedItems: "items in one list of a library's archive",
  cells: 'cells',
  cellLength: 'characters in one cell',
  operations: 'row operations',
  collections: 'nested collections',
  instructions: 'instructions of compiled regular expressions',
  depth: 'levels of XML elements',
  attributes: 'attributes of one XML element',
} as const;
export type UntrustedInputLimitUnit = keyof typeof UNITS;

const MiB = 2 ** 20;
/**
 * Limits on objects. V8 is slow with very wide objects, many object layouts, and long names, which it hashes only by
 * length.
 */
const OBJECTS = { fields: 50_000, names: 100_000, nameLength: 4096 };

export const UNTRUSTED_INPUT_LIMITS = {
  request: {
    max: { bytes: 16 * MiB, values: 1_000_000, containers: 200_000, separators: 500_000, ...OBJECTS },
    remedy: 'Split it into several requests, and upload data as files.',
  },
  anonymous: {
    max: { bytes: MiB, values: 20_000, separators: 50_000, nameLength: OBJECTS.nameLength },
    remedy: 'Sign in to send larger requests.',
  },
  workflow: {
    max: {
      bytes: 16 * MiB,
      characters: 16 * MiB,
      values: 300_000,
      separators: 300_000,
      steps: 3000,
      ...OBJECTS,
      fields: 10_000,
    },
    remedy: 'Split the workflow. An alias or a subworkflow counts each time it is used.',
  },
  yaml: {
    max: { characters: 2 * MiB, lines: 100_000, tokens: 200_000, aliases: 2000, values: 100_000 },
    remedy: 'Send the document as JSON, which has higher limits. Each YAML alias counts at its expanded size.',
  },
  archive: {
    max: { entries: 500_000, nameLength: 4096, headerBytes: 256 * MiB },
    remedy: 'Pack fewer files, with shorter paths, into each archive.',
  },
  import: {
    max: { bytes: 256 * MiB, values: 12_000_000, containers: 2_500_000, items: 250_000, addedItems: 10_000 },
    remedy: 'Export and import the data in several parts.',
  },
  importLists: {
    max: { bytes: 1024 * MiB, values: 60_000_000, containers: 15_000_000 },
    remedy: 'Export and import the data in several parts.',
  },
  importItem: {
    max: { bytes: 32 * MiB, values: 1_000_000, containers: 200_000, ...OBJECTS },
    remedy: 'Leave that dataset, collection or job out of the export.',
  },
  workbook: {
    max: { bytes: 32 * MiB, cells: 600_000, characters: 32 * MiB, cellLength: 32_767, depth: 64, attributes: 256 },
    remedy: 'Remove the columns that are not needed, or split the sheet.',
  },
  rules: {
    max: { operations: 2_000_000, characters: 64 * MiB, cellLength: 16_000, collections: 60_000, lines: 1_000_000 },
    remedy: 'Use fewer rules, shorter columns or a shorter file, or split the collection.',
  },
  patterns: {
    max: { instructions: 50_000 },
    remedy: 'Use fewer regular expressions, or smaller counts in their repetitions.',
  },
} as const satisfies Record<string, Limits>;
export type UntrustedInputKind = keyof typeof UNTRUSTED_INPUT_LIMITS;

interface Limits {
  max: Partial<Record<UntrustedInputLimitUnit, number>>;
  remedy: string;
}

export function describeLimit(unit: UntrustedInputLimitUnit, max: number): string {
  const name = UNITS[unit];
  return name.startsWith('bytes')
    ? name.replace('bytes', `${max / MiB} MiB`)
    : `${max.toLocaleString('en-US')} ${name}`;
}

/** Tracks one input's usage against its limits. Its methods throw `input/over-limit`. */
export class UntrustedInputLimitTracker {
  private readonly limits: Limits;
  private readonly spent: Partial<Record<UntrustedInputLimitUnit, number>> = {};

  /**
   * `what` names the input at the start of an error message. Amounts passed to `spend` also count against the limits of
   * `parent`.
   */
  constructor(
    private readonly kind: UntrustedInputKind,
    readonly what: string,
    private readonly parent?: UntrustedInputLimitTracker,
  ) {
    this.limits = UNTRUSTED_INPUT_LIMITS[kind];
  }

  /** Adds `count` to the input's total for `unit`, and throws if the total exceeds its limit. */
  spend(unit: UntrustedInputLimitUnit, count = 1): void {
    const total = (this.spent[unit] ?? 0) + count;
    this.spent[unit] = total;
    this.check(unit, total);
    this.parent?.spend(unit, count);
  }

  /** Throws if a single measurement, such as the length of one name, exceeds the limit for `unit`. */
  check(unit: UntrustedInputLimitUnit, count: number): void {
    const max = this.limits.max[unit];
    if (max === undefined || count <= max) return;
    throw inputLimitErrors('over-limit', {
      what: this.what,
      max: describeLimit(unit, max),
      limit: `${this.kind}.${unit}`,
      remedy: this.limits.remedy,
    });
  }
}
