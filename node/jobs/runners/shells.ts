/**
 * The shells that wait to supervise a run. Node forks its whole process to make one, which takes milliseconds, so one is always
 * ready, and a standing supervisor comes back here after its run.
 */
import { existsSync } from 'node:fs';
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { type WaitingShell, waitingShell } from './local.js';
import { STANDING_SUPERVISOR } from './standing-supervisor.js';

/** Making a shell blocks for milliseconds, so the start is reported first. Were it much later, the next job would find none. */
const SPARE_AFTER_MS = 1;
/** So many wait for good. Those that a burst has left beyond them end after a while. */
const IDLE_KEPT = 2;
const IDLE_MS = 10_000;
const READY_MS = 10_000;

/** Undefined where a standing supervisor cannot work: it opens pipes by their names in /dev/fd, as only Linux allows. */
export function bashOfThisMachine(): string | undefined {
  return process.platform === 'linux' ? ['/bin/bash', '/usr/bin/bash'].find((file) => existsSync(file)) : undefined;
}

export interface Shell extends WaitingShell {
  /** Otherwise it supervises one run, by the script of supervisor.ts. */
  readonly isStanding: boolean;
}

export class Shells {
  private readonly idle: Shell[] = [];
  private cancelSpare: Cancel = () => {};
  private cancelTrim: Cancel | undefined;
  private isClosed = false;

  constructor(
    private readonly deps: { clock: Clock },
    private readonly options: { path: string; bash: string | undefined },
  ) {
    this.makeSpare();
  }

  /** One that is ready, unless no process can be started. */
  async take(): Promise<Shell> {
    let shell = this.idle.pop();
    while (shell !== undefined && !shell.isAlive) shell = this.idle.pop();
    shell ??= this.make(this.options.bash);
    if (this.idle.length === 0) this.makeSpare();
    if (!shell.isStanding) return shell;
    if (!shell.isFree) await waitAtMost(this.deps.clock, READY_MS, shell.changed);
    if (shell.isFree) return shell;
    shell.dismiss();
    return this.make(undefined);
  }

  /** Its run is over, and it has said that it takes another. */
  giveBack(shell: Shell): void {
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

  private makeSpare(): void {
    this.cancelSpare();
    this.cancelSpare = this.deps.clock.after(SPARE_AFTER_MS, () => {
      if (this.idle.length === 0) this.idle.push(this.make(this.options.bash));
    });
  }

  private make(bash: string | undefined): Shell {
    const environment = { PATH: `${this.options.path}:/usr/bin:/bin` };
    // The script comes as a variable to keep it out of the list of processes. Without --norc, bash takes a socket for a login.
    const shell =
      bash === undefined
        ? waitingShell(
            ['/bin/sh', '-c', 'exec >/dev/null; IFS= read -r script && . "$script"', 'galaxy-run'],
            environment,
          )
        : waitingShell([bash, '--norc', '-c', 'export -n SCRIPT; eval "$SCRIPT"', 'galaxy-run'], {
            ...environment,
            SCRIPT: STANDING_SUPERVISOR,
          });
    return Object.assign(shell, { isStanding: bash !== undefined });
  }
}
