/**
 * Merges the files of one TPV dispatcher, resolves inheritance, and finds the entities that match a tool, role or user.
 */
import { InvalidPythonRegexError, RegexStepLimitError } from '../../toolbox/cheetah/pattern.js';
import type { JobRoutingAllowedVariables, JobRoutingPythonExpression } from './code.js';
import { indexToolShedIdsByShortId, TpvIdPattern, TpvToolIdPattern } from './id-pattern.js';
import { describeUnknownRoutingKey, isIgnorableYamlKey } from './keys.js';
import { BoundedMemoCache } from './memo.js';
import {
  formatJobRoutingFileLocation,
  type JobRoutingConfigProblem,
  type JobRoutingFileLocation,
  type JobRoutingProblemCollector,
} from './problems.js';
import { getYamlSection, type JobRoutingYamlSource, yamlScalarSchema } from './source.js';
import { mergeMaps, mergeTpvEntities, parseTpvEntity, TPV_RESOURCE_FIELDS, type TpvEntity } from './tpv-entity.js';
import { listTpvExpressionNames } from './tpv-names.js';
import { checkResourceCycles, reportOverriddenLimits } from './tpv-resource-checks.js';
import type { JobRoutingInput } from './types.js';

const SECTIONS = { tools: 'tool', users: 'user', roles: 'role', destinations: 'destination' } as const;
const PARENTS_MAX = 100;

/** All matching entities, merged in file order. `from` lists them for the routing explanation. */
export interface TpvEntityMatch {
  entity: TpvEntity;
  from: string;
}

interface Entities {
  /** The entity named by `default_inherits`, from which all others inherit. */
  base: TpvEntity | undefined;
  concrete: TpvEntity[];
}

interface Pattern<Subject> {
  matches(subject: Subject): boolean;
  guesses?(subject: Subject): boolean;
}

class Matcher<Subject> {
  private readonly patterns: { entity: TpvEntity; pattern: Pattern<Subject> }[] = [];
  private readonly found = new BoundedMemoCache<TpvEntityMatch | undefined>();
  private readonly base: TpvEntity | undefined;

  constructor(
    { base, concrete }: Entities,
    compile: (entity: TpvEntity) => Pattern<Subject>,
    problems: JobRoutingProblemCollector,
  ) {
    this.base = base;
    for (const entity of concrete) {
      try {
        this.patterns.push({ entity, pattern: compile(entity) });
      } catch (error) {
        if (!(error instanceof InvalidPythonRegexError)) throw error;
        // An invalid pattern could have been meant for any job, so make it match and block all of them.
        const broken = problems.add(
          'error',
          entity.place,
          `The id is not a valid regular expression: ${error.message}.`,
        );
        this.patterns.push({ entity: { ...entity, broken }, pattern: { matches: () => true } });
      }
    }
  }

  match(key: string, subject: Subject, withBase = true): TpvEntityMatch | undefined {
    return this.found.get(`${withBase} ${key}`, () => {
      const all = this.base && withBase ? [this.base] : [];
      const guessed = new Set<TpvEntity>();
      for (const { entity, pattern } of this.patterns) {
        try {
          if (!pattern.matches(subject)) continue;
          all.push(entity);
          if (pattern.guesses?.(subject)) guessed.add(entity);
        } catch (error) {
          if (!(error instanceof RegexStepLimitError)) throw error;
          const message = 'The id takes too many steps to match. Use a simpler regular expression.';
          all.push({ ...entity, broken: { ...entity.place, level: 'error', message } });
        }
      }
      if (all.length === 0) return undefined;
      const defined = new Map<string, JobRoutingPythonExpression>();
      const names = all.map((one) => {
        const replaced = TPV_RESOURCE_FIELDS.filter(
          (name) => defined.has(name) && one.code.has(name) && defined.get(name) !== one.code.get(name),
        );
        if (one !== this.base) for (const [name, code] of one.code) defined.set(name, code);
        const guess = guessed.has(one) ? ", guessed from the tool's name" : '';
        return `${formatJobRoutingFileLocation(one.place)}${guess}${replaced.length > 0 ? `, which replaces ${replaced.join(' and ')}` : ''}`;
      });
      return { entity: all.reduce(mergeTpvEntities), from: names.join(', then ') };
    });
  }
}

export class TpvRules {
  readonly context: ReadonlyMap<string, unknown> = new Map();
  readonly destinations: readonly TpvEntity[];
  /** All entities that can apply to a job, and their rules. */
  readonly reachable: readonly TpvEntity[];
  /** Set if a file has an unknown or unsupported top-level key, which could affect any job. */
  readonly broken: JobRoutingConfigProblem | undefined;
  /** The names that expressions may use. */
  readonly vocabulary: JobRoutingAllowedVariables;
  private readonly tools: Matcher<JobRoutingInput['tool']>;
  private readonly roles: Matcher<string>;
  private readonly users: Matcher<string>;

