/** The files of one TPV dispatcher, merged and with inheritance resolved: which entities speak of a tool, a role, a user. */
import { PatternExhausted, PatternRefused } from '../../toolbox/cheetah/pattern.js';
import type { JobFacts } from './facts.js';
import { IdPattern, ToolPattern } from './id-pattern.js';
import { Memo } from './memo.js';
import { type Place, type Problems, placeText, type RoutingProblem } from './problems.js';
import { unusedText } from './settings.js';
import { type Source, scalar, section } from './source.js';
import { type Entity, emptyEntity, merged, over, readEntity } from './tpv-entity.js';
import { vocabularyOf } from './tpv-names.js';

const SECTIONS = { tools: 'tool', users: 'user', roles: 'role', destinations: 'destination' } as const;
const PARENTS_MAX = 100;

/** All entities that match, laid over each other in the order of the files; `from` names them. */
export interface Matched {
  entity: Entity;
  from: string;
}

interface Entities {
  /** The one of `default_inherits`, which lies below all others. */
  base: Entity | undefined;
  concrete: Entity[];
}

class Matcher<Subject> {
  private readonly patterns: { entity: Entity; matches(subject: Subject): boolean }[] = [];
  private readonly found = new Memo<Matched | undefined>();
  private readonly base: Entity | undefined;

  constructor(
    { base, concrete }: Entities,
    compile: (entity: Entity) => { matches(subject: Subject): boolean },
    problems: Problems,
  ) {
    this.base = base;
    for (const entity of concrete) {
      try {
        const pattern = compile(entity);
        this.patterns.push({ entity, matches: (subject) => pattern.matches(subject) });
      } catch (error) {
        if (!(error instanceof PatternRefused)) throw error;
        // Nobody can tell whom it was meant for, so it holds everybody.
        const broken = problems.add(
          'error',
          entity.place,
          `Its id is no regular expression: ${error.message}. Mend it.`,
        );
        this.patterns.push({ entity: { ...entity, broken }, matches: () => true });
      }
    }
  }

  match(key: string, subject: Subject, withBase = true): Matched | undefined {
    return this.found.get(`${withBase} ${key}`, () => {
      const all = this.base && withBase ? [this.base] : [];
      for (const { entity, matches } of this.patterns) {
        try {
          if (matches(subject)) all.push(entity);
        } catch (error) {
          if (!(error instanceof PatternExhausted)) throw error;
          const message = 'Its id takes too many steps to match. Write a simpler regular expression.';
          all.push({ ...entity, broken: { ...entity.place, level: 'error', message } });
        }
      }
      if (all.length === 0) return undefined;
      return { entity: all.reduce(over), from: all.map(({ place }) => placeText(place)).join(', then ') };
    });
  }
}

export class TpvRules {
  readonly context: ReadonlyMap<string, unknown> = new Map();
  readonly destinations: readonly Entity[];
  /** Every entity that a job can meet, and their rules. */
  readonly reachable: readonly Entity[];
  private readonly tools: Matcher<JobFacts['tool']>;
  private readonly roles: Matcher<string>;
  private readonly users: Matcher<string>;

  /** `place`: what names these files. Throws when a section is no mapping. */
  constructor(
    readonly place: Place,
    sources: readonly Source[],
    problems: Problems,
  ) {
    let baseId: string | undefined;
    for (const source of sources) {
      const global = section(source, 'global');
      baseId = scalar.safeParse(global.data.default_inherits).data ?? baseId;
      this.context = merged(this.context, new Map(Object.entries(section(global, 'context').data)));
      const unused = Object.keys(source.data).filter((key) => key !== 'global' && !Object.hasOwn(SECTIONS, key));
      if (unused.length > 0) problems.add('note', source.place('the file'), unusedText(unused));
    }
    const read = (name: keyof typeof SECTIONS) => readSection(sources, name, baseId, problems);
    const [tools, roles, users, { base, concrete }] = [
      read('tools'),
      read('roles'),
      read('users'),
      read('destinations'),
    ];
    this.tools = new Matcher(tools, (entity) => toolPattern(entity, problems), problems);
    this.roles = new Matcher(roles, ({ id }) => new IdPattern(id), problems);
    this.users = new Matcher(users, ({ id }) => new IdPattern(id), problems);
    this.destinations = concrete.map((one) => (base && one !== base ? over(base, one) : one));
    if (this.destinations.length === 0) {
      problems.add(
        'error',
        place,
        'Its TPV files have no destination, so every job fails. Add one under destinations.',
      );
    }
    const matchable = [tools, roles, users].flatMap((one) =>
      one.base ? [one.base, ...one.concrete.map((entity) => over(one.base ?? entity, entity))] : one.concrete,
    );
    this.reachable = [...new Set([...matchable, ...this.destinations].flatMap((one) => [one, ...rulesInForce(one)]))];
    this.check(problems);
  }

