/**
 * TPV's algorithm for choosing a destination: merge the tool, role and user entities, apply their rules, filter and
 * rank the destinations, merge the best one into the job, and only then evaluate its f-strings.
 */
import { findClosestName } from '../../../protocol/runtime/text/near-miss.js';
import { str } from '../../toolbox/cheetah/template.js';
import { isSequence, isTruthy, PyCallable, type PyValue, sequenceItems } from '../../toolbox/cheetah/values.js';
import { JobRoutingGalaxyObjectStub, type JobRoutingPythonExpression } from './code.js';
import { formatJobRoutingFileLocation, JobRoutingAbort, routingBlockedError } from './problems.js';
import type { JobConfOrTpvDestination } from './target.js';
import {
  createEmptyTpvEntity,
  mergeTpvEntities,
  TPV_RESOURCE_FIELDS,
  TPV_RESOURCES,
  type TpvEntity,
} from './tpv-entity.js';
import { executeTpvBlock } from './tpv-execute.js';
import { interpreterValueToNumber, TpvExpressionScope } from './tpv-names.js';
import { TPV_RULE_WITHOUT_IF_MESSAGE, type TpvRules } from './tpv-rules.js';
import { findSchedulingTagMismatch, mergeSchedulingTags, scoreDestinationTags } from './tpv-tags.js';
import type { JobRoutingInput } from './types.js';

type ScopeOf = (entity: TpvEntity, before?: TpvExpressionScope) => TpvExpressionScope;

/** Keys that decide which jobs a destination accepts, so a typo in one of them could affect any job. */
const ADMITTING = [
  'abstract',
  'inherits',
  'scheduling',
  ...TPV_RESOURCE_FIELDS.filter((name) => name.includes('_accepted_')),
];

/**
 * Chooses a job's TPV destination. `cores` is the default core count, and `only` a resubmission's destination.
 * @throws `JobRoutingAbort`
 */
export function chooseTpvDestination(
  rules: TpvRules,
  facts: JobRoutingInput,
  cores: number,
  steps: string[],
  only?: string,
): JobConfOrTpvDestination {
  if (rules.broken) throw routingBlockedError(rules.broken, rules.broken.message);
  const about = { facts, cores, context: rules.context };
  const scopeOf: ScopeOf = (entity, before) => new TpvExpressionScope(about, entity, before);
  const typeTag = `tool_type_${facts.tool.type ?? 'default'}`;
  let combined: TpvEntity = {
    ...createEmptyTpvEntity(facts.tool.id, rules.place),
    tags: new Map([[typeTag, 'accept']]),
  };
  for (const { entity, from } of rules.matching(facts)) {
    steps.push(`The job matches ${from}.`);
    combined = {
      ...mergeTpvEntities(combined, requireValid(entity)),
      tags: mergeSchedulingTags(combined.tags, entity.tags),
    };
  }
  const job = scopeOf(withRules(combined, scopeOf, steps));

  const candidates = rules.destinations.filter((destination) => {
    if (only !== undefined) return destination.id === only;
    const { tags } = requireValid(destination, (stray) => findClosestName(stray, ADMITTING) !== undefined);
    const why = findSchedulingTagMismatch(job.entity.tags, tags) ?? sizeMismatch(job, scopeOf(destination));
    if (why) steps.push(`${formatJobRoutingFileLocation(destination.place)} does not accept the job: ${why}.`);
    return why === undefined;
  });
  const chosen = candidates.length > 1 ? ranked(job, candidates, scopeOf, steps) : candidates[0];
  if (!chosen) {
    const wants = TPV_RESOURCES.filter((name) => job.figure(name) !== null).map(
      (name) => `${name} ${str(job.figure(name))}`,
    );
    const tags = [...job.entity.tags]
      .filter(([tag, kind]) => tag !== 'tool_type_default' || kind !== 'accept')
      .map(([tag, kind]) => `${kind} ${tag}`);
    throw new JobRoutingAbort('fails', `No destination accepts this job (${[...wants, ...tags].join(', ')}).`);
  }
  steps.push(`The job is routed to ${formatJobRoutingFileLocation(chosen.place)}.`);
  const placed = { ...mergeTpvEntities(job.entity, requireValid(chosen)), paramsOfJob: job.entity.writtenParams };
  const merged = withRules(placed, (entity) => scopeOf(entity, job), steps);
  for (const name of TPV_RESOURCES.map((resource) => `max_${resource}`)) {
    const [own, now] = [job.entity.code.get(name), merged.code.get(name)];
    if (!own || !now || own.source === now.source) continue;
    steps.push(
      `The destination sets ${name} to ${now.source.trim()}, overriding ${own.source.trim()} from ${formatJobRoutingFileLocation(own.place)}.`,
    );
  }
  return targetOf(scopeOf(merged, job), chosen);
}

