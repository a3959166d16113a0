/** Static checks of TPV's cores, memory and GPU fields: circular definitions and overridden limits. */
import type { JobRoutingPythonExpression } from './code.js';
import { formatJobRoutingFileLocation, type JobRoutingProblemCollector } from './problems.js';
import { TPV_RESOURCE_FIELDS, TPV_RESOURCES, type TpvEntity } from './tpv-entity.js';

/**
 * Reports resource fields of a tool, role or user that depend on themselves. A field replaces the inherited one before
 * evaluation, so `mem: mem * 2` is circular. `given` tells whether a name comes from the context instead.
 */
export function checkResourceCycles(
  { code }: TpvEntity,
  given: (name: string) => boolean,
  problems: JobRoutingProblemCollector,
): void {
  const needs = (name: string) => [
    ...TPV_RESOURCE_FIELDS.filter((other) => code.get(name)?.reads(other) && !given(other)),
    ...TPV_RESOURCE_FIELDS.filter((other) => other === `min_${name}` || other === `max_${name}`),
  ];
  for (const [name, field] of code) {
    if (!TPV_RESOURCE_FIELDS.some((other) => field.reads(other))) continue;
    const reached = new Set(needs(name));
    for (const other of reached) for (const next of needs(other)) reached.add(next);
    if (!reached.has(name)) continue;
    const message = `\`${name}\` depends on itself: it cannot refer to the inherited ${name}, which it replaces. Write out the full formula.`;
    problems.add('error', field.place, message);
  }
}

/**
 * Adds a note where a destination's maximum overrides a lower one of a tool, role or user. TPV does this, surprisingly.
 */
export function reportOverriddenLimits(
  entities: readonly TpvEntity[],
  destinations: readonly TpvEntity[],
  problems: JobRoutingProblemCollector,
) {
  const amount = (code: JobRoutingPythonExpression | undefined) => Number(code?.source);
  for (const name of TPV_RESOURCES.map((resource) => `max_${resource}`)) {
    const limits = entities.flatMap(({ code }) => code.get(name) ?? []).filter((one) => amount(one) >= 0);
    const [lowest] = limits.sort((a, b) => amount(a) - amount(b));
    for (const { code } of destinations) {
      const own = code.get(name);
      if (!lowest || !own || !(amount(own) > amount(lowest))) continue;
      const hint = `To keep the lower limit, write \`${name}: min(${name} or ${own.source}, ${own.source})\`.`;
      problems.add(
        'note',
        own.place,
        `\`${name}\` overrides the lower limit of ${formatJobRoutingFileLocation(lowest.place)}. ${hint}`,
      );
    }
  }
}