  /**
   * Merges the TPV files in `sources`. `place` locates the setting that lists them. Throws if a section is not a YAML
   * mapping.
   */
  constructor(
    readonly place: JobRoutingFileLocation,
    sources: readonly JobRoutingYamlSource[],
    problems: JobRoutingProblemCollector,
  ) {
    let baseId: string | undefined;
    for (const source of sources) {
      const global = getYamlSection(source, 'global');
      baseId = yamlScalarSchema.safeParse(global.data.default_inherits).data ?? baseId;
      this.context = mergeMaps(this.context, new Map(Object.entries(getYamlSection(global, 'context').data)));
      this.broken = checkTop(source, problems) ?? this.broken;
    }
    const read = (name: keyof typeof SECTIONS) => readSection(sources, name, baseId, problems);
    const [tools, roles, users, { base, concrete }] = [
      read('tools'),
      read('roles'),
      read('users'),
      read('destinations'),
    ];
    if (baseId !== undefined && !(tools.base ?? roles.base ?? users.base ?? base)) {
      problems.add('note', place, `No entity is called ${baseId}, so default_inherits has no effect.`);
    }
    for (const one of [tools, roles, users].flatMap((kind) => kind.concrete)) {
      if (one.id !== 'default') continue;
      problems.add(
        'note',
        one.place,
        'This entity is not inherited automatically. Add `default_inherits: default` under global.',
      );
    }
    const addresses = indexToolShedIdsByShortId(tools.concrete.map(({ id }) => id));
    this.tools = new Matcher(tools, (entity) => toolPattern(entity, addresses, problems), problems);
    this.roles = new Matcher(roles, ({ id }) => new TpvIdPattern(id), problems);
    this.users = new Matcher(users, ({ id }) => new TpvIdPattern(id), problems);
    this.destinations = concrete.map((one) => (base && one !== base ? mergeTpvEntities(base, one) : one));
    if (this.destinations.length === 0) {
      problems.add(
        'error',
        place,
        'The TPV files define no destination, so every job will fail. Add one under destinations.',
      );
    }
    const matchable = [tools, roles, users].flatMap((one) =>
      one.base
        ? [one.base, ...one.concrete.map((entity) => mergeTpvEntities(one.base ?? entity, entity))]
        : one.concrete,
    );
    this.reachable = [...new Set([...matchable, ...this.destinations].flatMap((one) => [one, ...rulesInForce(one)]))];
    const names = this.reachable.flatMap((entity) => [...entity.context.keys()]);
    this.vocabulary = listTpvExpressionNames([...this.context.keys(), ...names]);
    this.check(problems);
    const described = matchable.flatMap((one) => [
      one,
      ...rulesInForce(one).map((rule) => mergeTpvEntities(one, rule)),
    ]);
    for (const one of described)
      checkResourceCycles(one, (name) => one.context.has(name) || this.context.has(name), problems);
    reportOverriddenLimits(described, this.destinations, problems);
  }

  /** Returns the entities that match a job in TPV's order of increasing precedence: tool, roles, user. */
  matching({ tool, user }: JobRoutingInput): TpvEntityMatch[] {
    const found = [this.tools.match(`${tool.id}\n${tool.version}`, tool)];
    if (user.email !== '') {
      // Apply TPV's default role entity only with the user's first role, or it would override the settings of earlier
      // roles. As in Galaxy, every user has a private role named after their e-mail address.
      const roles = user.roles.length > 0 ? user.roles : [user.email];
      found.push(...roles.map((role, index) => this.roles.match(role, role, index === 0)));
      found.push(this.users.match(user.email, user.email));
    }
    return found.filter((one) => one !== undefined);
  }

  /** Validates the reachable entities. Values that a later file overrides are skipped, since no job can use them. */
  private check(problems: JobRoutingProblemCollector): void {
    const pieces = this.reachable.flatMap((entity) => [
      ...entity.code.values(),
      ...entity.params.values(),
      ...[...entity.env.values()].map(({ text }) => text),
      ...[...entity.resubmit.values()].flatMap(({ condition, environment, delay }) => [condition, environment, delay]),
    ]);
    for (const code of new Set(pieces)) {
      // With one destination there is nothing to rank.
      if (code?.field !== 'rank' || this.destinations.length > 1) code?.check(this.vocabulary, problems);
    }
    for (const { strays } of this.reachable) {
      for (const stray of strays.values()) if (stray) problems.add(stray.level, stray, stray.message);
    }
    for (const rule of this.reachable.flatMap((entity) => [...entity.rules.values()])) {
      if (!rule.broken && !rule.code.has('if')) problems.add('error', rule.place, TPV_RULE_WITHOUT_IF_MESSAGE);
    }
  }
}

