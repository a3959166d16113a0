/** The URL quoting and unquoting functions of Python's `urllib.parse`. */
import { define, textOf } from './functions.js';
import { type Meter, type Value, WEIGHT } from './values.js';

const ALWAYS_SAFE = /[\w.~-]/;

function quoted(text: string, safe: string, meter: Meter): string {
  meter.size(text.length * 3, WEIGHT.character);
  const parts: string[] = [];
  for (const byte of new TextEncoder().encode(text)) {
    const char = String.fromCharCode(byte);
    const stays = byte < 128 && (ALWAYS_SAFE.test(char) || safe.includes(char));
    parts.push(stays ? char : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`);
  }
  return parts.join('');
}

/** Decodes percent escapes. A `%` without two hex digits is unchanged, and invalid UTF-8 becomes U+FFFD. */
function unquoted(text: string): string {
  return text.replace(/(?:%[0-9a-fA-F]{2})+/g, (run) => {
    const bytes = Uint8Array.from(run.slice(1).split('%'), (digits) => Number.parseInt(digits, 16));
    return new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
  });
}

const textAt = (given: Value | undefined, otherwise: string) =>
  given === undefined || given === null ? otherwise : textOf(given, 'safe');

export const URL_TEXT: readonly [string, Value][] = [
  [
    'quote',
    define('quote', 'string safe?', ([text, safe], meter) => quoted(textOf(text, 'string'), textAt(safe, '/'), meter)),
  ],
  [
    'quote_plus',
    define('quote_plus', 'string safe?', ([text, safe], meter) =>
      quoted(textOf(text, 'string'), `${textAt(safe, '')} `, meter).replaceAll(' ', '+'),
    ),
  ],
  ['unquote', define('unquote', 'string', ([text]) => unquoted(textOf(text, 'string')))],
  ['unquote_plus', define('unquote_plus', 'string', ([text]) => unquoted(textOf(text, 'string').replaceAll('+', ' ')))],
];
