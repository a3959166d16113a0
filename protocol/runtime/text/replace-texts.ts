/** Replaces many fixed texts at once, such as the paths of a job's thousands of inputs. */

const PREFIX_CHARS = 8;

/**
 * Returns a function that replaces each key by its value, the longest where several begin at one place. It looks the
 * keys up, because a search for each, or one pattern of all, takes time in proportion to their number.
 */
export function createTextReplacer(replacements: ReadonlyMap<string, string>): (text: string) => string {
  const keys = [...replacements.keys()].filter((key) => key !== '');
  if (keys.length === 0) return (text) => text;
  const lengths = [...new Set(keys.map(({ length }) => length))].sort((a, b) => b - a);
  const prefixes = new Set(keys.map((key) => RegExp.escape(key.slice(0, PREFIX_CHARS))));
  const starts = new RegExp([...prefixes].join('|'), 'g');
  return (text) => {
    let result = '';
    let done = 0;
    starts.lastIndex = 0;
    for (let match = starts.exec(text); match !== null; match = starts.exec(text)) {
      const { index } = match;
      const length = lengths.find(
        (one) => index + one <= text.length && replacements.has(text.slice(index, index + one)),
      );
      starts.lastIndex = index + (length ?? 1);
      if (length === undefined) continue;
      result += text.slice(done, index) + replacements.get(text.slice(index, index + length));
      done = index + length;
    }
    return result + text.slice(done);
  };
}
