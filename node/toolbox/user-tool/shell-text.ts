/**
 * Builds a shell script in which user values are never parsed as code. Each value is assigned once, single-quoted, to a
 * variable, and the command contains only references, whose content the shell does not parse again. See
 * docs/design/decisions/017-user-tool-expressions.md.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { toolErrors, type WrapperSourcePosition } from '../errors.js';
import type { AuthorOrUserTextFragment } from './marks.js';
import type { ShellQuotingContext } from './shell-frames.js';
import { ShellQuotingContextScanner } from './shell-scanner.js';

export type ShellScriptFragment =
  { text: string } | { pieces: readonly AuthorOrUserTextFragment[]; spot: WrapperSourcePosition };

export interface SafeShellScript {
  /** The script to run: the variable assignments followed by the command. */
  script: string;
  /** The command with quoted values inlined. For display only; it is never run. */
  shown: string;
}

const VALUES_MAX = 20_000;
const CHARS_MAX = 4 * 1024 * 1024;

/** Numbers, booleans and null: the expression results that may be inlined in a here-document. */
const SCALAR = /^(?:-?\d+(?:\.\d+)?(?:e[-+]?\d+)?|true|false|null)$/i;

/**
 * Builds the script and the display form of a command.
 * @throws `toolbox/expression` if a value would be executed as code
 */
export function buildSafeShellScript(parts: readonly ShellScriptFragment[]): SafeShellScript {
  const scanner = new ShellQuotingContextScanner();
  const names = new Map<string, string>();
  const spots: WrapperSourcePosition[] = [];
  let script = '';
  let shown = '';
  const author = (text: string) => {
    scanner.read(text);
    script += text;
    shown += text;
  };
  for (const part of parts) {
    if ('text' in part) {
      author(part.text);
      continue;
    }
    const fail = (reason: string) => expressionError(part.spot, reason);
    for (const { by, text } of part.pieces) {
      if (text.includes('\u0000')) throw fail('its value contains a NUL character');
      // In a here-document, pass even the author's text through a variable, so that it cannot match the delimiter.
      if (by === 'author' && (!scanner.isInDocument() || SCALAR.test(text))) {
        author(text);
        continue;
      }
      const place = scanner.value(text);
      spots.push(part.spot);
      if ('refused' in place) throw fail(`an input value cannot be used ${place.refused}`);
      const name = names.get(text) ?? `galaxy_value_${names.size + 1}`;
      names.set(text, name);
      if (names.size > VALUES_MAX) throw fail(`the command has more than ${VALUES_MAX} values`);
      script += reference(name, place.quotes);
      shown += visible(text, place.quotes);
      if (script.length > CHARS_MAX) throw fail(`the command is longer than ${CHARS_MAX} characters`);
    }
  }
  const late = scanner.end();
  const spot = spots[late?.value ?? -1];
  if (late && spot) throw expressionError(spot, `an input value cannot be used ${late.refused}`);
  const assignments = [...names].map(([text, name]) => `${name}=${quoteForShell(text)}\n`).join('');
  return { script: `${assignments}${script}`, shown };
}

function expressionError({ file, line }: WrapperSourcePosition, reason: string): Error {
  return toolErrors('expression', { file, line, reason });
}

type Quotes = Extract<ShellQuotingContext, { quotes: unknown }>['quotes'];

function reference(name: string, quotes: Quotes): string {
  switch (quotes) {
    case 'none':
      return `"\${${name}}"`;
    case 'double':
    case 'here-document':
      return `\${${name}}`;
    case 'single':
      return `'"\${${name}}"'`;
    case 'ansi':
      return `'"\${${name}}"$'`;
    case 'comment':
      return '';
  }
}

function visible(text: string, quotes: Quotes): string {
  switch (quotes) {
    case 'none':
      return quoteForShell(text);
    case 'single':
      return quoteForShell(text).slice(1, -1);
    case 'ansi':
      return text.replace(/['\\]/g, '\\$&');
    case 'double':
      return text.replace(/["\\$`]/g, '\\$&');
    case 'here-document':
      return text.replace(/[\\$`]/g, '\\$&');
    case 'comment':
      return '';
  }
}
