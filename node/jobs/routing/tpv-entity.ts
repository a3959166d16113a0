/** Parses and merges TPV entities: tools, users, roles, destinations and rules. */
import { z } from 'zod';
import { findClosestName } from '../../../protocol/runtime/text/near-miss.js';
import { JobRoutingPythonExpression } from './code.js';
import { describeUnknownRoutingKey, isIgnorableYamlKey } from './keys.js';
import type { JobRoutingConfigProblem, JobRoutingFileLocation, JobRoutingProblemCollector } from './problems.js';
import {
  formatIgnoredJobConfKeys,
  type JobConfEnvItem,
  type JobResubmitRule,
  jobConfEnvListSchema,
  jobDestinationParamsSchema,
  jobResubmitRuleSchema,
} from './settings.js';
import {
  formatJobRoutingSchemaError,
  getNestedYamlSource,
  isMapping,
  type JobRoutingYamlSource,
  jobRoutingNameListSchema,
  yamlBooleanSchema,
  yamlScalarSchema,
} from './source.js';

export const TPV_RESOURCES = ['cores', 'mem', 'gpus'] as const;
export const TPV_RESOURCE_FIELDS = ['', 'min_', 'max_', 'min_accepted_', 'max_accepted_'].flatMap((bound) =>
  TPV_RESOURCES.map((resource) => bound + resource),
);

/** Kinds of scheduling tags, weakest first. If an entity lists a tag twice, the stronger kind wins. */
export const TPV_TAG_KINDS = ['accept', 'prefer', 'require', 'reject'] as const;
export type TpvSchedulingTags = ReadonlyMap<string, (typeof TPV_TAG_KINDS)[number]>;

export interface TpvEntity {
  id: string;
  place: JobRoutingFileLocation;
  abstract: boolean;
  inherits: string | undefined;
  /** Set if the entity is invalid. Jobs that depend on it wait. */
  broken: JobRoutingConfigProblem | undefined;
  /** Unknown keys, which make matching jobs wait. A later file can remove one by setting it to null. */
  strays: ReadonlyMap<string, JobRoutingConfigProblem | undefined>;
  runner: string | undefined;
  /** A destination's `tags`, by which limits refer to it. */
  limitTags: readonly string[] | undefined;
  /**
   * Expressions by key: resources, `rank`, `destination_name_override`, `weight`, and a rule's `if`, `fail` and
   * `execute`.
   */
  code: ReadonlyMap<string, JobRoutingPythonExpression>;
  env: ReadonlyMap<string, JobConfEnvItem<JobRoutingPythonExpression>>;
  params: ReadonlyMap<string, JobRoutingPythonExpression>;
  /** The `params` that are HTCondor's submit commands. */
  submitParams: ReadonlyMap<string, JobRoutingPythonExpression>;
  /** All `params` as written, including the site's own, which expressions read through `entity.params`. */
  writtenParams: ReadonlyMap<string, unknown>;
  /** As in TPV, a destination sees the job's `params` there instead, until one of its rules is merged. */
  paramsOfJob?: ReadonlyMap<string, unknown> | undefined;
  resubmit: ReadonlyMap<string, JobResubmitRule<JobRoutingPythonExpression> & { place: JobRoutingFileLocation }>;
  context: ReadonlyMap<string, unknown>;
  tags: TpvSchedulingTags;
  rules: ReadonlyMap<string, TpvEntity>;
}

const EXPRESSIONS = [...TPV_RESOURCE_FIELDS, 'rank', 'if', 'match'];
const TEXTS = ['fail', 'destination_name_override'];
const CODE_KEYS = [...EXPRESSIONS, ...TEXTS, 'execute'];
const codeShape = z.object(Object.fromEntries(CODE_KEYS.map((key) => [key, yamlScalarSchema.nullish()])));
const shape = z.object({
  id: yamlScalarSchema.nullish(),
  abstract: yamlBooleanSchema.nullish(),
  inherits: yamlScalarSchema.nullish(),
  runner: yamlScalarSchema.nullish(),
  tags: jobRoutingNameListSchema,
  env: jobConfEnvListSchema.optional(),
  params: jobDestinationParamsSchema.optional(),
  resubmit: z.record(z.string(), jobResubmitRuleSchema).nullish(),
  context: z.record(z.string(), z.unknown()).nullish(),
  scheduling: z
    .object({
      require: jobRoutingNameListSchema,
      prefer: jobRoutingNameListSchema,
      accept: jobRoutingNameListSchema,
      reject: jobRoutingNameListSchema,
    })
    // Published files have stray keys without a value here, which have no effect.
    .catchall(z.null({ error: 'is not one of require, prefer, accept and reject' }))
    .nullish(),
  rules: z.array(z.record(z.string(), z.unknown())).nullish(),
});