/** Throws if the TPV entity is invalid, or has an unknown key for which `matters` returns true. */
function requireValid(entity: TpvEntity, matters: (stray: string) => boolean = () => true): TpvEntity {
  const problem = entity.broken ?? [...entity.strays].find(([key, one]) => one !== undefined && matters(key))?.[1];
  if (problem) throw routingBlockedError(problem, problem.message);
  return entity;
}

/** Merges every matching TPV rule into the TPV entity, and removes the rules from the result. */
function withRules(entity: TpvEntity, scopeOf: ScopeOf, steps: string[]): TpvEntity {
  let result = entity;
  for (const rule of entity.rules.values()) {
    const condition = rule.code.get('if');
    const { lookupForRule: lookup } = scopeOf(result);
    if (condition && !rule.broken && !isTruthy(condition.value(lookup))) continue;
    requireValid(rule);
    if (!condition) throw routingBlockedError(rule.place, TPV_RULE_WITHOUT_IF_MESSAGE);
    steps.push(`${formatJobRoutingFileLocation(rule.place)} applies: ${condition.source.trim()}.`);
    const fail = rule.code.get('fail');
    if (fail) throw new JobRoutingAbort('fails', str(fail.value(lookup)).trim());
    const block = rule.code.get('execute');
    // As in TPV, an `execute` block takes the place of the rule's other fields.
    if (block) result = executeTpvBlock(block, scopeOf(result));
    else result = { ...mergeTpvEntities(result, rule), id: entity.id, place: entity.place };
  }
  return { ...result, rules: new Map() };
}

function sizeMismatch(job: TpvExpressionScope, destination: TpvExpressionScope): string | undefined {
  for (const name of TPV_RESOURCES) {
    const least = interpreterValueToNumber(destination.figure(`min_accepted_${name}`));
    const most = interpreterValueToNumber(destination.figure(`max_accepted_${name}`));
    const wanted = least === undefined && most === undefined ? undefined : interpreterValueToNumber(job.figure(name));
    if (wanted === undefined) continue;
    if (most !== undefined && wanted > most) return `${name} ${wanted} is above its max_accepted_${name} of ${most}`;
    if (least !== undefined && wanted < least) return `${name} ${wanted} is below its min_accepted_${name} of ${least}`;
  }
  return undefined;
}

function ranked(
  job: TpvExpressionScope,
  candidates: TpvEntity[],
  scopeOf: ScopeOf,
  steps: string[],
): TpvEntity | undefined {
  const score = (destination: TpvEntity) => scoreDestinationTags(job.entity.tags, destination.tags);
  const rank = job.entity.code.get('rank');
  if (!rank) {
    const best = candidates.toSorted((a, b) => score(b) - score(a));
    steps.push(`Destinations ranked by tags: ${best.map((one) => `${one.id} (${score(one)})`).join(', ')}.`);
    return best[0];
  }
  const byObject = new Map<PyValue, TpvEntity>();
  for (const one of candidates) {
    const scope = scopeOf(one);
    const scored = new PyCallable('score', () => score(one));
    const attribute = (key: string) => (key === 'weight' ? scope.figure(key) : scope.attribute(key));
    byObject.set(
      new JobRoutingGalaxyObjectStub('destination', (key) => (key === 'score' ? scored : attribute(key))),
      one,
    );
  }
  const objects = [...byObject.keys()];
  const order = rank.value((name) => (name === 'candidate_destinations' ? objects : job.lookup(name)));
  if (!isSequence(order) || !sequenceItems(order).every((item) => byObject.has(item))) {
    throw rank.halt('must evaluate to a list of candidate_destinations.');
  }
  const best = sequenceItems(order).map((item) => byObject.get(item));
  steps.push(
    `Destinations ranked by ${formatJobRoutingFileLocation(rank.place)}: ${best.map((one) => one?.id).join(', ')}.`,
  );
  return best[0];
}

function targetOf(scope: TpvExpressionScope, destination: TpvEntity): JobConfOrTpvDestination {
  const { entity } = scope;
  const text = (code: JobRoutingPythonExpression) => str(code.value(scope.lookupForCommand));
  const optional = (code: JobRoutingPythonExpression | undefined) => code && text(code);
  const params = new Map([...entity.params].map(([key, code]) => [key, text(code)]));
  // A `walltime` that is a plain number has no known unit. Sites define it for their own `native_specification`.
  if (/^[\d.]+$/.test(params.get('walltime') ?? '')) params.delete('walltime');
  return {
    id: optional(entity.code.get('destination_name_override')) ?? destination.id,
    place: destination.place,
    runner: destination.runner,
    tags: destination.limitTags ?? [],
    cores: interpreterValueToNumber(scope.figure('cores')),
    memoryGb: interpreterValueToNumber(scope.figure('mem')),
    gpus: interpreterValueToNumber(scope.figure('gpus')),
    params,
    submitParams: () =>
      new Map([...entity.submitParams].map(([key, code]) => [key, str(code.value(scope.lookupForSubmitCommand))])),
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
