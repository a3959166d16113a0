/** Parses the `limits` and `fairness` sections of job_conf, which set a job's priority, share and limits. */
import { z } from 'zod';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { shortToolId } from '../../toolbox/tool-address.js';
import type { JobConcurrencyLimit, JobQueuePriorityAndLimits } from '../destination.js';
import { parseWalltimeMs } from './native-specification.js';
import type { JobRoutingConfigProblem, JobRoutingFileLocation, JobRoutingProblemCollector } from './problems.js';
import {
  formatJobRoutingSchemaError,
  getYamlSectionEntries,
  type JobRoutingYamlSource,
  yamlScalarSchema,
} from './source.js';
import type { JobRoutingInput } from './types.js';

/** Concurrency limit types. `of` is the kind of subject that the limit applies to, and `each` means per user. */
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

const limitShape = z.object({
  type: z.string(),
  value: yamlScalarSchema,
  id: yamlScalarSchema.nullish(),
  tag: yamlScalarSchema.nullish(),
});
const numeric = yamlScalarSchema.transform(Number);
const weight = numeric.pipe(z.number().min(0.001).max(1_000_000)).optional();
const priority = numeric.pipe(z.number().int()).optional();
const fairnessShape = z.strictObject({
  users: z.record(z.string(), z.strictObject({ weight, priority })).nullish(),
  groups: z.record(z.string(), z.strictObject({ weight })).nullish(),
  tools: z.record(z.string(), z.strictObject({ priority })).nullish(),
});

/**
 * Normalises a tool reference in job_conf (a wrapper id, or a Tool Shed id with optional version) to a lower-case key.
 */
export function toJobConfToolKey(id: string): string {
  return (/^[^/]+\/repos\/[^/]+\/[^/]+\/(.+)$/.exec(id)?.[1] ?? id).toLowerCase();
}

/** Returns the job_conf keys that can match a tool, most specific first. */
export function listJobConfToolKeys({ id, version }: JobRoutingInput['tool']): string[] {
  const short = shortToolId(id).toLowerCase();
  return [short === id.toLowerCase() ? `${short}/${version.toLowerCase()}` : toJobConfToolKey(id), short];
}

export class JobLimitAndFairnessRules {
  /** Set if a limit or weight is invalid. All jobs then wait, because it could apply to any of them. */
  broken: JobRoutingConfigProblem | undefined;
  walltimeMs: number | null = null;
  outputBytesMax: number | null = null;
  /** The job environments and environment tags that job_conf's limits name, each with its location in the file. */
  readonly environments = new Map<string, JobRoutingFileLocation>();
  /**
   * Job concurrency limits, keyed by what they apply to (such as an environment), then by whether they are per user.
   */
  private readonly counts = new Map<string, Map<boolean, Omit<JobConcurrencyLimit, 'key'>>>();
  private readonly users = new Map<string, { weight?: number | undefined; priority?: number | undefined }>();
  private readonly groups = new Map<string, { order: number; weight: number }>();
  private readonly priorities = new Map<string, number | undefined>();

  constructor(source: JobRoutingYamlSource, problems: JobRoutingProblemCollector) {
    for (const { key, value } of getYamlSectionEntries(source, 'limits')) {
      const parsed = limitShape.safeParse(value);
      const location = source.place(`limit ${parsed.data?.type ?? key}`, 'limits', key);
      const problem = parsed.success
        ? this.readLimit(parsed.data, location, problems)
        : formatJobRoutingSchemaError(parsed.error);
      if (problem) this.broken = problems.add('error', location, problem);
    }
    const parsed = fairnessShape.safeParse(source.data.fairness ?? {});
    if (!parsed.success) {
      const location = source.place('fairness', 'fairness', ...(parsed.error.issues[0]?.path.map(String) ?? []));
      this.broken = problems.add('error', location, formatJobRoutingSchemaError(parsed.error));
      return;
    }
    const { users, groups, tools } = parsed.data;
    for (const [name, user] of Object.entries(users ?? {})) this.users.set(name.toLowerCase(), user);
    for (const [name, group] of Object.entries(groups ?? {})) {
      this.groups.set(name, { order: this.groups.size, weight: group.weight ?? 1 });
    }
    for (const [id, tool] of Object.entries(tools ?? {})) this.priorities.set(toJobConfToolKey(id), tool.priority);
  }

  /** Returns a job's priority, weight and limits. `environment` lists the id and tags of the job's environment. */
  claimOf({ tool, user }: JobRoutingInput, environment: readonly string[]): JobQueuePriorityAndLimits {
    const tools = listJobConfToolKeys(tool);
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

  /** Parses one limit, and returns an error message if it is invalid. */
  private readLimit(
    limit: z.infer<typeof limitShape>,
    location: JobRoutingFileLocation,
    problems: JobRoutingProblemCollector,
  ): string | undefined {
    const { type, value } = limit;
    if (type === 'total_walltime') {
      problems.add(
        'note',
        location,
        'This limit is ignored, because the run time of past jobs is not tracked. Use fairness instead.',
      );
    } else if (type === 'walltime') {
      const ms = parseWalltimeMs(value);
      if (ms === undefined) return `Invalid value "${value}". Use the format HH:MM:SS.`;
      this.walltimeMs = ms || null;
    } else if (type === 'output_size') {
      const parts = /^(\d{1,18}(?:\.\d+)?)\s*(?:([KMGTP])i?)?B?$/i.exec(value);
      if (!parts) return `Invalid value "${value}". Use a number of bytes, or a size such as 10GB.`;
      this.outputBytesMax =
        Math.round(Number(parts[1]) * 1024 ** ' KMGTP'.indexOf((parts[2] ?? ' ').toUpperCase())) || null;
    } else return this.readCount(limit, location);
    return undefined;
  }

  private readCount(
    { type, value, id, tag }: z.infer<typeof limitShape>,
    location: JobRoutingFileLocation,
  ): string | undefined {
    const kind = COUNTS.get(type);
    if (!kind) return 'Unknown limit type. Use one of the types listed in docs/tools/routing.md.';
    const { of, each } = kind;
    // In Galaxy, a negative limit is always reached. Sites use that to keep anonymous users from running jobs.
    const isBlocking = of === 'anonymous' && /^-[1-9]\d{0,8}$/.test(value);
    if (!isBlocking && !/^\d{1,9}$/.test(value)) return `Invalid value "${value}". Use a whole number of jobs.`;
    const max = isBlocking ? 0 : Number(value);
    const isOfUsers = of === 'registered' || of === 'anonymous';
    // As in Galaxy, 0 disables a limit on users, but blocks all jobs in an environment.
    if (isOfUsers && max === 0 && !isBlocking) return undefined;
    const name = isOfUsers ? '' : (tag ?? id);
    if (name === null || name === undefined) return `The limit does not specify which ${of} it applies to. Add an id.`;
    if (of === 'environment') this.environments.set(name, location);
    const jobs = pluralise(max, 'job');
    const what = of === 'tool' ? `${jobs} of ${name}` : of === 'environment' ? `${jobs} in ${name}` : jobs;
    const who = of === 'group' ? `the group ${name}` : of === 'anonymous' ? 'an anonymous user' : 'each user';
    const say = each || of === 'group' ? `${who} may run ${what} at a time` : `${what} may run at a time`;
    const subject = `${of}:${of === 'tool' ? toJobConfToolKey(name) : name}`;
    this.counts.set(subject, (this.counts.get(subject) ?? new Map()).set(each, { max, say }));
    return undefined;
  }
}