  /** Weakest first, as TPV combines them: the tool, the roles, the user. */
  matching({ tool, user }: JobFacts): Matched[] {
    const found = [this.tools.match(`${tool.id}\n${tool.version}`, tool)];
    if (user.email !== '') {
      // The default role is laid down once, or it would undo what the role before has said.
      // In Galaxy everybody has a role of her own, called as her address.
      const roles = user.roles.length > 0 ? user.roles : [user.email];
      found.push(...roles.map((role, index) => this.roles.match(role, role, index === 0)));
      found.push(this.users.match(user.email, user.email));
    }
    return found.filter((one) => one !== undefined);
  }

  /** What a later file has overridden is not looked at: no job will meet it. */
  private check(problems: Problems): void {
    const names = this.reachable.flatMap((entity) => [...entity.context.keys()]);
    const vocabulary = vocabularyOf([...this.context.keys(), ...names]);
    const pieces = this.reachable.flatMap((entity) => [
      ...entity.code.values(),
      ...entity.params.values(),
      ...[...entity.env.values()].map(({ text }) => text),
      ...[...entity.resubmit.values()].flatMap(({ condition, environment, delay }) => [condition, environment, delay]),
    ]);
    for (const code of new Set(pieces)) {
      // With one destination there is nothing to rank.
      if (code?.field !== 'rank' || this.destinations.length > 1) code?.check(vocabulary, problems);
    }
    for (const rule of this.reachable.flatMap((entity) => [...entity.rules.values()])) {
      if (!rule.broken && !rule.code.has('if')) problems.add('error', rule.place, NO_CONDITION);
    }
  }
}

export const NO_CONDITION = 'It has no `if`. Give it one, or the id of a rule that has.';

/** `if: False` is how a later file switches a rule off. */
function rulesInForce({ rules }: Entity): Entity[] {
  return [...rules.values()].filter(({ code }) => code.get('if')?.source.trim() !== 'False');
}

function toolPattern(entity: Entity, problems: Problems): ToolPattern {
  const pattern = new ToolPattern(entity.id);
  if (pattern.needsAddress) {
    problems.add('note', entity.place, 'It names no tool or repository, so it fits only tools whose id is an address.');
  }
  return pattern;
}

function readSection(
  sources: readonly Source[],
  name: keyof typeof SECTIONS,
  baseId: string | undefined,
  problems: Problems,
): Entities {
  const written = new Map<string, Entity>();
  for (const source of sources) {
    const within = section(source, name);
    for (const id of Object.keys(within.data)) {
      const entity = readEntity(within, id, `${SECTIONS[name]} ${id}`, problems);
      const earlier = written.get(id);
      // It moves to the end, so that it holds against other matches of the earlier files too.
      written.delete(id);
      const abstract = entity.abstract || earlier?.abstract === true;
      written.set(id, earlier ? { ...over(earlier, entity), abstract } : entity);
    }
  }
  const all = [...written.values()].map((entity) => withParents(entity, written, problems));
  const base = all.find(({ id }) => id === baseId);
  // The default is no pattern; as a destination it takes jobs only when it can run them.
  const isConcrete = (one: Entity) => !one.abstract && (one !== base || (name === 'destinations' && !!one.runner));
  return { base, concrete: all.filter(isConcrete) };
}

function withParents(entity: Entity, written: ReadonlyMap<string, Entity>, problems: Problems): Entity {
  const line = [entity];
  for (let child = entity; child.inherits !== undefined; ) {
    const parent = written.get(child.inherits);
    if (!parent || line.includes(parent) || line.length > PARENTS_MAX) {
      const why = parent ? 'and so on without end' : 'which no file has';
      const broken: RoutingProblem = problems.add(
        'error',
        child.place,
        `It inherits ${child.inherits}, ${why}. Mend it.`,
      );
      return { ...emptyEntity(entity.id, entity.place, broken), abstract: entity.abstract };
    }
    line.unshift(parent);
    child = parent;
  }
  return line.reduce(over);
}
