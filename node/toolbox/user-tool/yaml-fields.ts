/** Reads the loosely structured parts of a YAML tool. */

export type YamlFields = Record<string, unknown>;

export function getYamlFields(value: unknown): YamlFields {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as YamlFields) : {};
}

/** Returns name-value pairs from either `{a: …}` or `[{name: a, …}]`. */
export function listNamedYamlValues(value: unknown, key = 'name'): [string, unknown][] {
  if (!Array.isArray(value)) return Object.entries(getYamlFields(value));
  return value.map((one) => {
    const { [key]: name, ...rest } = getYamlFields(one);
    return [String(name ?? ''), rest];
  });
}

export function getScalarFields(fields: YamlFields): Record<string, string | number | boolean> {
  const kept: Record<string, string | number | boolean> = {};
  for (const [key, value] of Object.entries(fields)) {
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') kept[key] = value;
  }
  return kept;
}
