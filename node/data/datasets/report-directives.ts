/** Reads the directives of Galaxy's Markdown, such as `history_dataset_peek(output="joined")`. Pure. */

/** Quoted text may contain a bracket. The closing bracket is optional, so that no text is scanned twice. */
const DIRECTIVE = /\b(\w+)\(((?:"[^"\n]*"|'[^'\n]*'|[^)])*)(\)?)/g;
const ARGUMENT = /\b(\w+)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s,)]+))/g;

export interface DirectiveArgument {
  name: string;
  value: string;
  /** Its place in the text between the brackets. */
  start: number;
  end: number;
}

/** Replaces the text between the brackets of each complete directive. */
export function rewriteDirectives(text: string, rewrite: (name: string, given: string) => string): string {
  return text.replace(DIRECTIVE, (whole, name: string, given: string, end: string) =>
    end === '' ? whole : `${name}(${rewrite(name, given)})`,
  );
}

export function* iterateDirectives(text: string): Generator<{ line: string; given: string }> {
  for (const [line, , given = '', end] of text.matchAll(DIRECTIVE)) if (end) yield { line, given };
}

/** Returns the first argument whose name matches. Text within another argument's quotes is no argument. */
export function findArgument(given: string, names: RegExp): DirectiveArgument | undefined {
  const found = given.matchAll(ARGUMENT).find(([, name = '']) => names.test(name));
  if (found === undefined) return undefined;
  const [whole, name = '', double, single, bare = ''] = found;
  return { name, value: double ?? single ?? bare, start: found.index, end: found.index + whole.length };
}

export function replaceArgument(given: string, { start, end }: DirectiveArgument, replacement: string): string {
  return given.slice(0, start) + replacement + given.slice(end);
}
