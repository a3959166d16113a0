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

export function escapeFilterValue(value: string): string {
  return value.replace(/[*()\\\0]/g, toHexEscape);
}

function toHexEscape(character: string): string {
  return `\\${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
}
