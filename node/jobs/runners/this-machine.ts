/**
 * Runs on the node's own machine. Each supervisor leads a session of its own and needs nothing of the node while it has a run. Its
 * id is its process id, with the time of its start, because process ids are used again.
 *
 * A shell waits before the run comes (shells.ts): its id is on the disk before anything runs, and a job does not wait for a
 * process to be made.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { keepsImages } from '../../toolbox/requirements/requirement-engine.js';
import { lastProcessId, sweep } from '../handler/process-sweep.js';
import { readMarks, readState, stateFile } from '../handler/run-state.js';
import type { RunSpec } from '../run-spec.js';
import { NO_FENCE, raiseFence, removeFence } from './bounds.js';
import { signalGroup } from './local.js';
import { hasOption } from './program-option.js';
import type { Runner, RunState } from './runner.js';
import { bashOfThisMachine, type Shell, Shells } from './shells.js';
import { standingRunScript } from './standing-supervisor.js';
import type { Start } from './start.js';
import { ENV_PROGRAM, RESET_OPTION, supervisorScript } from './supervisor.js';

const LOOK_MS = 250;
/** A supervisor's last mark may be seen before its word that it is free. */
const WORD_MS = 5000;
/** Process ids do not come round in so short a time, so all that its tool started has ids that were given during the run. */
const SHORT_RUN_MS = 1000;
/** Processes that were killed leave their group within moments. */
const FENCE_TRIES = 100;
const FENCE_PAUSE_MS = 20;

interface OwnRun {
  shell: Shell;
  /** Monotonic. */
  startedAt: number;
  lastIdBefore: number | undefined;
}

export class ThisMachine implements Runner {
  private readonly shells: Shells;
  private readonly resetsSignals = hasOption(ENV_PROGRAM, RESET_OPTION.slice(2));
  private readonly ids = new WeakMap<Shell, string>();
  /** Runs that this process started, by id: their end is an event. */
  private readonly own = new Map<string, OwnRun>();
  private isClosed = false;

  /** `bash`: null for a machine without. */
  constructor(
    private readonly deps: { clock: Clock },
    { path, bash = bashOfThisMachine() }: { path: string; bash?: string | null | undefined },
  ) {
    this.shells = new Shells(deps, { path, bash: bash ?? undefined });
  }

  async start(spec: RunSpec, start: Start): Promise<string> {
    const shell = await this.shells.take();
    try {
      if (shell.pid === undefined || this.isClosed) throw new Error('no process could be started on this node');
      const id = this.ids.get(shell) ?? `${shell.pid}:${startOfProcess(shell.pid) ?? ''}:${machineBoot()}`;
      this.ids.set(shell, id);
      const fence = isHeldByEngine(spec) ? NO_FENCE : raiseFence(spec);
      const script = stateFile(spec.folder, 'run.sh');
      const text = shell.isStanding
        ? standingRunScript(spec, start, fence)
        : supervisorScript(spec, { start, fence, isRemote: false, resetsSignals: this.resetsSignals });
      writeFileSync(script, text, { mode: 0o600 });
      writeFileSync(stateFile(spec.folder, 'id'), id, { mode: 0o600 });
      const lastIdBefore = needsSweep(spec) ? lastProcessId() : undefined;
      this.own.set(id, { shell, startedAt: this.deps.clock.monotonic(), lastIdBefore });
      shell.tell(shell.isStanding ? spec.folder : script);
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
    const shell = this.own.get(id)?.shell;
    await (shell ? waitAtMost(this.deps.clock, LOOK_MS, shell.changed) : sleep(this.deps.clock, LOOK_MS));
  }

  cancel({ folder }: RunSpec, id: string): void {
    if (!this.isThere(id)) return;
    const { group, exitCode, stopped } = readMarks(folder);
    // Without a mark the supervisor would not follow it up.
    if (exitCode === undefined) signalGroup(group, stopped === undefined ? 'SIGKILL' : 'SIGTERM');
  }

  async release(spec: RunSpec, id: string): Promise<void> {
    const own = this.own.get(id);
    if (own?.shell.isStanding && this.isThere(id)) await waitAtMost(this.deps.clock, WORD_MS, own.shell.changed);
    this.own.delete(id);
    // The group of a supervisor that ended long ago may be somebody else's.
    if (own !== undefined && !own.shell.isFree) signalGroup(pidOf(id), 'SIGKILL');
    // The tool's own process is older than its run: only a supervisor that is free has seen it end.
    const isShort = own?.shell.isFree && this.deps.clock.monotonic() - own.startedAt < SHORT_RUN_MS;
    if (needsSweep(spec)) sweep(spec.folder, [], isShort ? own.lastIdBefore : undefined);
    if (own?.shell.isFree) this.shells.giveBack(own.shell);
    for (let tries = 0; !removeFence(spec) && tries < FENCE_TRIES; tries++)
      await sleep(this.deps.clock, FENCE_PAUSE_MS);
  }

  close(): void {
    this.isClosed = true;
    this.shells.close();
    for (const { shell } of this.own.values()) shell.dismiss();
  }

  private isThere(id: string): boolean {
    const own = this.own.get(id);
    if (own !== undefined) return own.shell.isAlive && !own.shell.isFree;
    const [, since, boot] = id.split(':');
    const pid = pidOf(id);
    if (pid === undefined || boot !== machineBoot()) return false;
    return since === '' ? canSignal(pid) : startOfProcess(pid) === since;
  }
}

/** What left its process group may still hold an output open, and would write into a blob later. A control group has it. */
function needsSweep(spec: RunSpec): boolean {
  return isHeldByEngine(spec) || !spec.bounds?.by.startsWith('cgroup');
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
