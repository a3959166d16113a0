/**
 * A pool of shells that are ready to supervise a run. Forking Node.js takes milliseconds, so a spare shell is always
 * ready, and reusable supervisors return to the pool after a run.
 */
import { existsSync } from 'node:fs';
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { type PrestartedJobSupervisorShell, prestartJobSupervisorShell } from './local.js';
import { REUSABLE_JOB_SUPERVISOR_SCRIPT } from './reusable-supervisor.js';

/** Delay before spawning a spare shell, so that the blocking spawn does not hold up reporting the job's start. */
const SPARE_AFTER_MS = 1;
/** Number of idle shells retained indefinitely. Extra shells exit after `IDLE_MS`. */
const IDLE_KEPT = 2;
const IDLE_MS = 10_000;
const READY_MS = 10_000;

/**
 * Returns the path of bash for the reusable supervisor. Linux only, because the script reopens pipes through /dev/fd.
 */
export function findSupervisorBash(): string | undefined {
  return process.platform === 'linux' ? ['/bin/bash', '/usr/bin/bash'].find((file) => existsSync(file)) : undefined;
}

export interface JobSupervisorShell extends PrestartedJobSupervisorShell {
  /** Whether the shell is a reusable supervisor. Otherwise it supervises one run with the script from supervisor.ts. */
  readonly isStanding: boolean;
}

export class JobSupervisorShellPool {
  private readonly idle: JobSupervisorShell[] = [];
  private cancelSpare: Cancel = () => {};
  private cancelTrim: Cancel | undefined;
  private isClosed = false;

  constructor(
    private readonly deps: { clock: Clock },
    private readonly options: { path: string; bash: string | undefined },
  ) {
    this.scheduleSpare();
  }

  /** Returns a shell that is ready for a run. The shell is dead if no process could be started. */
  async take(): Promise<JobSupervisorShell> {
    let shell = this.idle.pop();
    while (shell !== undefined && !shell.isAlive) shell = this.idle.pop();
    shell ??= this.spawn(this.options.bash);
    if (this.idle.length === 0) this.scheduleSpare();
    if (!shell.isStanding) return shell;
    if (!shell.isFree) await waitAtMost(this.deps.clock, READY_MS, shell.changed);
    if (shell.isFree) return shell;
    shell.dismiss();
    return this.spawn(undefined);
  }

  /** Returns a shell to the pool after it has finished a run and reported that it is free. */
  giveBack(shell: JobSupervisorShell): void {
    if (this.isClosed) {
      shell.dismiss();
      return;
    }
    this.idle.push(shell);
    if (this.idle.length <= IDLE_KEPT) return;
    this.cancelTrim ??= this.deps.clock.after(IDLE_MS, () => {
      this.cancelTrim = undefined;
      for (const one of this.idle.splice(IDLE_KEPT)) one.dismiss();
    });
  }

  close(): void {
    this.isClosed = true;
    this.cancelSpare();
    this.cancelTrim?.();
    for (const shell of this.idle.splice(0)) shell.dismiss();
  }

  private scheduleSpare(): void {
    this.cancelSpare();
    this.cancelSpare = this.deps.clock.after(SPARE_AFTER_MS, () => {
      if (this.idle.length === 0) this.idle.push(this.spawn(this.options.bash));
    });
  }

  private spawn(bash: string | undefined): JobSupervisorShell {
    const environment = { PATH: `${this.options.path}:/usr/bin:/bin` };
    // Pass the script in a variable to keep it out of `ps`. Without --norc, bash treats a socket on stdin as a remote
    // login.
    const shell =
      bash === undefined
        ? prestartJobSupervisorShell(
            ['/bin/sh', '-c', 'exec >/dev/null; IFS= read -r script && . "$script"', 'galaxy-run'],
            environment,
          )
        : prestartJobSupervisorShell([bash, '--norc', '-c', 'export -n SCRIPT; eval "$SCRIPT"', 'galaxy-run'], {
            ...environment,
            SCRIPT: REUSABLE_JOB_SUPERVISOR_SCRIPT,
          });
    return Object.assign(shell, { isStanding: bash !== undefined });
  }
}
