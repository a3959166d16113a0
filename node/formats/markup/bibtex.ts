/**
 * Repairs the mistakes that wrappers often make in BibTeX, such as a missing key or comma. Galaxy's client would drop
 * such an entry without a message.
 */

const VALID_HEAD = /^@[a-z]{1,20}\s*\{[^\s,={}]+\s*,\s*$/i;

/** Returns a single entry in valid syntax. Valid entries, lists of entries and other text are returned unchanged. */
export function repairBibtex(text: string): string {
  const type = /^@([a-z]{1,20})\s*[{(]/i.exec(text)?.[1];
  if (type === undefined || /[\n}]\s{0,40}@\w{1,20}\s{0,40}[{(]/.test(text)) return text;
  const fields: string[] = [];
  /** The text before, between and after the fields. */
  const gaps: string[] = [];
  const names = /([a-z][\w-]{0,40})\s{0,40}=\s*/gi;
  let end = 0;
  for (let name = names.exec(text); name !== null; name = names.exec(text)) {
    gaps.push(text.slice(end, name.index));
    end = findValueEnd(text, names.lastIndex);
    const value = text.slice(names.lastIndex, end).trim();
    fields.push(`  ${name[1]} = ${/^["{]|^\w+$/.test(value) ? value : `{${value}}`}`);
    names.lastIndex = end;
  }
  const [head = '', ...between] = gaps.map((gap, index) => (index === 0 ? gap : gap.trim()));
  const tail = text.slice(end).replace(/\s/g, '');
  const isValid = VALID_HEAD.test(head) && between.every((gap) => gap === ',') && /^,?\}$/.test(tail);
  // `#` joins strings, which a rewritten entry would lose.
  if (isValid || fields.length === 0 || [...between, tail].some((gap) => gap.startsWith('#'))) return text;
  const key = /[{(]\s*([\w./-]*)/.exec(head)?.[1] || 'reference';
  return `@${type}{${key},\n${fields.join(',\n')}\n}`;
}

/** Returns the position after a value in braces, in quotes or in neither. */
function findValueEnd(text: string, start: number): number {
  const opener = text[start];
  let depth = 0;
  for (let at = start; at < text.length; at++) {
    const character = text.charAt(at);
    if (opener !== '{' && opener !== '"' && depth === 0 && ',}\n'.includes(character)) return at;
    if (character === '\\') at++;
    else if (character === '{') depth++;
    else if (character === '}') depth--;
    if (depth === 0 && at > start && character === (opener === '{' ? '}' : opener === '"' ? '"' : '')) return at + 1;
  }
  return text.length;
}
