/** Measures, restrains, pauses and resumes the processes of a volunteer's runs, with the rights of an ordinary user. */

import { rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import {
  getJobRunStateFilePath,
  PAUSED_RUN_FILE,
  readJobRunMarkerFiles,
  readPersistedJobRunState,
  writeJobRunMarkerFile,
} from '../jobs/run-folder/run-state.js';
import type { ExecCommand } from '../jobs/runners/local.js';
import { hasCgroupMemoryKill } from '../jobs/runners/resource-limits.js';
import {
  listRunProcesses,
  measureMemoryBytes,
  measureUnnamedFileBytes,
  parseAllowedCores,
  readProcessFile,
} from './process-usage.js';

/** Added to the nice value of jobs, which then get about a tenth of a core that another program wants. */
export const VOLUNTEER_JOB_NICENESS = 10;

/** The processes that a run had when they were listed. */
export interface RunProcesses {
  /** A result up to `reservedMb` may be too high. */
  measureMemoryMb(reservedMb: number): Promise<number>;
  measureUnnamedFileBytes(): Promise<number>;
  /** Whether the kernel has killed one of them. The others may run on, or wait for it for ever. */
  hasMemoryKill(): boolean;
  /** Restores the priority and cores of processes that have left those which they inherited. */
  restrain(): Promise<void>;
  /** Stops or continues the tool and its walltime. Returns whether it is paused; only a running tool can be. */
  setPaused(isPaused: boolean): boolean;
}

/** Lists the processes of runs, by their folders. */
export type RunProcessFinder = (folders: readonly string[]) => Map<string, RunProcesses>;

export function createRunProcessFinder(exec: ExecCommand, cores: readonly number[] | undefined): RunProcessFinder {
  const describe = (folder: string, pids: number[]): RunProcesses => ({
    measureMemoryMb: async (reservedMb) => (await measureMemoryBytes(folder, pids, reservedMb * 2 ** 20)) / 2 ** 20,
    measureUnnamedFileBytes: () => measureUnnamedFileBytes(folder, pids),
    setPaused: (isPaused) => setPaused(folder, pids, isPaused),
    hasMemoryKill() {
      const spec = readPersistedJobRunState(folder)?.spec;
      return spec !== undefined && hasCgroupMemoryKill(spec);
    },
    async restrain() {
      // Linux may share the processor between sessions first, and each sandbox is one. It allows ten changes a second.
      const favoured = pids.findLast((pid) => / nice 0$/m.test(readProcessFile(pid, 'autogroup')));
      if (favoured) await writeFile(`/proc/${favoured}/autogroup`, String(VOLUNTEER_JOB_NICENESS)).catch(() => {});
      if (cores === undefined) return;
      for (const pid of pids)
        if (parseAllowedCores(readProcessFile(pid, 'status')).some((core) => !cores.includes(core)))
          await exec(['taskset', '-a', '-c', '-p', cores.join(), String(pid)]);
    },
  });
  return (folders) =>
    new Map(Array.from(listRunProcesses(folders), ([folder, pids]) => [folder, describe(folder, pids)]));
}

function setPaused(folder: string, pids: readonly number[], isWanted: boolean): boolean {
  const { group, exitCode, stopped } = readJobRunMarkerFiles(folder);
  const isPaused = isWanted && group !== undefined && exitCode === undefined && stopped === undefined;
  // The group's leader only waits for the sandbox, and must still react to the supervisor's signals.
  const inside = pids.filter((pid) => pid !== group);
  // In this order, no running parent sees a stopped child.
  for (const pid of isPaused ? inside : inside.reverse()) {
    try {
      process.kill(pid, isPaused ? 'SIGSTOP' : 'SIGCONT');
    } catch {
      // The process has exited.
    }
  }
  try {
    if (isPaused) writeJobRunMarkerFile(folder, PAUSED_RUN_FILE);
    else rmSync(getJobRunStateFilePath(folder, PAUSED_RUN_FILE), { force: true });
  } catch {
    // The run has just been removed, or the disk is full. At worst the walltime expires, which returns the job.
  }
  return isPaused;
}
