/**
 * TPV's algorithm for choosing a destination: merge the tool, role and user entities, apply their rules, filter and
 * rank the destinations, merge the best one into the job, and only then evaluate its f-strings.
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

/** Keys that decide which jobs a destination accepts, so a typo in one of them could affect any job. */
const ADMITTING = ['abstract', 'inherits', 'scheduling', ...FIGURES.filter((name) => name.includes('_accepted_'))];

/**
 * Chooses a job's TPV destination. `cores` is the default core count, and `only` a resubmission's destination.
 * @throws `Halt`
 */
export function chooseByTpv(rules: TpvRules, facts: JobFacts, cores: number, steps: string[], only?: string): Target {
  if (rules.broken) throw waitsFor(rules.broken, rules.broken.message);
  const about = { facts, cores, context: rules.context };
  const scopeOf: ScopeOf = (entity, before) => new Scope(about, entity, before);
  let combined = emptyEntity(facts.tool.id, rules.place);
  for (const { entity, from } of rules.matching(facts)) {
    steps.push(`The job matches ${from}.`);
    combined = { ...over(combined, requireValid(entity)), tags: combinedTags(combined.tags, entity.tags) };
  }
  const job = scopeOf(withRules(combined, scopeOf, steps));

  const candidates = rules.destinations.filter((destination) => {
    if (only !== undefined) return destination.id === only;
    const { tags } = requireValid(destination, (stray) => nearMiss(stray, ADMITTING) !== undefined);
    const why = tagMismatch(job.entity.tags, tags) ?? sizeMismatch(job, scopeOf(destination));
    if (why) steps.push(`${placeText(destination.place)} does not accept the job: ${why}.`);
    return why === undefined;
  });
  const chosen = candidates.length > 1 ? ranked(job, candidates, scopeOf, steps) : candidates[0];
  if (!chosen) {
    const wants = RESOURCES.filter((name) => job.figure(name) !== null).map(
      (name) => `${name} ${str(job.figure(name))}`,
    );
    const tags = [...job.entity.tags].map(([tag, kind]) => `${kind} ${tag}`);
    throw new Halt('fails', `No destination accepts this job (${[...wants, ...tags].join(', ')}).`);
  }
  steps.push(`The job is routed to ${placeText(chosen.place)}.`);
  const merged = withRules(over(job.entity, requireValid(chosen)), (entity) => scopeOf(entity, job), steps);
  for (const name of RESOURCES.map((resource) => `max_${resource}`)) {
    const [own, now] = [job.entity.code.get(name), merged.code.get(name)];
    if (!own || !now || own.source === now.source) continue;
    steps.push(
      `The destination sets ${name} to ${now.source.trim()}, overriding ${own.source.trim()} from ${placeText(own.place)}.`,
    );
  }
  return targetOf(scopeOf(merged, job), chosen);
}

/** Throws if the entity is invalid or has an unknown key. `matters` selects the unknown keys that are relevant. */
function requireValid(entity: Entity, matters: (stray: string) => boolean = () => true): Entity {
  const problem = entity.broken ?? [...entity.strays].find(([key, one]) => one !== undefined && matters(key))?.[1];
  if (problem) throw waitsFor(problem, problem.message);
  return entity;
}

/** Merges every matching rule into the entity, and removes the rules from the result. */
function withRules(entity: Entity, scopeOf: ScopeOf, steps: string[]): Entity {
  let result = entity;
  for (const rule of entity.rules.values()) {
    const condition = rule.code.get('if');
    const { lookupForRule: lookup } = scopeOf(result);
    if (condition && !rule.broken && !truth(condition.value(lookup))) continue;
    requireValid(rule);
    if (!condition) throw waitsFor(rule.place, NO_CONDITION);
    steps.push(`${placeText(rule.place)} applies: ${condition.source.trim()}.`);
    const fail = rule.code.get('fail');
    if (fail) throw new Halt('fails', str(fail.value(lookup)).trim());
    // `execute` is always an unsupported Python block, so evaluating it makes the job wait.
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
    steps.push(`Destinations ranked by tags: ${best.map((one) => `${one.id} (${score(one)})`).join(', ')}.`);
    return best[0];
  }
  const byObject = new Map<Value, Entity>();
  for (const one of candidates) {
    const scope = scopeOf(one);
    const scored = new Callable('score', () => score(one));
    const attribute = (key: string) => (key === 'weight' ? scope.figure(key) : scope.attribute(key));
    byObject.set(new Thing('destination', (key) => (key === 'score' ? scored : attribute(key))), one);
  }
  const order = rank.value((name) => (name === 'candidate_destinations' ? [...byObject.keys()] : job.lookup(name)));
  if (!isSequence(order) || !itemsOf(order).every((item) => byObject.has(item))) {
    throw rank.halt('must evaluate to a list of candidate_destinations.');
  }
  const best = itemsOf(order).map((item) => byObject.get(item));
  steps.push(`Destinations ranked by ${placeText(rank.place)}: ${best.map((one) => one?.id).join(', ')}.`);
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
    // Evaluate resubmit rules lazily, so that errors in them affect only failed jobs.
    resubmit: () =>
      [...entity.resubmit.values()].map(({ place, condition, environment, delay }) => ({
        place,
        condition: optional(condition),
        environment: optional(environment),
        delay: optional(delay),
      })),
  };
}
