/**
 * Runs jobs on the node's own machine. Each supervisor leads its own session and is independent of the node during a
 * run. Its id combines its process id and start time, because process ids are reused.
 *
 * Shells are started in advance (shells.ts), so the id is on disk before the tool starts and jobs do not wait for a
 * fork.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { killJobProcessesUnderFolder, readLastAssignedProcessId } from '../run-folder/process-sweep.js';
import { getJobRunStateFilePath, readJobRunMarkerFiles, readJobRunStateFile } from '../run-folder/run-state.js';
import { type JobRunSpec, usesEngineCgroups } from '../run-spec.js';
import { signalProcessGroup } from './local.js';
import { isOptionNameInProgramBinary } from './program-option.js';
import { applyResourceLimits, buildContainerOomCheck, removeRunCgroups } from './resource-limits.js';
import { buildReusableSupervisorInput } from './reusable-supervisor.js';
import type { JobProcessState, JobRunner } from './runner.js';
import { findSupervisorBash, type JobSupervisorShell, JobSupervisorShellPool } from './shells.js';
import type { JobLaunchCommand } from './start.js';
import { buildSupervisorScript, ENV_COMMAND_RESET_SIGNALS_FLAG, ENV_PROGRAM } from './supervisor.js';

const POLL_MS = 250;
/** How long to wait for a supervisor to report that it is free after its last marker file appears. */
const READY_WAIT_MS = 5000;
/**
 * A job run shorter than this cannot see process ids wrap around, so only ids issued since its start need to be
 * searched for leftover processes.
 */
const SHORT_RUN_MS = 1000;
/** Number of attempts to remove a run's cgroups while killed processes are still exiting. */
const CGROUP_REMOVE_ATTEMPTS = 100;
const CGROUP_RETRY_MS = 20;

interface OwnRun {
  shell: JobSupervisorShell;
  /** Monotonic time at which the run started. */
  startedAt: number;
  lastIdBefore: number | undefined;
}

export class LocalJobRunner implements JobRunner {
  private readonly shells: JobSupervisorShellPool;
  private readonly resetsSignals = isOptionNameInProgramBinary(ENV_PROGRAM, ENV_COMMAND_RESET_SIGNALS_FLAG.slice(2));
  private readonly ids = new WeakMap<JobSupervisorShell, string>();
  /** Runs started by this process, by id. Their completion is signalled by an event, without polling. */
  private readonly own = new Map<string, OwnRun>();
  private isClosed = false;

  /** Pass `bash: null` for a machine without bash. */
  constructor(
    private readonly deps: { clock: Clock },
    { path, bash = findSupervisorBash() }: { path: string; bash?: string | null | undefined },
  ) {
    this.shells = new JobSupervisorShellPool(deps, { path, bash: bash ?? undefined });
  }

  async start(spec: JobRunSpec, start: JobLaunchCommand): Promise<string> {
    const shell = await this.shells.take();
    try {
      if (shell.pid === undefined || this.isClosed) throw new Error('no process could be started on this node');
      const id = this.ids.get(shell) ?? `${shell.pid}:${startOfProcess(shell.pid) ?? ''}:${getMachineBootId()}`;
      this.ids.set(shell, id);
      const fence = usesEngineCgroups(spec.work)
        ? buildContainerOomCheck(spec.folder).hooks
        : applyResourceLimits(spec);
      const script = getJobRunStateFilePath(spec.folder, 'run.sh');
      const text = shell.isStanding
        ? buildReusableSupervisorInput(spec, start, fence)
        : buildSupervisorScript(spec, { start, fence, isRemote: false, resetsSignals: this.resetsSignals });
      writeFileSync(script, text, { mode: 0o600 });
      writeFileSync(getJobRunStateFilePath(spec.folder, 'id'), id, { mode: 0o600 });
      const lastIdBefore = needsSweep(spec) ? readLastAssignedProcessId() : undefined;
      this.own.set(id, { shell, startedAt: this.deps.clock.monotonic(), lastIdBefore });
      shell.tell(shell.isStanding ? spec.folder : script);
      return id;
    } catch (error) {
      shell.dismiss();
      removeRunCgroups(spec);
      throw error;
    }
  }

