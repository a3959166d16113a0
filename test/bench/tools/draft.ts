/** The state of a wrapper during generation, and helpers that write its XML. */
import type { Feature } from './counts.js';
import type { Seeded } from './seeded.js';

/** A generated parameter, as templates and tests refer to it. */
export interface Named {
  /** Dotted path of the parameter, such as `section.name`. */
  path: string;
  type: string;
  /** A valid value of the parameter, for tests and comparisons. */
  value: string;
}

export interface Draft {
  number: number;
  random: Seeded;
  has(feature: Feature): boolean;
  params: Named[];
  /** Python modules that the template imports. */
  modules: Set<string>;
  head: string[];
  command: string[];
  config: string[];
  environment: string[];
  inputs: string[];
  outputs: string[];
  /** Lines of the wrapper's own `<macros>` element. */
  tokens: string[];
  requirements: string[];
  stdio: string[];
}

export function newDraft(number: number, random: Seeded, features: ReadonlySet<Feature>): Draft {
  return {
    number,
    random,
    has: (feature) => features.has(feature),
    params: [],
    modules: new Set(),
    head: [],
    command: [],
    config: [],
    environment: [],
    inputs: [],
    outputs: [],
    tokens: [],
    requirements: [],
    stdio: [],
  };
}

/** Returns the first parameter that has one of the given types. */
export function named(draft: Draft, ...types: string[]): Named | undefined {
  return draft.params.find(({ type }) => types.includes(type));
}

export function someNamed(draft: Draft, ...types: string[]): Named | undefined {
  const found = draft.params.filter(({ type }) => types.includes(type));
  return found.length > 0 ? draft.random.pick(found) : undefined;
}

export function block(name: string, lines: readonly string[], attributes = ''): string[] {
  return lines.length === 0 ? [] : [`<${name}${attributes}>`, ...indented(lines), `</${name}>`];
}

export function indented(lines: readonly string[]): string[] {
  return lines.flatMap((line) => line.split('\n')).map((line) => `    ${line}`);
}

export function escapeXml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');
}
