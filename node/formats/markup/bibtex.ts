/**
 * Repairs the mistakes that wrappers often make in BibTeX, such as a missing key or comma. Galaxy's client would drop
 * such an entry without a message. Also writes an entry as plain text.
 */

const VALID_HEAD = /^@[a-z]{1,20}\s*\{[^\s,={}]+\s*,\s*$/i;

/** Returns a single entry in valid syntax. Valid entries, lists of entries and other text are returned unchanged. */
export function repairBibtex(text: string): string {
  const type = /^@([a-z]{1,20})\s*[{(]/i.exec(text)?.[1];
  if (type === undefined || /[\n}]\s{0,40}@\w{1,20}\s{0,40}[{(]/.test(text)) return text;
  const { entries, gaps, end } = readFields(text);
  const fields = entries.map(([name, value]) => `  ${name} = ${/^["{]|^\w+$/.test(value) ? value : `{${value}}`}`);
  const [head = '', ...between] = gaps.map((gap, index) => (index === 0 ? gap : gap.trim()));
  const tail = text.slice(end).replace(/\s/g, '');
  const isValid = VALID_HEAD.test(head) && between.every((gap) => gap === ',') && /^,?\}$/.test(tail);
  // `#` joins strings, which a rewritten entry would lose.
  if (isValid || fields.length === 0 || [...between, tail].some((gap) => gap.startsWith('#'))) return text;
  const key = /[{(]\s*([\w./-]*)/.exec(head)?.[1] || 'reference';
  return `@${type}{${key},\n${fields.join(',\n')}\n}`;
}

/** The combining character of each of TeX's common accents. */
const ACCENTS: Record<string, string> = { '`': '\u0300', "'": '\u0301', '^': '\u0302', '~': '\u0303', '"': '\u0308' };

/** Returns an entry as a line of a list of references, such as `Li, Heng. Title. Journal. 2013. URL`. */
export function formatBibtexAsText(text: string): string {
  const fields = new Map<string, string>();
  for (const [name, value] of readFields(text).entries) {
    const plain = value
      .replace(/^"(.*)"$/s, '$1')
      .replace(/\\([`'^~"])\{?(\w)/g, (_, accent: string, letter: string) => letter + ACCENTS[accent])
      .replace(/\\[a-z]+(?=\{)|\\(?=[&%_#$])|[{}]/g, '');
    fields.getOrInsert(name.toLowerCase(), plain.normalize().trim());
  }
  const [doi, place] = [fields.get('doi'), fields.get('journal') ?? fields.get('booktitle') ?? fields.get('publisher')];
  const address = doi
    ? doi.replace(/^(?!https?:)/, 'https://doi.org/')
    : (fields.get('url') ?? fields.get('howpublished'));
  const parts = [fields.get('author'), fields.get('title'), place, fields.get('year')].filter(Boolean);
  return [...parts.map((part) => part?.replace(/(?<![.?!])$/, '.')), address].filter(Boolean).join(' ');
}

/** `gaps` has the text before and between the fields, and `end` is the position after the last. */
function readFields(text: string): { entries: [name: string, value: string][]; gaps: string[]; end: number } {
  const entries: [string, string][] = [];
  const gaps: string[] = [];
  const names = /([a-z][\w-]{0,40})\s{0,40}=\s*/gi;
  let end = 0;
  for (let name = names.exec(text); name !== null; name = names.exec(text)) {
    gaps.push(text.slice(end, name.index));
    end = findValueEnd(text, names.lastIndex);
    entries.push([name[1] ?? '', text.slice(names.lastIndex, end).trim()]);
    names.lastIndex = end;
  }
  return { entries, gaps, end };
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
