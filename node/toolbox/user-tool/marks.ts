/**
 * Taint tracking for expression results. Each expression is evaluated again with the characters of user text shifted
 * into a Unicode private use area. If unshifting that result gives the real one, its shifted characters came from the
 * user and the rest from the tool's author.
 * All characters are shifted first. If that changes the result, only shell metacharacters are. If it still differs, the
 * whole result is treated as user data.
 */

/** ASCII characters with no special meaning to the shell. Non-ASCII characters have none either. */
const HARMLESS = /^[\w./:,@+-]$/;
const BASE = 0xe000;

/** Which characters to mark: `all` ASCII characters, or only those that are `special` to the shell. */
export type TaintedCharacterSet = 'all' | 'special';
export const TAINTED_CHARACTER_SETS: readonly TaintedCharacterSet[] = ['all', 'special'];

export function addTaintMarks(text: string, marking: TaintedCharacterSet): string {
  return text.replace(/\p{ASCII}/gu, (char) =>
    marking === 'special' && HARMLESS.test(char) ? char : String.fromCharCode(BASE + char.charCodeAt(0)),
  );
}

export function removeTaintMarks(text: string): string {
  return text.replace(/[\ue000-\ue07f]/g, (char) => String.fromCharCode(char.charCodeAt(0) - BASE));
}

/** A fragment of an expression's result: shell code from the tool's `author`, or data from the `user`. */
export type AuthorOrUserTextFragment = { by: 'author' | 'user'; text: string };

/**
 * Splits a result into author and user fragments, using the `marked` results (most precise first). `isText` is false if
 * the result was serialised as JSON.
 */
export function splitByTaint(plain: string, marked: readonly string[], isText: boolean): AuthorOrUserTextFragment[] {
  if (plain === '') return [];
  if (!isText) return [{ by: /^[\w.+-]+$/.test(plain) ? 'author' : 'user', text: plain }];
  const same = marked.find((one) => removeTaintMarks(one) === plain);
  if (same === undefined) return [{ by: 'user', text: plain }];
  // Split into words without shell metacharacters. A word that contains any user-supplied character counts as
  // user-supplied as a whole.
  const runs = same.matchAll(/(?:[\w./:,@+-]|\P{ASCII})+|[\s\S]/gu);
  const pieces: AuthorOrUserTextFragment[] = [];
  for (const [run] of runs) {
    const by = /[\ue000-\ue07f]/.test(run) ? 'user' : 'author';
    const text = removeTaintMarks(run);
    const last = pieces.at(-1);
    if (last?.by === by) last.text += text;
    else pieces.push({ by, text });
  }
  return pieces;
}
