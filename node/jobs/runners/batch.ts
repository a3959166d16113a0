/**
 * Runs in a batch system whose machines see the node's data folder at the same path. The supervisor's marks say when a run
 * has ended; one list of all jobs, every few seconds, catches those that ended without a word. While the system does not answer
 * nothing is concluded: its jobs usually run on.
 *
 * All that is particular to a system is a `BatchSystem`: slurm.ts is one.
 */
import { writeFileSync } from 'node:fs';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { readMarks, readState, stateFile } from '../handler/run-state.js';
import type { RunSpec } from '../run-spec.js';
import { BATCH_FENCE } from './bounds.js';
import { runName } from './run-name.js';
import type { Runner, RunState, Starting } from './runner.js';
import type { Start } from './start.js';
import { supervisorScript } from './supervisor.js';

export interface BatchJob {
  /** No other run has it. */
  name: string;
  script: string;
  /** The file for what the system itself says about the job. */
  messages: string;
  cores: number;
  memoryMb: number | undefined;
  gpus: number;
  walltimeMs: number | null;
  /** The administrator's, which have the last word. */
  arguments: readonly string[];
}

export interface Listed {
  id: string;
  name: string;
  state: RunState;
}

export type Gone = Extract<RunState, { is: 'gone' }>;

/** Each call has a deadline, and rejects when the system does not answer. */
export interface BatchSystem {
  readonly name: string;
  /** `refused`: it would say the same at another try. */
  submit(job: BatchJob): Promise<{ id: string } | { refused: string }>;
  /** All jobs of this user that it knows. */
  list(): Promise<Listed[]>;
  /** Why a job has ended. `listed`: what the list said last, if anything. `messages`: the text of that file. */
  explain(id: string, listed: Gone | undefined, messages: string): Promise<Gone>;
  cancel(id: string): Promise<void>;
}

export const BATCH_DEFAULTS = { lookMs: 500, listMs: 5000, retryMs: 1000, retryMaxMs: 30_000 };

interface Listing {
  /** When it was asked for, monotonic. */
  at: number;
  /** Undefined: the system did not answer, for this reason. */
  jobs: ReadonlyMap<string, Listed> | undefined;
  problem: string;
}

export class BatchRunner implements Runner {
  private listing: Listing | undefined;
  private isListing = false;
  /** When each run became known here, monotonic: an older list says nothing of it. */
  private readonly since = new Map<string, number>();
  private readonly closing = new AbortController();

  constructor(
    private readonly deps: { clock: Clock; system: BatchSystem },
    private readonly options = BATCH_DEFAULTS,
  ) {}

  async start(spec: RunSpec, start: Start, starting: Starting): Promise<string> {
    const { system } = this.deps;
    const { folder, cores, limits, batch } = spec;
    const script = stateFile(folder, 'run.sh');
    writeFileSync(script, supervisorScript(spec, { start, fence: BATCH_FENCE, isRemote: true }), { mode: 0o600 });
    const job: BatchJob = {
      ...{ name: nameOf(spec), script, messages: stateFile(folder, 'messages'), cores },
      ...{ memoryMb: limits.memoryMbMax, walltimeMs: limits.walltimeMs },
      ...{ gpus: batch?.gpus ?? 0, arguments: batch?.arguments ?? [] },
    };
    // A submission that got no answer may have been taken all the same.
    const answer = await this.untilAnswered(starting, async (failures) => {
      const id = failures === 0 ? undefined : await this.named(job.name);
      return id === undefined ? system.submit(job) : { id };
    });
    if ('refused' in answer) throw new Error(`${system.name} refused it: ${answer.refused}`);
    return this.keep(spec, answer.id);
  }

  async find(spec: RunSpec, starting: Starting): Promise<string | undefined> {
    const kept = readState(spec.folder, 'id');
    if (kept) return this.keep(spec, kept);
    const id = await this.untilAnswered(starting, () => this.named(nameOf(spec)));
    // It may have run, and have been forgotten there, while no node was here.
    return id === undefined && !readMarks(spec.folder).isDone ? undefined : this.keep(spec, id ?? 'unknown');
  }

  async state(spec: RunSpec, id: string): Promise<RunState> {
    const { system } = this.deps;
    this.listSoon();
    const { listing } = this;
    if (listing === undefined || listing.at <= (this.since.get(id) ?? 0)) {
      return { is: 'queued', why: `waits in ${system.name} as job ${id}` };
    }
    if (listing.jobs === undefined) return { is: 'queued', why: `${system.name} does not answer (${listing.problem})` };
    const state = listing.jobs.get(id)?.state;
    if (state?.is === 'queued') return { is: 'queued', why: `waits in ${system.name} as job ${id} (${state.why})` };
    if (state?.is === 'running') return state;
    return system.explain(id, state, readState(spec.folder, 'messages') ?? '');
  }

  changed(): Promise<void> {
    return sleep(this.deps.clock, this.options.lookMs, this.closing.signal).catch(() => {});
  }

  /** Should the system not hear it, the supervisor still sees its mark, or finds no folder. */
  cancel(_spec: RunSpec, id: string): void {
    this.deps.system.cancel(id).catch(() => {});
  }

  async release(spec: RunSpec, id: string): Promise<void> {
    this.since.delete(id);
    if (!readMarks(spec.folder).isDone) this.cancel(spec, id);
  }

  close(): void {
    this.closing.abort();
  }

  private keep({ folder }: RunSpec, id: string): string {
    this.since.set(id, this.deps.clock.monotonic());
    try {
      writeFileSync(stateFile(folder, 'id'), id, { mode: 0o600 });
    } catch {
      // The job is submitted, and is found by its name then.
    }
    return id;
  }

  private async named(name: string): Promise<string | undefined> {
    return (await this.deps.system.list()).find((job) => job.name === name)?.id;
  }

  private async untilAnswered<T>({ signal, tell }: Starting, ask: (failures: number) => Promise<T>): Promise<T> {
    const { clock, system } = this.deps;
    for (let failures = 0; ; failures++) {
      try {
        return await ask(failures);
      } catch (error) {
        tell(`${system.name} does not take jobs at the moment (${describeError(error)})`);
      }
      const { retryMs, retryMaxMs } = this.options;
      await sleep(clock, pauseAfter(failures, { firstMs: retryMs, mostMs: retryMaxMs }), signal);
    }
  }

  /** Nobody waits for it: marks are looked at meanwhile. */
  private listSoon(): void {
    const { clock, system } = this.deps;
    const at = clock.monotonic();
    if (this.isListing || (this.listing !== undefined && at - this.listing.at < this.options.listMs)) return;
    this.isListing = true;
    void system
      .list()
      .then(
        (jobs): Listing => ({ at, jobs: new Map(jobs.map((job) => [job.id, job])), problem: '' }),
        (error: unknown): Listing => ({ at, jobs: undefined, problem: describeError(error) }),
      )
      .then((listing) => {
        this.listing = listing;
        this.isListing = false;
      });
  }
}

/** Nodes of one institution may share a batch system and a user. */
function nameOf({ job, attempt, folder }: RunSpec): string {
  return runName(`${job}-${attempt}`, folder);
}
