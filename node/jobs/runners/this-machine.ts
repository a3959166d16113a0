/**
 * Runs on the node's own machine. Each supervisor leads a session of its own and shares no pipe with anything of the node. Its
 * id is its process id, with the time of its start, because process ids are used again.
 *
 * One shell always waits to become the next supervisor: its id is on the disk before anything runs, and a job does not wait for
 * a process to be made.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Cancel, type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { keepsImages } from '../../toolbox/requirements/requirement-engine.js';
import { sweep } from '../process-sweep.js';
import type { RunSpec } from '../run-spec.js';
import { readMarks, readState, stateFile } from '../run-state.js';
import { NO_FENCE, raiseFence, removeFence } from './bounds.js';
import { signalGroup, type WaitingShell, waitingShell } from './local.js';
import { hasOption } from './program-option.js';
import type { Runner, RunState } from './runner.js';
import type { Start } from './start.js';
import { ENV_PROGRAM, RESET_OPTION, supervisorScript } from './supervisor.js';

const LOOK_MS = 250;
/** Making a shell blocks for milliseconds, so the start is reported first. Were it much later, the next job would find none. */
const SPARE_AFTER_MS = 1;
/** Processes that were killed leave their group within moments. */
const FENCE_TRIES = 100;
const FENCE_PAUSE_MS = 20;

export class ThisMachine implements Runner {
  private spare: WaitingShell | undefined;
  private readonly resetsSignals = hasOption(ENV_PROGRAM, RESET_OPTION.slice(2));
  private cancelSpare: Cancel = () => {};
  /** Supervisors that this process started, by id: their end is an event. */
  private readonly own = new Map<string, WaitingShell>();

  constructor(
    private readonly deps: { clock: Clock },
    private readonly options: { path: string },
  ) {
    this.makeSpare();
  }

  async start(spec: RunSpec, start: Start): Promise<string> {
    const shell = this.spare?.isAlive ? this.spare : waitingShell(this.options.path);
    this.makeSpare();
    try {
      if (shell.pid === undefined) throw new Error('no process could be started on this node');
      const id = `${shell.pid}:${startOfProcess(shell.pid) ?? ''}:${machineBoot()}`;
      const fence = isHeldByEngine(spec) ? NO_FENCE : raiseFence(spec);
      const script = stateFile(spec.folder, 'run.sh');
      writeFileSync(
        script,
        supervisorScript(spec, { start, fence, isRemote: false, resetsSignals: this.resetsSignals }),
        { mode: 0o600 },
      );
      writeFileSync(stateFile(spec.folder, 'id'), id, { mode: 0o600 });
      this.own.set(id, shell);
      shell.run(script);
      return id;
    } catch (error) {
      shell.dismiss();
      removeFence(spec);
      throw error;
    }
  }

  async find({ folder }: RunSpec): Promise<string | undefined> {
    return readState(folder, 'id') || undefined;
  }

  async state(_spec: RunSpec, id: string): Promise<RunState> {
    if (this.isThere(id)) return { is: 'running' };
    const isSameBoot = id.split(':')[2] === machineBoot();
    return { is: 'gone', why: isSameBoot ? 'its supervisor was killed' : 'the machine was started anew' };
  }

  async changed(_spec: RunSpec, id: string): Promise<void> {
    const shell = this.own.get(id);
    await (shell ? waitAtMost(this.deps.clock, LOOK_MS, shell.ended) : sleep(this.deps.clock, LOOK_MS));
  }

  cancel({ folder }: RunSpec, id: string): void {
    if (!this.isThere(id)) return;
    const { group, exitCode, stopped } = readMarks(folder);
    // Without a mark the supervisor would not follow it up.
    if (exitCode === undefined) signalGroup(group, stopped === undefined ? 'SIGKILL' : 'SIGTERM');
  }

  async release(spec: RunSpec, id: string): Promise<void> {
    // The group of a supervisor that ended long ago may be somebody else's.
    if (this.own.delete(id)) signalGroup(pidOf(id), 'SIGKILL');
    // What left its process group may still hold an output open, and would write into a blob later. A control group has it.
    if (isHeldByEngine(spec) || !spec.bounds?.by.startsWith('cgroup')) sweep(spec.folder);
    for (let tries = 0; !removeFence(spec) && tries < FENCE_TRIES; tries++)
      await sleep(this.deps.clock, FENCE_PAUSE_MS);
  }

  close(): void {
    this.cancelSpare();
    for (const shell of [this.spare, ...this.own.values()]) shell?.dismiss();
    this.spare = undefined;
  }

  private isThere(id: string): boolean {
    const own = this.own.get(id);
    if (own !== undefined) return own.isAlive;
    const [, since, boot] = id.split(':');
    const pid = pidOf(id);
    if (pid === undefined || boot !== machineBoot()) return false;
    return since === '' ? canSignal(pid) : startOfProcess(pid) === since;
  }

  private makeSpare(): void {
    this.spare = undefined;
    this.cancelSpare();
    this.cancelSpare = this.deps.clock.after(SPARE_AFTER_MS, () => {
      this.spare = waitingShell(this.options.path);
    });
  }
}

/** An engine with a store of images puts its containers into groups of its own. */
function isHeldByEngine({ work }: RunSpec): boolean {
  return work.kind === 'command' && work.place?.kind === 'container' && keepsImages(work.place.engine);
}

function pidOf(id: string): number | undefined {
  const pid = Number(id.split(':')[0]);
  return Number.isInteger(pid) && pid > 1 ? pid : undefined;
}

let boot: string | undefined;

/** Another text after each start of the machine; empty where the system has none. */
export function machineBoot(): string {
  try {
    boot ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    boot = '';
  }
  return boot;
}

/** In ticks since the machine started. Undefined also for one that has ended and was not asked for its exit code. */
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
