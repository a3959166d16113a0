/** The URL quoting and unquoting functions of Python's `urllib.parse`. */
import { markLike, markText, unmarkText } from './file-text.js';
import { defineBuiltin, expectPyString } from './functions.js';
import { PY_VALUE_MEMORY_WEIGHTS, type PyValue, type TemplateEvaluationMeter } from './values.js';

const ALWAYS_SAFE = /[\w.~-]/;

function quoted(text: string, safe: string, meter: TemplateEvaluationMeter): string {
  meter.size(text.length * 3, PY_VALUE_MEMORY_WEIGHTS.character);
  const parts: string[] = [];
  for (const byte of new TextEncoder().encode(unmarkText(text))) {
    const char = String.fromCharCode(byte);
    const stays = byte < 128 && (ALWAYS_SAFE.test(char) || safe.includes(char));
    parts.push(stays ? char : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`);
  }
  return markLike(text)(parts.join(''));
}

/** Decodes percent escapes. A `%` without two hex digits is unchanged, and invalid UTF-8 becomes U+FFFD. */
function unquoted(text: string, { scratch }: TemplateEvaluationMeter): string {
  return text.replace(/(?:%[0-9a-fA-F]{2})+/g, (run) => {
    const bytes = Uint8Array.from(run.slice(1).split('%'), (digits) => Number.parseInt(digits, 16));
    return scratch.fileText.decoded(new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes));
  });
}

const textAt = (given: PyValue | undefined, otherwise: string) =>
  given === undefined || given === null ? otherwise : expectPyString(given, 'safe');

export const URLLIB_PARSE_MODULE: readonly [string, PyValue][] = [
  [
    'quote',
    defineBuiltin('quote', 'string safe?', ([text, safe], meter) =>
      quoted(expectPyString(text, 'string'), textAt(safe, '/'), meter),
    ),
  ],
  [
    'quote_plus',
    defineBuiltin('quote_plus', 'string safe?', ([text, safe], meter) =>
      quoted(expectPyString(text, 'string'), `${textAt(safe, '')} `, meter)
        .replaceAll(markText(' '), '+')
        .replaceAll(' ', '+'),
    ),
  ],
  ['unquote', defineBuiltin('unquote', 'string', ([text], meter) => unquoted(expectPyString(text, 'string'), meter))],
  [
    'unquote_plus',
    defineBuiltin('unquote_plus', 'string', ([text], meter) =>
      unquoted(expectPyString(text, 'string').replaceAll('+', '%20'), meter),
    ),
  ],
];
