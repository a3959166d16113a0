/** The sections `limits` and `fairness` of job_conf: how a job stands in the queue, and what it may take. */
import { z } from 'zod';
import { counted } from '../../../protocol/runtime/text/amounts.js';
import { shortToolId } from '../../toolbox/tool-address.js';
import type { Claim, JobLimit } from '../destination.js';
import type { JobFacts } from './facts.js';
import { clockTimeMs } from './native-specification.js';
import type { Place, Problems, RoutingProblem } from './problems.js';
import { entries, issueText, type Source, scalar } from './source.js';

/** `of`: what its `id` or `tag` names. `each`: it counts the jobs of each user apart. */
const COUNTS = new Map<string, { of: 'registered' | 'anonymous' | 'environment' | 'tool' | 'group'; each: boolean }>([
  ['registered_user_concurrent_jobs', { of: 'registered', each: true }],
  ['anonymous_user_concurrent_jobs', { of: 'anonymous', each: true }],
  ['environment_user_concurrent_jobs', { of: 'environment', each: true }],
  ['destination_user_concurrent_jobs', { of: 'environment', each: true }],
  ['concurrent_jobs', { of: 'environment', each: true }],
  ['environment_total_concurrent_jobs', { of: 'environment', each: false }],
  ['destination_total_concurrent_jobs', { of: 'environment', each: false }],
  ['tool_user_concurrent_jobs', { of: 'tool', each: true }],
  ['tool_total_concurrent_jobs', { of: 'tool', each: false }],
  ['group_concurrent_jobs', { of: 'group', each: false }],
]);

const limitShape = z.object({ type: z.string(), value: scalar, id: scalar.nullish(), tag: scalar.nullish() });
const figure = scalar.transform(Number);
const weight = figure.pipe(z.number().min(0.001).max(1_000_000)).optional();
const priority = figure.pipe(z.number().int()).optional();
const fairnessShape = z.strictObject({
  users: z.record(z.string(), z.strictObject({ weight, priority })).nullish(),
  groups: z.record(z.string(), z.strictObject({ weight })).nullish(),
  tools: z.record(z.string(), z.strictObject({ priority })).nullish(),
});

/** As job_conf names a tool: by the id of its wrapper, or by an address with or without the version. Case does not count. */
export function toolKey(id: string): string {
  return (/^[^/]+\/repos\/[^/]+\/[^/]+\/(.+)$/.exec(id)?.[1] ?? id).toLowerCase();
}

/** The most exact first. */
export function toolKeys({ id, version }: JobFacts['tool']): string[] {
  const short = shortToolId(id).toLowerCase();
  return [short === id.toLowerCase() ? `${short}/${version.toLowerCase()}` : toolKey(id), short];
}

export class Claims {
  /** A limit or a weight that cannot be read may be meant for any job, so all wait. */
  broken: RoutingProblem | undefined;
  walltimeMs: number | null = null;
  outputBytesMax: number | null = null;
  /** The environments and tags that limits name. */
  readonly environments = new Map<string, Place>();
  /** By what they are about, then by whether they count each user apart. */
  private readonly counts = new Map<string, Map<boolean, Omit<JobLimit, 'key'>>>();
  private readonly users = new Map<string, { weight?: number | undefined; priority?: number | undefined }>();
  private readonly groups = new Map<string, { order: number; weight: number }>();
  private readonly priorities = new Map<string, number | undefined>();

  constructor(source: Source, problems: Problems) {
    for (const { key, value } of entries(source, 'limits')) {
      const parsed = limitShape.safeParse(value);
      const place = source.place(`limit ${parsed.data?.type ?? key}`, 'limits', key);
      const wrong = parsed.success ? this.readLimit(parsed.data, place, problems) : issueText(parsed.error);
      if (wrong) this.broken = problems.add('error', place, wrong);
    }
    const parsed = fairnessShape.safeParse(source.data.fairness ?? {});
    if (!parsed.success) {
      const place = source.place('fairness', 'fairness', ...(parsed.error.issues[0]?.path.map(String) ?? []));
      this.broken = problems.add('error', place, issueText(parsed.error));
      return;
    }
    const { users, groups, tools } = parsed.data;
    for (const [name, user] of Object.entries(users ?? {})) this.users.set(name.toLowerCase(), user);
    for (const [name, group] of Object.entries(groups ?? {})) {
      this.groups.set(name, { order: this.groups.size, weight: group.weight ?? 1 });
    }
    for (const [id, tool] of Object.entries(tools ?? {})) this.priorities.set(toolKey(id), tool.priority);
  }

