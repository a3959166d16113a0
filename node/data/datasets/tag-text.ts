/** A tag in the one form that Galaxy keeps: `#sample 1` and `name=sample1` are `name:sample1`. Empty: it is none. */
export function tagText(text: string): string {
  const named = text.trim().replace(/^#/, 'name:').replace(/\s/g, '');
  const [, name = '', value = ''] = /^([^=:]*)[=:]?(.*)$/s.exec(named) ?? [];
  return value === '' ? name.replace(/^\./, '') : `${name.replace(/^\./, '')}:${value}`;
}