const EVERYWHERE = ['id', 'abstract', 'env', 'params', 'resubmit', 'context', 'destination_name_override'].concat(
  TPV_RESOURCE_FIELDS.filter((name) => !name.includes('accepted')),
);
const IN_RULES = ['if', 'match', 'fail', 'execute'];
/** Valid keys by entity kind (`job` is a tool, role or user). Destination rules run too late to affect scheduling. */
const KEYS = {
  job: [...EVERYWHERE, 'inherits', 'rules', 'scheduling', 'rank'],
  'job rule': [...EVERYWHERE, ...IN_RULES, 'scheduling', 'rank'],
  destination: [...EVERYWHERE, ...TPV_RESOURCE_FIELDS, 'inherits', 'rules', 'scheduling', 'runner', 'tags'],
  'destination rule': [...EVERYWHERE, ...IN_RULES],
};
type Kind = keyof typeof KEYS;

const NOTHING: ReadonlyMap<string, never> = new Map<string, never>();

export function createEmptyTpvEntity(
  id: string,
  place: JobRoutingFileLocation,
  broken?: JobRoutingConfigProblem,
): TpvEntity {
  const maps = {
    code: NOTHING,
    env: NOTHING,
    params: NOTHING,
    submitParams: NOTHING,
    writtenParams: NOTHING,
    resubmit: NOTHING,
    context: NOTHING,
  };
  const unset = { inherits: undefined, runner: undefined, limitTags: undefined };
  return { id, place, broken, abstract: false, ...unset, ...maps, tags: NOTHING, rules: NOTHING, strays: NOTHING };
}

/** Parses the entity at `key` in a section. `name` identifies it in messages. */
export function parseTpvEntity(
  within: JobRoutingYamlSource,
  key: string,
  name: string,
  kind: Kind,
  problems: JobRoutingProblemCollector,
): TpvEntity {
  const data = within.data[key] ?? {};
  if (isMapping(data)) return read(getNestedYamlSource(within, data, key), key, name, kind, problems);
  const place = within.place(name, key);
  return createEmptyTpvEntity(key, place, problems.add('error', place, 'The entry must be a YAML mapping.'));
}

