/**
 * Normalises a tag as Galaxy does: `#sample 1` and `name=sample1` become `name:sample1`. An empty result means no tag.
 */
export function normalizeTag(text: string): string {
  const named = text.trim().replace(/^#/, 'name:').replace(/\s/g, '');
  const [, name = '', value = ''] = /^([^=:]*)[=:]?(.*)$/s.exec(named) ?? [];
  return value === '' ? name.replace(/^\./, '') : `${name.replace(/^\./, '')}:${value}`;
}
