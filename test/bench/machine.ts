/** Describes the machine that a benchmark ran on. */
import { availableParallelism, cpus, loadavg, totalmem } from 'node:os';

export interface BenchMachineInfo {
  cpus: number;
  model: string;
  memoryGb: number;
  node: string;
  /** One-minute load average at the start of the benchmark. */
  load: number;
}

export function getBenchMachineInfo(): BenchMachineInfo {
  return {
    cpus: availableParallelism(),
    model: cpus()[0]?.model.trim() || process.arch,
    memoryGb: Math.round(totalmem() / 2 ** 30),
    node: process.version,
    load: Math.round((loadavg()[0] as number) * 10) / 10,
  };
}
