/** Asks the administrator's rules (routing/) about jobs of this node, and turns their answer into what a run is given. */

import { type AccountView, contentOf, type JobRecord } from '../../../protocol/account/records.js';
import { allowedSources } from '../../data/file-sources/file-sources.js';
import type { Destination } from '../destination.js';
import { type JobFacts, type Resubmission, type Route, Routing } from '../routing/routing.js';
import type { RunLimits, RunResult, RunSpec } from '../run-spec.js';
import type { TrackedJob } from '../tracked.js';
import { inputDatasets } from './readiness.js';

export interface RouterDeps {
  /** Absent: there are no rules. */
  routing?: Routing;
  /** The names of an account's roles and groups at this node. */
  belongsTo?: (account: string) => { roles: string[]; groups: string[]; isAdmin?: boolean };
  executor: { slots(): number };
}

export interface RouterOptions {
  /** What a job is told where no rule says otherwise. */
  cores: number;
  memoryMb: number;
  limits: RunLimits;
}

/** `local` and `upload` share this machine's slots. */
export type Lane = 'local' | 'upload' | 'batch';

export type Provision = Pick<RunSpec, 'cores' | 'memoryMb' | 'limits' | 'slots' | 'batch'>;

export class Router {
  private readonly withoutRules: Routing;

  constructor(
    private readonly deps: RouterDeps,
    private readonly options: RouterOptions,
  ) {
    const { cores, limits } = options;
    const defaults = { cores, memoryMb: limits.memoryMbMax ?? null, walltimeMs: limits.walltimeMs };
    this.withoutRules = Routing.none(defaults);
  }

  private get routing(): Routing {
    return this.deps.routing ?? this.withoutRules;
  }

  route(view: AccountView, job: JobRecord, note?: TrackedJob['note']): Route {
    if (!this.routing.isEmpty) return this.routing.route(this.factsOf(view, job, note));
    return {
      is: 'placed',
      destination: this.routing.withoutRules,
      steps: ['There are no rules: it runs on this machine.'],
    };
  }

  /** Says what a job waits for in the queue, and how much of it. It must not be in there meanwhile. */
  place(item: TrackedJob, destination: Destination | undefined): void {
    const lane: Lane = destination === undefined ? 'upload' : destination.runner === 'local' ? 'local' : 'batch';
    const cores = Math.ceil(destination?.cores ?? 1);
    // One that is wider than the machine has it for itself.
    const slots = this.routing.isEmpty && this.options.limits.coresMax === undefined ? 1 : cores;
    const cost = lane === 'batch' ? cores : Math.max(1, Math.min(slots, this.deps.executor.slots()));
    Object.assign(item, { destination, lane, cost, claim: destination?.claim });
  }

  provision(item: TrackedJob): Provision {
    const { destination, cost = 1 } = item;
    const { cores, memoryMb } = this.options;
    const limits = this.limitsOf(item);
    if (destination === undefined) return { cores, memoryMb, limits };
    if (this.routing.isEmpty) return { cores, memoryMb, limits, slots: cost };
    const { runner, gpus, submitArguments, walltimeMs, outputBytesMax } = destination;
    const given = Math.ceil(destination.cores);
    const memoryMbMax = destination.memoryMb === null ? undefined : Math.ceil(destination.memoryMb);
    return {
      cores: given,
      memoryMb: memoryMbMax ?? memoryMb * Math.min(given, this.deps.executor.slots()),
      limits: {
        ...{ ...limits, walltimeMs, coresMax: destination.cores },
        ...(memoryMbMax === undefined ? {} : { memoryMbMax }),
        ...(outputBytesMax === null ? {} : { outputBytesMax }),
      },
      ...(runner === 'local'
        ? { slots: cost }
        : { slots: 0, batch: { system: runner, gpus, arguments: submitArguments } }),
    };
  }

  /** Whether the rules have a failed run tried again. */
  resubmission(view: AccountView, item: TrackedJob, result: RunResult): Resubmission | undefined {
    const job = view.get('job', item.job);
    const { failure, startedAt, endedAt } = result;
    if (job === undefined || failure === undefined || this.routing.isEmpty) return undefined;
    const [secondsRunning, secondsSinceQueued] = [(endedAt - startedAt) / 1000, (endedAt - job.createdAt) / 1000];
    return this.routing.resubmit(this.factsOf(view, job, item.note), { failure, secondsRunning, secondsSinceQueued });
  }

  /** An upload gets its owner's file sources when it starts, because a deferred dataset is fetched long after its request. */
  private limitsOf({ account, note }: TrackedJob): RunLimits {
    const { limits } = this.options;
    if (note.fetch === undefined) return limits;
    const user = this.deps.belongsTo?.(account) ?? { groups: [] };
    return { ...limits, fileSources: allowedSources(limits.fileSources ?? [], user) };
  }

  private factsOf(view: AccountView, job: JobRecord, note: TrackedJob['note'] | undefined): JobFacts {
    const { account } = view;
    const { email = '', username = '' } = view.get('account', account) ?? {};
    const { roles = [], groups = [] } = this.deps.belongsTo?.(account) ?? {};
    const sizes = inputDatasets(view, job).map(({ dataset }) => (dataset && contentOf(view, dataset)?.size) ?? 0);
    return {
      job: job.id,
      tool: { id: job.tool, version: job.toolVersion },
      user: { id: account, email, name: username, roles, groups },
      inputBytes: sizes.reduce((sum, size) => sum + size, 0),
      params: job.params,
      resubmitted: note?.resubmitted,
    };
  }
}
