/**
 * Quotes text as one word of a POSIX shell. Job commands are built with these functions, and nodes of different releases
 * compare them to reuse results, so their output must not change. No shell word can hold a NUL character.
 * Wrappers get Python's spelling instead, from the template interpreter, which imports nothing from outside its folder.
 */

const PLAIN_WORD = /^[\w@%+=:,./-]+$/;

/** Between single quotes only the quote itself is special, so it ends them, is escaped, and starts them again. */
export function quoteForShell(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

/** For an argument of a command that a person reads and pastes. zsh expands a word that starts with `=`. */
export function quoteIfNeeded(text: string): string {
  return PLAIN_WORD.test(text) && !text.startsWith('=') ? text : quoteForShell(text);
}
