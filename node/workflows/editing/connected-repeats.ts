/** Completes a tool step's state without its tool, from the paths of its connections. Pure. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { WorkflowStep } from '../definition.js';

const INSTANCE = /^(.+)_(\d{1,4})$/;
const LEVELS_MAX = 20;
const byNumber = new Intl.Collator('en', { numeric: true }).compare;

/**
 * Adds the repeat instances that only a connection names, such as `queries_0|input2`. Galaxy would run the tool without
 * that input. If the name is really a section's, the instance has no value and is ignored.
 */
export function addConnectedRepeats({ type, state, connections }: WorkflowStep): JsonObject {
  const paths = connections.map(({ input }) => input).filter((path) => /_\d+\|/.test(path));
  if (type !== 'tool' || paths.length === 0) return state;
  const completed = structuredClone(state);
  for (const path of paths.sort(byNumber)) {
    const groups = path.split('|').slice(0, -1);
    const depth = groups.findLastIndex((name) => INSTANCE.test(name)) + 1;
    if (depth <= LEVELS_MAX) groups.slice(0, depth).reduce<JsonObject | undefined>(enterGroup, completed);
  }
  return completed;
}

function enterGroup(group: JsonObject | undefined, name: string): JsonObject | undefined {
  if (group === undefined) return undefined;
  const instance = Object.hasOwn(group, name) ? null : INSTANCE.exec(name);
  const key = instance?.[1] ?? name;
  if (key === '__proto__') return undefined;
  if (!Object.hasOwn(group, key)) group[key] = instance ? [] : {};
  const found = group[key];
  if (!instance) return isObject(found) ? found : undefined;
  if (!Array.isArray(found)) return undefined;
  const index = Number(instance[2]);
  if (index === found.length) found.push({ __index__: index });
  const entry = found[index];
  return isObject(entry) ? entry : undefined;
}
