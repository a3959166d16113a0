/** The names that TPV's expressions read, for one job and one entity. Each is worked out when it is asked for. */
import { unsupported } from '../../toolbox/cheetah/errors.js';
import { Callable, Float, numeric, type Value } from '../../toolbox/cheetah/values.js';
import { type Lookup, pythonValue, Thing, type Vocabulary } from './code.js';
import type { JobFacts } from './facts.js';
import { type Entity, FIGURES, RESOURCES } from './tpv-entity.js';
import { HELPERS, helpersFor } from './tpv-helpers.js';

const ENTITY = ['id', 'context', ...FIGURES];
const IS_FIGURE = new Set(FIGURES);

/** `context`: the names that the files define anywhere. */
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
  private readonly figures = new Map<string, Value>();
  private readonly underWay = new Set<string>();

  /** `before`: the job as it was before it met a destination, for `cores: min(cores, 4)` there. */
  constructor(
    private readonly job: { facts: JobFacts; cores: number; context: ReadonlyMap<string, unknown> },
    readonly entity: Entity,
    private readonly before?: Scope,
  ) {}

  readonly lookup: Lookup = (name) => this.named(name, false);

  /** For texts that reach a shell or sbatch: there a user must not be able to say anything of her own. */
  readonly lookupForCommand: Lookup = (name) => this.named(name, true);

  /** For a rule's `if` and `fail`. At a destination a bare `cores` is what the job came with, not what it is about to get. */
  readonly lookupForRule: Lookup = (name) =>
    this.before && RESOURCES.some((resource) => resource === name) ? this.before.lookup(name) : this.lookup(name);

  /** Within its `min_` and `max_`; null when nobody has said it. Throws Halt. */
  figure(name: string): Value {
    const known = this.figures.get(name);
    if (known !== undefined) return known;
    if (this.underWay.has(name)) {
      if (this.before) return this.before.figure(name);
      throw unsupported(`${name} depends on itself`);
    }
    this.underWay.add(name);
    let value = this.entity.code.get(name)?.figure(this.lookup) ?? (name === 'cores' ? this.job.cores : null);
    if (RESOURCES.some((resource) => resource === name)) {
      const [least, most] = [this.figure(`min_${name}`), this.figure(`max_${name}`)];
      if (least !== null && (numberOf(value) ?? 0) < Number(numeric(least))) value = least;
      if (most !== null && (numberOf(value) ?? 0) > Number(numeric(most))) value = most;
    }
    this.underWay.delete(name);
    this.figures.set(name, value);
    return value;
  }

  /** The entity as an object of expressions. */
  attribute(name: string): Value | undefined {
    if (name === 'id') return this.entity.id;
    if (name === 'context') return pythonValue(Object.fromEntries([...this.job.context, ...this.entity.context]));
    return IS_FIGURE.has(name) ? this.figure(name) : undefined;
  }

  private named(name: string, forCommand: boolean): Value | undefined {
    const { facts, context } = this.job;
    const isSaid = this.entity.code.has(name) && IS_FIGURE.has(name) && (!!this.before || !this.underWay.has(name));
    if (!isSaid && this.entity.context.has(name)) return pythonValue(this.entity.context.get(name));
    if (!isSaid && context.has(name)) return pythonValue(context.get(name));
    if (IS_FIGURE.has(name)) return this.figure(name);
    switch (name) {
      case 'input_size':
        return new Float(facts.inputBytes / 2 ** 30);
      case 'attempt':
        return (facts.resubmitted?.count ?? 0) + 1;
      case 'tool':
        return new Thing(name, (key) =>
          key === 'id' || key === 'version' ? word(facts.tool[key], forCommand) : undefined,
        );
      case 'user':
        return facts.user.email === '' ? null : userThing(facts.user, forCommand);
      case 'entity':
      case 'self':
        return new Thing(name, (key) => this.attribute(key));
      case 'helpers':
        return helpersFor(facts);
      // They are only handed to helpers.
      case 'job':
      case 'app':
        if (forCommand) throw unsupported(`it needs ${name}, which is not known here`);
        return new Thing(name, () => undefined);
      case 'tool_params':
        if (forCommand) throw unsupported('tool_params are what a user typed, and are not put into commands');
        return pythonValue(facts.params, true);
      default:
        return undefined;
    }
  }
}

function word(text: string, forCommand: boolean): string {
  if (forCommand && !/^[\p{L}\p{N}_.@+/-]*$/u.test(text)) {
    throw unsupported(`${JSON.stringify(text)} has characters that a shell would act on`);
  }
  return text;
}

function userThing(user: JobFacts['user'], forCommand: boolean): Thing {
  const role = (name: string) =>
    new Thing('role', (key) => (key === 'name' ? word(name, forCommand) : key === 'deleted' ? false : undefined));
  return new Thing('user', (key) => {
    if (key === 'all_roles') return new Callable(key, () => user.roles.map(role));
    if (key === 'username') return word(user.name, forCommand);
    return key === 'id' || key === 'email' ? word(user[key], forCommand) : undefined;
  });
}
