/**
 * TPV's way from a job to a destination: combine the entities of tool, roles and user; apply their rules; keep the
 * destinations that accept the result; rank them; lay the first over the job, and only then evaluate its texts.
 */
import { nearMiss } from '../../../protocol/runtime/text/near-miss.js';
import { str } from '../../toolbox/cheetah/template.js';
import { Callable, isSequence, itemsOf, truth, type Value } from '../../toolbox/cheetah/values.js';
import { type Code, Thing } from './code.js';
import type { JobFacts } from './facts.js';
import { Halt, placeText, waitsFor } from './problems.js';
import type { Target } from './target.js';
import { type Entity, emptyEntity, FIGURES, over, RESOURCES } from './tpv-entity.js';
import { numberOf, Scope } from './tpv-names.js';
import { NO_CONDITION, type TpvRules } from './tpv-rules.js';
import { combinedTags, tagMismatch, tagScore } from './tpv-tags.js';

type ScopeOf = (entity: Entity, before?: Scope) => Scope;

/** These keys decide which jobs a destination takes, so a slip in one of them may touch every job. */
const ADMITTING = ['abstract', 'inherits', 'scheduling', ...FIGURES.filter((name) => name.includes('_accepted_'))];

/** Throws Halt. `cores`: of a job of which no entity says it. `only`: the destination that a resubmission has named. */
export function chooseByTpv(rules: TpvRules, facts: JobFacts, cores: number, steps: string[], only?: string): Target {
  if (rules.broken) throw waitsFor(rules.broken, rules.broken.message);
  const about = { facts, cores, context: rules.context };
  const scopeOf: ScopeOf = (entity, before) => new Scope(about, entity, before);
  let combined = emptyEntity(facts.tool.id, rules.place);
  for (const { entity, from } of rules.matching(facts)) {
    steps.push(`It is described by ${from}.`);
    combined = { ...over(combined, sound(entity)), tags: combinedTags(combined.tags, entity.tags) };
  }
  const job = scopeOf(withRules(combined, scopeOf, steps));

  const candidates = rules.destinations.filter((destination) => {
    if (only !== undefined) return destination.id === only;
    const { tags } = sound(destination, (stray) => nearMiss(stray, ADMITTING) !== undefined);
    const why = tagMismatch(job.entity.tags, tags) ?? sizeMismatch(job, scopeOf(destination));
    if (why) steps.push(`${placeText(destination.place)} does not take it: ${why}.`);
    return why === undefined;
  });
  const chosen = candidates.length > 1 ? ranked(job, candidates, scopeOf, steps) : candidates[0];
  if (!chosen) {
    const wants = RESOURCES.filter((name) => job.figure(name) !== null).map(
      (name) => `${name} ${str(job.figure(name))}`,
    );
    const tags = [...job.entity.tags].map(([tag, kind]) => `${kind} ${tag}`);
    throw new Halt('fails', `No destination takes this job (${[...wants, ...tags].join(', ')}).`);
  }
  steps.push(`It goes to ${placeText(chosen.place)}.`);
  const there = withRules(over(job.entity, sound(chosen)), (entity) => scopeOf(entity, job), steps);
  for (const name of RESOURCES.map((resource) => `max_${resource}`)) {
    const [own, now] = [job.entity.code.get(name), there.code.get(name)];
    if (!own || !now || own.source === now.source) continue;
    steps.push(
      `There ${name} is ${now.source.trim()}, in place of the ${own.source.trim()} of ${placeText(own.place)}.`,
    );
  }
  return targetOf(scopeOf(there, job), chosen);
}

/** `matters`: whether a key that nothing reads may be meant for what is being decided. */
function sound(entity: Entity, matters: (stray: string) => boolean = () => true): Entity {
  const problem = entity.broken ?? [...entity.strays].find(([key, one]) => one !== undefined && matters(key))?.[1];
  if (problem) throw waitsFor(problem, problem.message);
  return entity;
}