  /** `environment`: its id and its tags. */
  claimOf({ tool, user }: JobFacts, environment: readonly string[]): Claim {
    const tools = toolKeys(tool);
    const subjects = new Set([
      user.email === '' ? 'anonymous:' : 'registered:',
      ...environment.map((name) => `environment:${name}`),
      ...tools.map((name) => `tool:${name}`),
      ...user.groups.map((name) => `group:${name}`),
    ]);
    const limits = [...subjects].flatMap((subject) =>
      [...(this.counts.get(subject) ?? [])].map(([each, limit]) => ({
        key: each ? `user:${user.id}:${subject}` : subject,
        ...limit,
      })),
    );
    const own = this.users.get(user.email.toLowerCase()) ?? this.users.get(user.name.toLowerCase());
    const [group] = user.groups
      .flatMap((name) => {
        const found = this.groups.get(name);
        return found ? [{ name, ...found }] : [];
      })
      .sort((a, b) => a.order - b.order);
    return {
      priority: tools.map((key) => this.priorities.get(key)).find((one) => one !== undefined) ?? own?.priority ?? 0,
      weight: own?.weight ?? 1,
      ...(group && { group: { name: group.name, weight: group.weight } }),
      limits,
    };
  }

  /** Answers what is wrong with it. */
  private readLimit(limit: z.infer<typeof limitShape>, place: Place, problems: Problems): string | undefined {
    const { type, value } = limit;
    if (type === 'total_walltime') {
      problems.add('note', place, 'Without effect here: the time of past jobs is not added up. Use fairness instead.');
    } else if (type === 'walltime') {
      const ms = clockTimeMs(value);
      if (ms === undefined) return `Its value is "${value}". Give it as HH:MM:SS.`;
      this.walltimeMs = ms || null;
    } else if (type === 'output_size') {
      const parts = /^(\d{1,18}(?:\.\d+)?)\s*(?:([KMGTP])i?)?B?$/i.exec(value);
      if (!parts) return `Its value is "${value}". Give bytes, or a size like 10GB.`;
      this.outputBytesMax =
        Math.round(Number(parts[1]) * 1024 ** ' KMGTP'.indexOf((parts[2] ?? ' ').toUpperCase())) || null;
    } else return this.readCount(limit, place);
    return undefined;
  }

  private readCount({ type, value, id, tag }: z.infer<typeof limitShape>, place: Place): string | undefined {
    const kind = COUNTS.get(type);
    if (!kind) return 'There is no limit of this type. Take one of those in docs/ROUTING.md.';
    if (!/^\d{1,9}$/.test(value)) return `Its value is "${value}". Give a whole number of jobs.`;
    const { of, each } = kind;
    const max = Number(value);
    const isOfUsers = of === 'registered' || of === 'anonymous';
    // As in Galaxy, 0 lifts the limit of users, and closes an environment.
    if (isOfUsers && max === 0) return undefined;
    const name = isOfUsers ? '' : (tag ?? id);
    if (name === null || name === undefined) return `It does not say which ${of} it is for. Add its id.`;
    if (of === 'environment') this.environments.set(name, place);
    const jobs = counted(max, 'job');
    const what = of === 'tool' ? `${jobs} of ${name}` : of === 'environment' ? `${jobs} in ${name}` : jobs;
    const who = of === 'group' ? `the group ${name}` : of === 'anonymous' ? 'a visitor' : 'each user';
    const say = each || of === 'group' ? `${who} may run ${what} at a time` : `${what} may run at a time`;
    const subject = `${of}:${of === 'tool' ? toolKey(name) : name}`;
    this.counts.set(subject, (this.counts.get(subject) ?? new Map()).set(each, { max, say }));
    return undefined;
  }
}