  async find({ folder }: JobRunSpec): Promise<string | undefined> {
    return readJobRunStateFile(folder, 'id') || undefined;
  }

  async state(_spec: JobRunSpec, id: string): Promise<JobProcessState> {
    if (this.isRunning(id)) return { is: 'running' };
    const isSameBoot = id.split(':')[2] === getMachineBootId();
    return { is: 'gone', why: isSameBoot ? "the job's supervisor process was killed" : 'the machine was rebooted' };
  }

  async changed(_spec: JobRunSpec, id: string): Promise<void> {
    const shell = this.own.get(id)?.shell;
    await (shell ? waitAtMost(this.deps.clock, POLL_MS, shell.changed) : sleep(this.deps.clock, POLL_MS));
  }

  cancel({ folder }: JobRunSpec, id: string): void {
    if (!this.isRunning(id)) return;
    const { group, exitCode, stopped } = readJobRunMarkerFiles(folder);
    // Without a stop marker the supervisor would not escalate to SIGKILL, so send that directly.
    if (exitCode === undefined) signalProcessGroup(group, stopped === undefined ? 'SIGKILL' : 'SIGTERM');
  }

  async release(spec: JobRunSpec, id: string): Promise<void> {
    const own = this.own.get(id);
    if (own?.shell.isStanding && this.isRunning(id))
      await waitAtMost(this.deps.clock, READY_WAIT_MS, own.shell.changed);
    this.own.delete(id);
    // Kill only supervisors that this process started. An older one's process group id may have been reused.
    if (own !== undefined && !own.shell.isFree) signalProcessGroup(pidOf(id), 'SIGKILL');
    // The search for leftover processes may skip process ids from before the run only if the supervisor saw the tool
    // exit, because the tool's own process is forked in advance and has such an id.
    const isShort = own?.shell.isFree && this.deps.clock.monotonic() - own.startedAt < SHORT_RUN_MS;
    if (needsSweep(spec)) killJobProcessesUnderFolder(spec.folder, [], isShort ? own.lastIdBefore : undefined);
    if (own?.shell.isFree) this.shells.giveBack(own.shell);
    for (let tries = 0; !removeRunCgroups(spec) && tries < CGROUP_REMOVE_ATTEMPTS; tries++)
      await sleep(this.deps.clock, CGROUP_RETRY_MS);
  }

  close(): void {
    this.isClosed = true;
    this.shells.close();
    for (const { shell } of this.own.values()) shell.dismiss();
  }

  private isRunning(id: string): boolean {
    const own = this.own.get(id);
    if (own !== undefined) return own.shell.isAlive && !own.shell.isFree;
    const [, since, boot] = id.split(':');
    const pid = pidOf(id);
    if (pid === undefined || boot !== getMachineBootId()) return false;
    return since === '' ? canSignal(pid) : startOfProcess(pid) === since;
  }
}

/**
 * Whether to search for processes that left the run's process group and could still write to outputs. Not needed with
 * cgroups.
 */
function needsSweep(spec: JobRunSpec): boolean {
  return usesEngineCgroups(spec.work) || !spec.bounds?.by.startsWith('cgroup');
}

function pidOf(id: string): number | undefined {
  const pid = Number(id.split(':')[0]);
  return Number.isInteger(pid) && pid > 1 ? pid : undefined;
}

let boot: string | undefined;

/** Returns an id that changes on every boot of the machine, or '' if the system has none. */
export function getMachineBootId(): string {
  try {
    boot ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    boot = '';
  }
  return boot;
}

/** Returns a process's start time in ticks since boot, or undefined if it has exited or is a zombie. */
function startOfProcess(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return fields[0] === 'Z' ? undefined : fields[19];
  } catch {
    return undefined;
  }
}

function canSignal(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
