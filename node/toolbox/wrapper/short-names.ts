/**
 * Lets a template leave groups out of a parameter's path, such as `$kind` or `$database.kind` for
 * `$database.sketch.kind`. As in Galaxy, these names exist only in a second attempt, after a name was not found: they
 * would otherwise hide built-ins, and change what `$varExists` and `$getVar` find.
 */
import type { TemplateVariables } from '../cheetah/template.js';
import { PyDict, type PyValue, TemplateHostObject } from '../cheetah/values.js';

type NamedValue = [name: string, value: PyValue];

/** Returns the variables with each nested parameter added to all its enclosing groups. */
export function addShortNames(names: TemplateVariables): TemplateVariables {
  const { members, all } = expandGroup(names);
  return new Map([...keepFirst(all), ...members]);
}

/** `all` lists the parameters at every depth. A group follows its members, so a selector wins over its conditional. */
function expandGroup(group: Iterable<NamedValue>): { members: NamedValue[]; all: NamedValue[] } {
  const members: NamedValue[] = [];
  const all: NamedValue[] = [];
  for (const [name, given] of group) {
    let value = given;
    if (given instanceof PyDict) {
      const inner = expandGroup(given.items().map(({ items: [key, one = null] }) => [String(key), one]));
      value = new PyDict(inner.members);
      value.shortNames = keepFirst(inner.all);
      all.push(...inner.all);
    }
    members.push([name, value]);
    if (name !== '__current_case__') all.push([name, value]);
    for (const numbered of listNumberedDatasets(name, value)) all.push(numbered);
  }
  return { members, all };
}

function keepFirst(values: readonly NamedValue[]): Map<string, PyValue> {
  return new Map(values.toReversed());
}

/** Lists the datasets of a parameter for several under the names that old wrappers use: `input1`, `input2`, … */
export function listNumberedDatasets(name: string, value: PyValue): NamedValue[] {
  const datasets = value instanceof TemplateHostObject && value.is('DatasetListWrapper') ? value.iterate() : undefined;
  return (datasets ?? []).map((dataset, index) => [`${name}${index + 1}`, dataset]);
}
