/** What can be seen without a job about cores, memory and GPUs: a figure that needs itself, a bound that is lifted. */
import type { Code } from './code.js';
import { type Problems, placeText } from './problems.js';
import { type Entity, FIGURES, RESOURCES } from './tpv-entity.js';

/**
 * A field replaces the one that it inherits before anything is evaluated, so `mem: mem * 2` has nothing to double.
 * `entity`: a tool, a role or a user. `given`: the names of the context, which such a field reads instead.
 */
export function checkCircles({ code }: Entity, given: (name: string) => boolean, problems: Problems): void {
  const needs = (name: string) => [
    ...FIGURES.filter((other) => code.get(name)?.reads(other) && !given(other)),
    ...FIGURES.filter((other) => other === `min_${name}` || other === `max_${name}`),
  ];
  for (const [name, field] of code) {
    if (!FIGURES.some((other) => field.reads(other))) continue;
    const reached = new Set(needs(name));
    for (const other of reached) for (const next of needs(other)) reached.add(next);
    if (!reached.has(name)) continue;
    const message = `\`${name}\` depends on itself: it replaces the ${name} that it inherits. Write the whole formula.`;
    problems.add('error', field.place, message);
  }
}

/** As in TPV, a destination's bound replaces that of a tool, a role or a user. Few expect that, so it is said. */
export function noteLiftedBounds(entities: readonly Entity[], destinations: readonly Entity[], problems: Problems) {
  const amount = (code: Code | undefined) => Number(code?.source);
  for (const name of RESOURCES.map((resource) => `max_${resource}`)) {
    const bounds = entities.flatMap(({ code }) => code.get(name) ?? []).filter((one) => amount(one) >= 0);
    const [lowest] = bounds.sort((a, b) => amount(a) - amount(b));
    for (const { code } of destinations) {
      const own = code.get(name);
      if (!lowest || !own || !(amount(own) > amount(lowest))) continue;
      const mend = `To keep the lower one, write \`${name}: min(${name} or ${own.source}, ${own.source})\`.`;
      problems.add('note', own.place, `Its \`${name}\` lifts that of ${placeText(lowest.place)}. ${mend}`);
    }
  }
}
