/**
 * This folder supports interactive tools, such as notebooks, which users open in the browser while the job runs.
 *
 * This file lists their entry points, connects to them and stops them. It stores nothing: a running tool's entry points
 * are in its saved run specification, which survives node restarts and wrapper changes.
 */

import { writeFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { listRecordGroup } from '../../../protocol/account/record-groups.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { groupOpenJobsBy } from '../../data/datasets/job-state.js';
import type { InteractiveToolEntryPointSpec, Toolbox } from '../../toolbox/tool.js';
import { isMissingPathError, readPersistedJobRunState } from '../run-folder/run-state.js';
import type { ContainerSpec, JobRunSpec } from '../run-spec.js';
import { entryPointStartPath, type InteractiveToolEntryPointRef } from './addresses.js';
import type { ContainerPortConnector } from './connector.js';
import { interactiveToolErrors } from './errors.js';
import { getInteractiveToolStopFilePath } from './interactive-run.js';

export const INTERACTIVE_TOOL_CONNECTIONS_MAX = 128;
const CONNECT_MS = 10_000;
/** Interval between checks for finished runs. */
const SWEEP_MS = 5000;

export interface InteractiveToolsDeps {
  jobs: {
    local(job: string): { state: string } | undefined;
    running(): { account: string; job: string }[];
    runFolder(job: string): string | undefined;
    cancel(account: string, job: string, reason?: string): Promise<void>;
  };
  toolbox: Pick<Toolbox, 'tool'>;
  connector(run: { spec: JobRunSpec; place: ContainerSpec }): ContainerPortConnector;
  clock: Clock;
}

export interface InteractiveEntryPoint extends InteractiveToolEntryPointRef {
  id: string;
  record: JobRecord;
  point: InteractiveToolEntryPointSpec;
  /** Whether the name and URL are still the wrapper's templates, because the run had not started. */
  isTemplate?: boolean;
}

/** An interactive tool running on this node. Their number is limited by the node's slots. */
interface RunningTool {
  folder: string;
  points: readonly InteractiveToolEntryPointSpec[];
  connector: ContainerPortConnector;
  /** Ports that have accepted a connection. */
  answered: Set<number>;
  sockets: Set<Socket>;
  connecting: number;
  isFinishing: boolean;
}

export class InteractiveTools implements LifecycleService {
  /** Pages poll for entry points. A job's tool is looked up again whenever the job changes, as when it starts. */
  private readonly candidates = groupOpenJobsBy((job) => (this.mayHaveEntryPoints(job) ? '' : undefined));
  private readonly running = new Map<string, RunningTool>();
  private stopSweep: Cancel | undefined;

  constructor(private readonly deps: InteractiveToolsDeps) {}

  async start(): Promise<void> {
    this.stopSweep ??= this.deps.clock.every(SWEEP_MS, () => {
      for (const job of this.running.keys()) this.runOf(job);
    });
  }

  /** Closes all connections. The tools keep running. */
  async stop(): Promise<void> {
    this.stopSweep?.();
    this.stopSweep = undefined;
    for (const [job, run] of this.running) this.disconnect(job, run);
  }

  /** Lists the entry points of the user's jobs that have not finished or been stopped. */
  open(view: AccountView): InteractiveEntryPoint[] {
    return listRecordGroup(view, this.candidates, '').flatMap((record) =>
      this.hasEnded(record) ? [] : this.of(record),
    );
  }

  of(record: JobRecord): InteractiveEntryPoint[] {
    // Avoid reading the run specification of a tool that is not interactive.
    if (!this.mayHaveEntryPoints(record)) return [];
    const { id: job, tool, toolVersion } = record;
    const declared = this.deps.toolbox.tool(tool, toolVersion);
    const run = this.runOf(job);
    return (run?.points ?? declared?.entryPoints ?? []).map((point, index) => {
      const id = deriveEntityId(job, `entry point ${index}`);
      return { id, job, index, record, point, isTemplate: run === undefined };
    });
  }

  /**
   * Returns the entry point at an address.
   * @throws `interactive/unknown`, also for another user's job
   */
  at(view: Pick<AccountView, 'get'>, { job, index }: InteractiveToolEntryPointRef): InteractiveEntryPoint {
    const record = view.get('job', job);
    const entry = record && !this.hasEnded(record) ? this.of(record)[index] : undefined;
    if (entry === undefined) throw interactiveToolErrors('unknown');
    return entry;
  }

  hasEnded(record: JobRecord): boolean {
    return record.outcome !== undefined || record.cancelled || this.running.get(record.id)?.isFinishing === true;
  }

  /**
   * Checks that the tool accepts connections, and returns the path of its start page.
   * @throws The errors of `connect`
   */
  async target(entry: InteractiveEntryPoint): Promise<string> {
    if (this.hasEnded(entry.record)) throw interactiveToolErrors('unknown');
    if (!this.runOf(entry.job)?.answered.has(entry.point.port)) (await this.connect(entry)).destroy();
    return entryPointStartPath(entry, entry.point.url);
  }

  /**
   * Opens a socket to the tool, which is closed when the run ends.
   * @throws `interactive/not-ready`, `interactive/busy`
   */
  async connect({ job, point: { port }, isTemplate }: InteractiveEntryPoint): Promise<Socket> {
    // Treat an entry with unrendered templates as not ready, even if the run has started since.
    const run = isTemplate ? undefined : this.runOf(job);
    if (run === undefined) throw interactiveToolErrors('not-ready', { reason: 'its job is not running on this node' });
    if (run.sockets.size + run.connecting >= INTERACTIVE_TOOL_CONNECTIONS_MAX)
      throw interactiveToolErrors('busy', { max: INTERACTIVE_TOOL_CONNECTIONS_MAX });
    run.connecting += 1;
    try {
      const socket = await runWithTimeout(this.deps.clock, CONNECT_MS, undefined, (limit) =>
        run.connector.connect(port, limit),
      );
      if (this.running.get(job) !== run) {
        socket.destroy();
        throw new Error('its job has finished');
      }
      run.answered.add(port);
      run.sockets.add(socket);
      return socket.once('close', () => run.sockets.delete(socket));
    } catch (cause) {
      throw interactiveToolErrors('not-ready', { reason: getErrorMessage(cause) }, { cause });
    } finally {
      run.connecting -= 1;
    }
  }

  /**
   * Stops a running tool and saves its outputs, or cancels a job that has not started.
   * @throws `interactive/elsewhere`
   */
  async finish(account: string, { job, record }: InteractiveEntryPoint): Promise<void> {
    const run = this.runOf(job);
    if (run === undefined) {
      // Do not cancel a tool that runs on another node, because that would delete the user's work.
      const isElsewhere = this.deps.jobs.local(job)?.state === 'waiting' && Object.keys(record.attempts).length > 0;
      if (isElsewhere) throw interactiveToolErrors('elsewhere');
      return this.deps.jobs.cancel(account, job, 'The interactive tool was stopped before it ran.');
    }
    await writeFile(getInteractiveToolStopFilePath(run.folder), '', { mode: 0o600 }).catch((error: unknown) => {
      // The run's folder is missing if the tool has already exited.
      if (!isMissingPathError(error)) throw error;
    });
    run.isFinishing = true;
  }

  /** Whether the account has an interactive tool running on this node. If so, the account should not be moved. */
  runsFor(account: string): boolean {
    return this.deps.jobs.running().some((one) => one.account === account && this.runOf(one.job) !== undefined);
  }

  private mayHaveEntryPoints({ id, tool, toolVersion }: JobRecord): boolean {
    const declared = this.deps.toolbox.tool(tool, toolVersion);
    return declared === undefined || declared.entryPoints !== undefined || this.running.has(id);
  }

  private runOf(job: string): RunningTool | undefined {
    const folder = this.deps.jobs.runFolder(job);
    const known = this.running.get(job);
    if (known !== undefined && known.folder === folder) return known;
    if (known !== undefined) this.disconnect(job, known);
    const spec =
      folder === undefined || this.stopSweep === undefined ? undefined : readPersistedJobRunState(folder)?.spec;
    if (spec?.work.kind !== 'command') return undefined;
    const { place, command } = spec.work;
    if (place?.kind !== 'container' || command.entryPoints === undefined) return undefined;
    const run: RunningTool = {
      folder: spec.folder,
      points: command.entryPoints,
      connector: this.deps.connector({ spec, place }),
      answered: new Set(),
      sockets: new Set(),
      connecting: 0,
      isFinishing: false,
    };
    this.running.set(job, run);
    return run;
  }

  private disconnect(job: string, run: RunningTool): void {
    this.running.delete(job);
    run.connector.close();
    for (const socket of run.sockets) socket.destroy();
  }
}