function read(
  source: JobRoutingYamlSource,
  id: string,
  name: string,
  kind: Kind,
  problems: JobRoutingProblemCollector,
): TpvEntity {
  const place = source.place(name);
  const refuse = (message: string) => createEmptyTpvEntity(id, place, problems.add('error', place, message));
  const [parsed, written] = [shape.safeParse(source.data), codeShape.safeParse(source.data)];
  if (!parsed.success) return refuse(formatJobRoutingSchemaError(parsed.error));
  if (!written.success) return refuse(formatJobRoutingSchemaError(written.error));
  const fields = parsed.data;
  if (kind.endsWith('rule') && fields.rules?.length)
    return refuse('Rules cannot be nested. Combine the conditions with `and`.');
  const weight = kind === 'destination' && isMapping(source.data.params) ? source.data.params.weight : undefined;
  const unused = (fields.params?.unused ?? []).filter((key) => key !== 'weight' || weight === undefined);
  if (unused.length > 0) problems.add('note', place, formatIgnoredJobConfKeys(unused));

  const code = new Map<string, JobRoutingPythonExpression>();
  for (const [key, value] of Object.entries(written.data)) {
    if (value === null || value === undefined) continue;
    const make =
      key === 'execute'
        ? JobRoutingPythonExpression.block
        : TEXTS.includes(key)
          ? JobRoutingPythonExpression.text
          : JobRoutingPythonExpression.expression;
    code.set(key === 'match' ? 'if' : key, make(source.place(name, key), key, value));
  }
  if (weight !== undefined && weight !== null) {
    code.set(
      'weight',
      JobRoutingPythonExpression.expression(source.place(name, 'params', 'weight'), 'params weight', String(weight)),
    );
  }
  const text = (section: string, key: string, value: string) =>
    JobRoutingPythonExpression.text(source.place(name, section, key), `${section} ${key}`, value);
  const env = (fields.env ?? []).map((item): [string, JobConfEnvItem<JobRoutingPythonExpression>] =>
    item.kind === 'variable'
      ? [item.name, { ...item, text: text('env', item.name, item.text) }]
      : [`${item.kind} ${item.text}`, { ...item, text: text('env', item.kind, item.text) }],
  );
  const resubmit = Object.entries(fields.resubmit ?? {}).map(([key, item]) => {
    const part = (value: string | undefined) => (value === undefined ? undefined : text('resubmit', key, value));
    const parts = { condition: part(item.condition), environment: part(item.environment), delay: part(item.delay) };
    return [key, { ...parts, place: source.place(name, 'resubmit', key) }] as const;
  });
  const rules = (fields.rules ?? []).map((data, index): [string, TpvEntity] => {
    const own = yamlScalarSchema.safeParse(data.id).data;
    // Only a rule with an id can be overridden.
    const key = own ?? `${place.file}:${place.line} ${name} ${index}`;
    const ruleKind = kind === 'destination' ? 'destination rule' : 'job rule';
    return [
      key,
      read(
        getNestedYamlSource(source, data, 'rules', index),
        key,
        `rule ${own ?? index + 1} of ${name}`,
        ruleKind,
        problems,
      ),
    ];
  });
  return {
    id,
    place,
    abstract: fields.abstract ?? false,
    inherits: fields.inherits ?? undefined,
    broken: undefined,
    strays: findUnknownKeys(source, name, kind, problems),
    runner: fields.runner ?? undefined,
    limitTags: fields.tags ?? undefined,
    code,
    env: new Map(env),
    params: new Map([...(fields.params?.used ?? [])].map(([key, value]) => [key, text('params', key, value)])),
    submitParams: new Map([...(fields.params?.submit ?? [])].map(([key, value]) => [key, text('params', key, value)])),
    writtenParams: new Map(Object.entries(isMapping(source.data.params) ? source.data.params : {})),
    resubmit: new Map(resubmit),
    context: new Map(Object.entries(fields.context ?? {})),
    tags: new Map(
      TPV_TAG_KINDS.flatMap((kind) => (fields.scheduling?.[kind] ?? []).map((tag) => [tag, kind] as const)),
    ),
    rules: new Map(rules),
  };
}

function findUnknownKeys(
  source: JobRoutingYamlSource,
  name: string,
  kind: Kind,
  problems: JobRoutingProblemCollector,
): TpvEntity['strays'] {
  const strays = new Map<string, JobRoutingConfigProblem | undefined>();
  for (const [key, value] of Object.entries(source.data)) {
    if (KEYS[kind].includes(key) || isIgnorableYamlKey(key)) continue;
    const [place, message] = [source.place(name, key), describeUnknownRoutingKey(key, KEYS[kind])];
    // A misspelt `abstract` key is only reported and blocks no jobs, because inheritance works without it.
    if (kind === 'job' && findClosestName(key, ['abstract'])) problems.add('note', place, message);
    else strays.set(key, value === null ? undefined : { ...place, level: 'error', message });
  }
  return strays;
}

export function mergeMaps<T>(below: ReadonlyMap<string, T>, above: ReadonlyMap<string, T>): ReadonlyMap<string, T> {
  if (above.size === 0) return below;
  return below.size === 0 ? above : new Map([...below, ...above]);
}

/** Merges two entities, with `above` taking precedence. Rules with the same id are merged in the same way. */
export function mergeTpvEntities(below: TpvEntity, above: TpvEntity): TpvEntity {
  const rules = [...above.rules].map(([id, rule]): [string, TpvEntity] => {
    const earlier = below.rules.get(id);
    return [id, earlier ? mergeTpvEntities(earlier, rule) : rule];
  });
  return {
    id: above.id,
    place: above.place,
    abstract: above.abstract,
    inherits: above.inherits ?? below.inherits,
    broken: above.broken ?? below.broken,
    strays: mergeMaps(below.strays, above.strays),
    runner: above.runner ?? below.runner,
    limitTags: above.limitTags ?? below.limitTags,
    code: mergeMaps(below.code, above.code),
    env: mergeMaps(below.env, above.env),
    params: mergeMaps(below.params, above.params),
    submitParams: mergeMaps(below.submitParams, above.submitParams),
    writtenParams: mergeMaps(below.writtenParams, above.writtenParams),
    resubmit: mergeMaps(below.resubmit, above.resubmit),
    context: mergeMaps(below.context, above.context),
    tags: mergeMaps(below.tags, above.tags),
    rules: mergeMaps(below.rules, new Map(rules)),
  };
}
