/** Lazily resolves the names that TPV expressions use, for one job and one entity. */
import { createUnsupportedCheetahError } from '../../toolbox/cheetah/errors.js';
import { PyFloat, PyTuple, type PyValue, toJsNumber } from '../../toolbox/cheetah/values.js';
import {
  type JobRoutingAllowedVariables,
  JobRoutingGalaxyObjectStub,
  type JobRoutingVariableLookup,
  toInterpreterValue,
} from './code.js';
import { GALAXY_OBJECT_ATTRIBUTES, JobRoutingGalaxyObjects } from './galaxy-objects.js';
import { TPV_RESOURCE_FIELDS, TPV_RESOURCES, TPV_TAG_KINDS, type TpvEntity } from './tpv-entity.js';
import { createTpvHelpers, TPV_HELPERS } from './tpv-helpers.js';
import type { JobRoutingInput } from './types.js';

const ENTITY = ['id', 'context', 'params', 'tpv_tags', ...TPV_RESOURCE_FIELDS];
const RESOURCE_FIELDS = new Set(TPV_RESOURCE_FIELDS);

/** Returns the names that TPV expressions may use, including the `context` variables defined in any file. */
export function listTpvExpressionNames(context: Iterable<string>): JobRoutingAllowedVariables {
  const plain = [...TPV_RESOURCE_FIELDS, 'input_size', 'attempt', 'tool_params', 'candidate_destinations', ...context];
  return new Map<string, readonly string[] | undefined>([
    ...Object.entries(GALAXY_OBJECT_ATTRIBUTES),
    ['helpers', [...TPV_HELPERS.keys()]],
    ['entity', ENTITY],
    ['self', ENTITY],
    ...plain.map((name) => [name, undefined] as const),
  ]);
}

export function interpreterValueToNumber(value: PyValue): number | undefined {
  return value === null ? undefined : Number(toJsNumber(value));
}

export class TpvExpressionScope {
  private readonly resourceCache = new Map<string, PyValue>();
  private readonly evaluating = new Set<string>();
  /** `entity.params` and `entity.context`, kept so that changes by a block can be read back. */
  private readonly mappings: { params?: PyValue; context?: PyValue } = {};
  /** Commands have their own copies, because other blocks can store a user's unsafe text. */
  private readonly commandMappings: { params?: PyValue; context?: PyValue } = {};

  /**
   * `before` evaluates names as they were before the TPV destination was applied, so that a destination can use `cores:
   * min(cores, 4)`.
   */
  constructor(
    private readonly job: { facts: JobRoutingInput; cores: number; context: ReadonlyMap<string, unknown> },
    readonly entity: TpvEntity,
    private readonly before?: TpvExpressionScope,
  ) {}

  readonly lookup: JobRoutingVariableLookup = (name) => this.named(name, false);

  /** Name lookup for text that reaches a shell or sbatch. Rejects values through which a user could inject commands. */
  readonly lookupForCommand: JobRoutingVariableLookup = (name) => this.named(name, true);

  /** Name lookup for HTCondor's submit commands, in which a space does not start another argument. */
  readonly lookupForSubmitCommand: JobRoutingVariableLookup = (name) =>
    name === 'tool' ? new JobRoutingGalaxyObjects(this.job.facts, true, true).find(name) : this.named(name, true);

  /**
   * Name lookup for a TPV rule's `if` and `fail`. In a destination's rules, `cores` means the number that the job
   * requested, before the destination changed it.
   */
  readonly lookupForRule: JobRoutingVariableLookup = (name) =>
    this.before && TPV_RESOURCES.some((resource) => resource === name) ? this.before.lookup(name) : this.lookup(name);

  /**
   * Evaluates a numeric field. `cores`, `mem` and `gpus` are clamped to their `min_` and `max_` fields. An unset field
   * counts as null before clamping, except `cores`, which has a default.
   * @throws `JobRoutingAbort`
   */
  figure(name: string): PyValue {
    const known = this.resourceCache.get(name);
    if (known !== undefined) return known;
    if (this.evaluating.has(name)) {
      if (this.before) return this.before.figure(name);
      throw createUnsupportedCheetahError(`${name} depends on itself`);
    }
    this.evaluating.add(name);
    let value = this.entity.code.get(name)?.figure(this.lookup) ?? (name === 'cores' ? this.job.cores : null);
    if (TPV_RESOURCES.some((resource) => resource === name)) {
      const [least, most] = [this.figure(`min_${name}`), this.figure(`max_${name}`)];
      if (least !== null && (interpreterValueToNumber(value) ?? 0) < Number(toJsNumber(least))) value = least;
      if (most !== null && (interpreterValueToNumber(value) ?? 0) > Number(toJsNumber(most))) value = most;
    }
    this.evaluating.delete(name);
    this.resourceCache.set(name, value);
    return value;
  }

  /** Returns an attribute of the entity, as read by `entity.NAME` in an expression. */
  attribute(name: string, forCommand = false): PyValue | undefined {
    if (name === 'id') return this.entity.id;
    if (name === 'tpv_tags') return new JobRoutingGalaxyObjectStub(name, (key) => listTags(this.entity, key));
    if (name === 'context' || name === 'params') {
      const { context, writtenParams, paramsOfJob = writtenParams } = this.entity;
      const mappings = forCommand ? this.commandMappings : this.mappings;
      mappings[name] ??= toInterpreterValue(
        Object.fromEntries(name === 'params' ? paramsOfJob : [...this.job.context, ...context]),
      );
      return mappings[name];
    }
    return RESOURCE_FIELDS.has(name) ? this.figure(name) : undefined;
  }

  private named(name: string, forCommand: boolean): PyValue | undefined {
    const { facts, context } = this.job;
    const isDefined =
      this.entity.code.has(name) && RESOURCE_FIELDS.has(name) && (!!this.before || !this.evaluating.has(name));
    if (!isDefined && this.entity.context.has(name)) return toInterpreterValue(this.entity.context.get(name));
    if (!isDefined && context.has(name)) return toInterpreterValue(context.get(name));
    if (RESOURCE_FIELDS.has(name)) return this.figure(name);
    switch (name) {
      case 'input_size':
        return new PyFloat(facts.inputBytes / 2 ** 30);
      case 'attempt':
        return (facts.resubmitted?.count ?? 0) + 1;
      case 'entity':
      case 'self':
        return new JobRoutingGalaxyObjectStub(name, (key) => this.attribute(key, forCommand));
      case 'helpers':
        return createTpvHelpers(facts);
      case 'tool_params':
        if (forCommand)
          throw createUnsupportedCheetahError('tool_params contains user input, so it cannot be used in commands');
        return toInterpreterValue(facts.params, true);
      default:
        return new JobRoutingGalaxyObjects(facts, forCommand).find(name);
    }
  }
}

/** Lists an entity's scheduling tags of one kind. A tuple, because a change to a list would be lost. */
function listTags({ tags }: TpvEntity, kind: string): PyValue | undefined {
  if (!TPV_TAG_KINDS.some((one) => one === kind)) return undefined;
  return new PyTuple([...tags.keys()].filter((tag) => tags.get(tag) === kind));
}