/** The entity with every rule that holds laid over it, and without rules. */
function withRules(entity: Entity, scopeOf: ScopeOf, steps: string[]): Entity {
  let result = entity;
  for (const rule of entity.rules.values()) {
    const condition = rule.code.get('if');
    const { lookupForRule: lookup } = scopeOf(result);
    if (condition && !rule.broken && !truth(condition.value(lookup))) continue;
    sound(rule);
    if (!condition) throw waitsFor(rule.place, NO_CONDITION);
    steps.push(`${placeText(rule.place)} applies: ${condition.source.trim()}.`);
    const fail = rule.code.get('fail');
    if (fail) throw new Halt('fails', str(fail.value(lookup)).trim());
    // It is always a block of Python, so this holds the job.
    rule.code.get('execute')?.value(lookup);
    result = { ...over(result, rule), id: entity.id, place: entity.place };
  }
  return { ...result, rules: new Map() };
}

function sizeMismatch(job: Scope, destination: Scope): string | undefined {
  for (const name of RESOURCES) {
    const least = numberOf(destination.figure(`min_accepted_${name}`));
    const most = numberOf(destination.figure(`max_accepted_${name}`));
    const wanted = least === undefined && most === undefined ? undefined : numberOf(job.figure(name));
    if (wanted === undefined) continue;
    if (most !== undefined && wanted > most) return `${name} ${wanted} is above its max_accepted_${name} of ${most}`;
    if (least !== undefined && wanted < least) return `${name} ${wanted} is below its min_accepted_${name} of ${least}`;
  }
  return undefined;
}

function ranked(job: Scope, candidates: Entity[], scopeOf: ScopeOf, steps: string[]): Entity | undefined {
  const score = (destination: Entity) => tagScore(job.entity.tags, destination.tags);
  const rank = job.entity.code.get('rank');
  if (!rank) {
    const best = candidates.toSorted((a, b) => score(b) - score(a));
    steps.push(`By their tags the destinations rank: ${best.map((one) => `${one.id} (${score(one)})`).join(', ')}.`);
    return best[0];
  }
  const things = new Map<Value, Entity>();
  for (const one of candidates) {
    const scope = scopeOf(one);
    const scored = new Callable('score', () => score(one));
    const attribute = (key: string) => (key === 'weight' ? scope.figure(key) : scope.attribute(key));
    things.set(new Thing('destination', (key) => (key === 'score' ? scored : attribute(key))), one);
  }
  const order = rank.value((name) => (name === 'candidate_destinations' ? [...things.keys()] : job.lookup(name)));
  if (!isSequence(order) || !itemsOf(order).every((item) => things.has(item))) {
    throw rank.halt('does not give a list of candidate_destinations. Mend it.');
  }
  const best = itemsOf(order).map((item) => things.get(item));
  steps.push(`By ${placeText(rank.place)} the destinations rank: ${best.map((one) => one?.id).join(', ')}.`);
  return best[0];
}

function targetOf(scope: Scope, destination: Entity): Target {
  const { entity } = scope;
  const text = (code: Code) => str(code.value(scope.lookupForCommand));
  const optional = (code: Code | undefined) => code && text(code);
  return {
    id: optional(entity.code.get('destination_name_override')) ?? destination.id,
    place: destination.place,
    runner: destination.runner,
    tags: destination.limitTags ?? [],
    cores: numberOf(scope.figure('cores')),
    memoryGb: numberOf(scope.figure('mem')),
    gpus: numberOf(scope.figure('gpus')),
    params: new Map([...entity.params].map(([key, code]) => [key, text(code)])),
    env: [...entity.env.values()].map((item) => ({ ...item, text: text(item.text) })),
    // Only a job that has failed is touched by these.
    resubmit: () =>
      [...entity.resubmit.values()].map(({ place, condition, environment, delay }) => ({
        place,
        condition: optional(condition),
        environment: optional(environment),
        delay: optional(delay),
      })),
  };
}
