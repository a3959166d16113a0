/** Lazily resolves the names that TPV expressions use, for one job and one entity. */
import { unsupported } from '../../toolbox/cheetah/errors.js';
import { Callable, Float, numeric, type Value } from '../../toolbox/cheetah/values.js';
import { type Lookup, pythonValue, Thing, type Vocabulary } from './code.js';
import type { JobFacts } from './facts.js';
import { type Entity, FIGURES, RESOURCES } from './tpv-entity.js';
import { HELPERS, helpersFor } from './tpv-helpers.js';

const ENTITY = ['id', 'context', ...FIGURES];
const RESOURCE_FIELDS = new Set(FIGURES);

/** Returns the names that TPV expressions may use, including the `context` variables defined in any file. */
export function vocabularyOf(context: Iterable<string>): Vocabulary {
  const plain = [...FIGURES, 'input_size', 'attempt', 'tool_params', 'candidate_destinations', ...context];
  return new Map<string, readonly string[] | undefined>([
    ['tool', ['id', 'version']],
    ['user', ['id', 'email', 'username', 'all_roles']],
    ['helpers', [...HELPERS.keys()]],
    ['job', []],
    ['app', []],
    ['entity', ENTITY],
    ['self', ENTITY],
    ...plain.map((name) => [name, undefined] as const),
  ]);
}

export function numberOf(value: Value): number | undefined {
  return value === null ? undefined : Number(numeric(value));
}

export class Scope {
  private readonly resourceCache = new Map<string, Value>();
  private readonly evaluating = new Set<string>();

  /** `before` is the job's scope without the destination, so that a destination can use `cores: min(cores, 4)`. */
  constructor(
    private readonly job: { facts: JobFacts; cores: number; context: ReadonlyMap<string, unknown> },
    readonly entity: Entity,
    private readonly before?: Scope,
  ) {}

  readonly lookup: Lookup = (name) => this.named(name, false);

  /** Name lookup for text that reaches a shell or sbatch. Rejects values through which a user could inject commands. */
  readonly lookupForCommand: Lookup = (name) => this.named(name, true);

  /** Name lookup for a rule's `if` and `fail`. In a destination, a bare `cores` is the job's original request. */
  readonly lookupForRule: Lookup = (name) =>
    this.before && RESOURCES.some((resource) => resource === name) ? this.before.lookup(name) : this.lookup(name);

  /**
   * Evaluates a resource field, clamped to its `min_` and `max_`. Returns null if it is unset.
   * @throws `Halt`
   */
  figure(name: string): Value {
    const known = this.resourceCache.get(name);
    if (known !== undefined) return known;
    if (this.evaluating.has(name)) {
      if (this.before) return this.before.figure(name);
      throw unsupported(`${name} depends on itself`);
    }
    this.evaluating.add(name);
    let value = this.entity.code.get(name)?.figure(this.lookup) ?? (name === 'cores' ? this.job.cores : null);
    if (RESOURCES.some((resource) => resource === name)) {
      const [least, most] = [this.figure(`min_${name}`), this.figure(`max_${name}`)];
      if (least !== null && (numberOf(value) ?? 0) < Number(numeric(least))) value = least;
      if (most !== null && (numberOf(value) ?? 0) > Number(numeric(most))) value = most;
    }
    this.evaluating.delete(name);
    this.resourceCache.set(name, value);
    return value;
  }

  /** Returns an attribute of the entity, as read by `entity.NAME` in an expression. */
  attribute(name: string): Value | undefined {
    if (name === 'id') return this.entity.id;
    if (name === 'context') return pythonValue(Object.fromEntries([...this.job.context, ...this.entity.context]));
    return RESOURCE_FIELDS.has(name) ? this.figure(name) : undefined;
  }

  private named(name: string, forCommand: boolean): Value | undefined {
    const { facts, context } = this.job;
    const isDefined =
      this.entity.code.has(name) && RESOURCE_FIELDS.has(name) && (!!this.before || !this.evaluating.has(name));
    if (!isDefined && this.entity.context.has(name)) return pythonValue(this.entity.context.get(name));
    if (!isDefined && context.has(name)) return pythonValue(context.get(name));
    if (RESOURCE_FIELDS.has(name)) return this.figure(name);
    switch (name) {
      case 'input_size':
        return new Float(facts.inputBytes / 2 ** 30);
      case 'attempt':
        return (facts.resubmitted?.count ?? 0) + 1;
      case 'tool':
        return new Thing(name, (key) =>
          key === 'id' || key === 'version' ? safeText(facts.tool[key], forCommand) : undefined,
        );
      case 'user':
        return facts.user.email === '' ? null : userObject(facts.user, forCommand);
      case 'entity':
      case 'self':
        return new Thing(name, (key) => this.attribute(key));
      case 'helpers':
        return helpersFor(facts);
      // `job` and `app` are placeholders that can only be passed to helpers.
      case 'job':
      case 'app':
        if (forCommand) throw unsupported(`it uses ${name}, which is not available`);
        return new Thing(name, () => undefined);
      case 'tool_params':
        if (forCommand) throw unsupported('tool_params contains user input, so it cannot be used in commands');
        return pythonValue(facts.params, true);
      default:
        return undefined;
    }
  }
}

function safeText(text: string, forCommand: boolean): string {
  if (forCommand && !/^[\p{L}\p{N}_.@+/-]*$/u.test(text)) {
    throw unsupported(`${JSON.stringify(text)} contains characters that are unsafe in a shell`);
  }
  return text;
}

function userObject(user: JobFacts['user'], forCommand: boolean): Thing {
  const role = (name: string) =>
    new Thing('role', (key) => (key === 'name' ? safeText(name, forCommand) : key === 'deleted' ? false : undefined));
  return new Thing('user', (key) => {
    if (key === 'all_roles') return new Callable(key, () => user.roles.map(role));
    if (key === 'username') return safeText(user.name, forCommand);
    return key === 'id' || key === 'email' ? safeText(user[key], forCommand) : undefined;
  });
}
