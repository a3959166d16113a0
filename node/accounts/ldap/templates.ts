/** Fills the `{field}` templates of auth_conf.xml, so that a value can never change a filter or a DN around it. Pure. */

/** Values by field name in lower case. An empty value counts as missing. */
export type TemplateValues = Readonly<Record<string, string | undefined>>;

/** The fields that a user supplies, rather than the directory. */
export const NAME_FIELDS = ['email', 'username'] as const;

const FIELD = /\{\{|\}\}|\{([^{}]*)\}/g;
/** One comparison of a search filter. */
const FILTER_ITEM = /\(([^()]*)\)/g;
const MATCHES_NOTHING = '(!(objectClass=*))';

export function listTemplateFields(template: string): string[] {
  return Array.from(template.matchAll(FIELD)).flatMap(([, field]) => field?.toLowerCase() ?? []);
}

export function listNameFields(template: string): (typeof NAME_FIELDS)[number][] {
  return NAME_FIELDS.filter((name) => listTemplateFields(template).includes(name));
}

/** Returns undefined if a field has no value. As in Python, a doubled brace is a brace. */
export function fillTemplate(
  template: string,
  values: TemplateValues,
  encode: (value: string, field: string) => string = (value) => value,
): string | undefined {
  if (listTemplateFields(template).some((field) => !values[field])) return undefined;
  return template.replace(FIELD, (brace, field?: string) =>
    field === undefined ? brace.charAt(0) : encode(values[field.toLowerCase()] ?? '', field.toLowerCase()),
  );
}

/** Fills a DN (RFC 4514), or a name of Active Directory such as `{username}@example.org`, which has no escapes. */
export function fillName(template: string, values: TemplateValues): string | undefined {
  const isDn = template.includes('=');
  return fillTemplate(template, values, (value, field) =>
    isDn && field !== 'dn' ? value.replace(/["+,;<=>\\\0]|^[ #]| $/g, toHexEscape) : value,
  );
}

/** Fills a search filter (RFC 4515). A comparison with a missing value matches nothing. */
export function fillFilter(template: string, values: TemplateValues): string {
  return template.replace(FILTER_ITEM, (item) => fillTemplate(item, values, escapeFilterValue) ?? MATCHES_NOTHING);
}

/** Returns a filter for the entries that the template finds under any name. */
export function widenFilter(template: string): string {
  return template.replace(
    FILTER_ITEM,
    (item, inner: string) => fillTemplate(item, {}) ?? `(${/^[\w.;-]*/.exec(inner)}=*)`,
  );
}

/** Returns the comparisons of a filter that use the given names, without its other conditions. */
export function listNameComparisons(template: string, values: TemplateValues): string[] {
  const items = template.match(FILTER_ITEM)?.filter((item) => listTemplateFields(item).length > 0) ?? [];
  return items.flatMap((item) => fillTemplate(item, values, escapeFilterValue) ?? []);
}

/** Returns the values with which the template gives this text, or undefined if it cannot give it. */
export function matchTemplate(template: string, text: string): Record<string, string> | undefined {
  const fields = listTemplateFields(template);
  const marked = fillTemplate(template, Object.fromEntries(fields.map((field) => [field, '\0']))) ?? '';
  const pattern = marked.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&').replaceAll('\0', '(.+?)');
  const match = new RegExp(`^${pattern}$`, 'i').exec(text);
  return match ? Object.fromEntries(fields.map((field, at) => [field, match[at + 1] ?? ''])) : undefined;
}

export function escapeFilterValue(value: string): string {
  return value.replace(/[*()\\\0]/g, toHexEscape);
}

function toHexEscape(character: string): string {
  return `\\${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
