/** What bundled tools were called with in earlier releases, by tool id. former.ts applies these tables. */
import type { JsonValue } from '../../../protocol/account/entry.js';

/** In a path, `_#` stands for the number of a repeat's instance: `queries_#|input2`. */
export interface FormerNames {
  /** Other versions that the current wrapper answers for. */
  versions?: readonly string[];
  /** Former path of a parameter (not of a group) → current path. */
  paths?: Readonly<Record<string, string>>;
  /** Current path → former value, as text in lower case → current value. */
  values?: Readonly<Record<string, Readonly<Record<string, JsonValue>>>>;
  /** Former output name → current name. */
  outputs?: Readonly<Record<string, string>>;
}

export const FORMER_NAMES: Readonly<Record<string, FormerNames>> = {
  // Text and table tools
  Filter1: { versions: ['1.1.0'] },

  // Converters

  // Collection operations
};
