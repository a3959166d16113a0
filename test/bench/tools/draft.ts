/** The state of a wrapper during generation, and helpers that write its XML. */
import type { WrapperFeature } from './counts.js';
import type { BenchRandom } from './seeded.js';

/** A generated parameter, as templates and tests refer to it. */
export interface GeneratedParameter {
  /** Dotted path of the parameter, such as `section.name`. */
  path: string;
  type: string;
  /** A valid value of the parameter, for tests and comparisons. */
  value: string;
}

export interface WrapperDraft {
  number: number;
  random: BenchRandom;
  has(feature: WrapperFeature): boolean;
  params: GeneratedParameter[];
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

export function createWrapperDraft(
  number: number,
  random: BenchRandom,
  features: ReadonlySet<WrapperFeature>,
): WrapperDraft {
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
export function findParameterOfType(draft: WrapperDraft, ...types: string[]): GeneratedParameter | undefined {
  return draft.params.find(({ type }) => types.includes(type));
}

export function pickParameterOfType(draft: WrapperDraft, ...types: string[]): GeneratedParameter | undefined {
  const found = draft.params.filter(({ type }) => types.includes(type));
  return found.length > 0 ? draft.random.pick(found) : undefined;
}

export function wrapInXmlElement(name: string, lines: readonly string[], attributes = ''): string[] {
  return lines.length === 0 ? [] : [`<${name}${attributes}>`, ...indentXmlLines(lines), `</${name}>`];
}

export function indentXmlLines(lines: readonly string[]): string[] {
  return lines.flatMap((line) => line.split('\n')).map((line) => `    ${line}`);
}

export function escapeXml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');
}