export const TPV_RULE_WITHOUT_IF_MESSAGE =
  'The rule has no `if`. Add one, or use the id of an earlier rule that has one.';

/** Returns an entity's rules, except those that a later file disabled with `if: False`. */
function rulesInForce({ rules }: TpvEntity): TpvEntity[] {
  return [...rules.values()].filter(({ code }) => code.get('if')?.source.trim() !== 'False');
}

function checkTop(
  source: JobRoutingYamlSource,
  problems: JobRoutingProblemCollector,
): JobRoutingConfigProblem | undefined {
  const levels = [
    { part: source, name: 'the file', known: ['global', ...Object.keys(SECTIONS)] },
    {
      part: getYamlSection(source, 'global'),
      name: 'global',
      known: ['default_inherits', 'context', 'resource_pool_store'],
    },
  ];
  let broken: JobRoutingConfigProblem | undefined;
  for (const { part, name, known } of levels) {
    for (const [key, value] of Object.entries(part.data)) {
      if (value === null || known.includes(key) || isIgnorableYamlKey(key)) continue;
      const place = part.place(name, key);
      broken =
        key === 'pools'
          ? problems.add('waits', place, '`pools` is not supported. Remove it, and set `limits` in job_conf instead.')
          : problems.add('error', place, describeUnknownRoutingKey(key, known));
    }
  }
  return broken;
}

function toolPattern(
  entity: TpvEntity,
  addresses: ReturnType<typeof indexToolShedIdsByShortId>,
  problems: JobRoutingProblemCollector,
): TpvToolIdPattern {
  const pattern = new TpvToolIdPattern(entity.id, addresses);
  if (pattern.needsAddress || pattern.isForRepository) {
    const others = pattern.isForRepository ? ', and tools that are named after the repository' : '';
    const hint = 'To match another tool, add an entry for its full id; the entry may be empty.';
    problems.add(
      'note',
      entity.place,
      `This pattern matches only tools whose full Tool Shed id appears in a key${others}. ${hint}`,
    );
  }
  return pattern;
}

function readSection(
  sources: readonly JobRoutingYamlSource[],
  name: keyof typeof SECTIONS,
  baseId: string | undefined,
  problems: JobRoutingProblemCollector,
): Entities {
  const written = new Map<string, TpvEntity[]>();
  const kind = name === 'destinations' ? 'destination' : 'job';
  for (const source of sources) {
    const within = getYamlSection(source, name);
    for (const id of Object.keys(within.data)) {
      const earlier = written.get(id) ?? [];
      // Move a redefined TPV entity to the end of the order, so that it also overrides other matching entities from
      // earlier files.
      written.delete(id);
      written.set(id, [...earlier, parseTpvEntity(within, id, `${SECTIONS[name]} ${id}`, kind, problems)]);
    }
  }
  const all = withParents(written, problems);
  const base = all.find(({ id }) => id === baseId);
  // The TPV entity named by `default_inherits` is not matched against jobs, unless it is a destination that has a
  // runner.
  const isConcrete = (one: TpvEntity) => !one.abstract && (one !== base || (name === 'destinations' && !!one.runner));
  return { base, concrete: all.filter(isConcrete) };
}

/** Resolves `inherits`. `written` has each file's definition by id. A later file's parent overrides earlier files. */
function withParents(
  written: ReadonlyMap<string, readonly TpvEntity[]>,
  problems: JobRoutingProblemCollector,
): TpvEntity[] {
  const done = new Map<string, TpvEntity>();
  const resolve = (id: string, children: readonly string[]): TpvEntity => {
    const known = done.get(id);
    if (known) return known;
    const [own, line] = [written.get(id) ?? [], [...children, id]];
    const last = own.findLast(({ inherits }) => inherits !== undefined);
    const layers = own.flatMap((entity) => {
      const { inherits } = entity;
      if (inherits === undefined) return [entity];
      if (written.has(inherits) && !line.includes(inherits) && line.length <= PARENTS_MAX) {
        return [resolve(inherits, line), entity];
      }
      // Ignore a TPV entity's unresolvable `inherits` if a later file gives the entity another parent.
      if (entity !== last) return [entity];
      const why = written.has(inherits)
        ? 'which creates a cycle or too long a chain'
        : 'which is not defined in any file';
      return [
        { ...entity, broken: problems.add('error', entity.place, `The entity inherits from ${inherits}, ${why}.`) },
      ];
    });
    const entity = { ...layers.reduce(mergeTpvEntities), abstract: own.some(({ abstract }) => abstract) };
    done.set(id, entity);
    return entity;
  };
  return [...written.keys()].map((id) => resolve(id, []));
}
