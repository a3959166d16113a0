/** Reads from Linux whether the machine is on its battery, and whether somebody is using it. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { constants, getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '../../protocol/runtime/clock.js';
import { type MachineSize, readMachineSize } from '../../protocol/runtime/machine-size.js';
import { createCommandExecutor, type ExecCommand } from '../jobs/runners/local.js';
import { getJobSearchPath } from '../toolbox/requirements/job-path.js';
import type { MachineReadings, VolunteerConditions } from './conditions.js';
import type { VolunteerCapacity } from './options.js';

export interface VolunteerMachine {
  readonly size: VolunteerCapacity;
  /** Takes the readings that the conditions need. */
  read(conditions: VolunteerConditions): Promise<MachineReadings>;
}

/** Other programs use the machine if they keep this many cores busy over `LOAD_WINDOW_MS`. */
const BUSY_CORES = 0.5;
const LOAD_WINDOW_MS = 60_000;
/** The unit of /proc/stat. */
const TICK_MS = 10;
const COMMAND_MS = 2000;

function toCapacity({ cores, memoryBytes }: MachineSize): VolunteerCapacity {
  return { cores, memoryMb: Math.floor(memoryBytes / 2 ** 20) };
}

export class LinuxMachine implements VolunteerMachine {
  readonly size = toCapacity(readMachineSize());
  private loads: { at: number; busyMs: number }[] = [];
  private usedAt = Number.NEGATIVE_INFINITY;

  /** Tests pass their own `root` and `exec`. */
  constructor(
    private readonly deps: { clock: Pick<Clock, 'now' | 'monotonic'>; exec?: ExecCommand },
    private readonly root = '/',
  ) {}

  async read({ onlyOnMains, onlyWhenIdle }: VolunteerConditions): Promise<MachineReadings> {
    return {
      ...(onlyOnMains && { isOnBattery: await this.isOnBattery() }),
      ...(onlyWhenIdle && { usedAt: await this.findLastUse() }),
    };
  }

  private async isOnBattery(): Promise<boolean> {
    let isDischarging = false;
    for (const supply of await this.list('sys/class/power_supply')) {
      const [type, scope, status, online] = await Promise.all(
        ['type', 'scope', 'status', 'online'].map((name) => readText(join(supply, name))),
      );
      // The batteries of mice and keyboards have the scope `Device`.
      if (scope === 'Device') continue;
      if (type === 'Battery' || type === 'UPS') isDischarging ||= status === 'Discharging';
      else if (online === '1') return false;
    }
    return isDischarging;
  }

  private async findLastUse(): Promise<number> {
    const now = this.deps.clock.now();
    const isBusy = (await this.isLoaded()) || (await this.isDesktopInUse());
    // Typing in a terminal sets the access time of its device.
    const terminals = [...(await this.list('dev/pts')), ...(await this.list('dev'))];
    for (const terminal of terminals.filter((path) => /\/(pts\/|tty)\d+$/.test(path)))
      this.usedAt = Math.max(this.usedAt, (await stat(terminal).catch(() => undefined))?.atimeMs ?? 0);
    this.usedAt = isBusy ? now : Math.min(now, this.usedAt);
    return this.usedAt;
  }

  /** Counts only programs of normal priority, which excludes the volunteer and its jobs (`lowerOwnPriority`). */
  private async isLoaded(): Promise<boolean> {
    const at = this.deps.clock.monotonic();
    const busyMs = Number(/^cpu +(\d+)/.exec(await readText(join(this.root, 'proc/stat')))?.[1] ?? 0) * TICK_MS;
    this.loads = [...this.loads.filter((load) => at - load.at <= LOAD_WINDOW_MS), { at, busyMs }];
    return busyMs - (this.loads[0]?.busyMs ?? busyMs) > BUSY_CORES * LOAD_WINDOW_MS;
  }

  /** Asks systemd-logind, to which desktops report their idleness. */
  private async isDesktopInUse(): Promise<boolean> {
    const { exec = createCommandExecutor({ PATH: getJobSearchPath() }, { timeout: COMMAND_MS }) } = this.deps;
    const seat = await exec(['loginctl', 'show-seat', 'seat0', '--property=ActiveSession', '--value']);
    const id = seat.stdout.trim();
    if (seat.exitCode !== 0 || id === '') return false;
    const { stdout } = await exec(['loginctl', 'show-session', id]);
    return [/^Class=user$/m, /^Type=(x11|wayland)$/m, /^IdleHint=no$/m].every((line) => line.test(stdout));
  }

  private async list(folder: string): Promise<string[]> {
    const path = join(this.root, folder);
    return (await readdir(path).catch(() => [])).map((name) => join(path, name));
  }
}

/** Lowers the priority of this process and of all that it starts later. Linux has a priority for each thread. */
export async function lowerOwnPriority(): Promise<void> {
  for (const thread of (await readdir('/proc/self/task')).map(Number)) {
    try {
      setPriority(thread, Math.max(getPriority(thread), constants.priority.PRIORITY_BELOW_NORMAL));
    } catch {
      // The thread has ended.
    }
  }
}

async function readText(file: string): Promise<string> {
  return (await readFile(file, 'utf8').catch(() => '')).trim();
}
