/**
 * Quotes text as one word of a POSIX shell. Job commands are built with these functions, and nodes of different releases
 * compare them to reuse results, so their output must not change. No shell word can hold a NUL character.
 */

/** The words that Python's `shlex.quote` leaves bare. */
const PLAIN_WORD = /^[\w@%+=:,./-]+$/;

/** Between single quotes only the quote itself is special. `apostrophe` ends them, adds one, and starts them again. */
function encloseInQuotes(text: string, apostrophe: string): string {
  return `'${text.replaceAll("'", apostrophe)}'`;
}

export function quoteForShell(text: string): string {
  return encloseInQuotes(text, `'\\''`);
}

/** For an argument of a command that a person reads and pastes. zsh expands a word that starts with `=`. */
export function quoteIfNeeded(text: string): string {
  return PLAIN_WORD.test(text) && !text.startsWith('=') ? text : quoteForShell(text);
}

/** Spells the word as `shlex.quote` does, so that a wrapper renders the same command as in Galaxy. */
export function quoteLikePython(text: string): string {
  return PLAIN_WORD.test(text) ? text : encloseInQuotes(text, `'"'"'`);
}
