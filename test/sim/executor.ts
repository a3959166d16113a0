/**
 * Runs the jobs of a simulated node. Uploads use the real code (node/jobs/upload/fetch-run.ts), and tools.ts interprets
 * tools.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import { createDatatypes } from '../../node/formats/datatypes/datatype-registry.js';
import {
  getJobRunFolderPaths,
  type JobExecutor,
  type JobRunCallbacks,
  type JobRunResult,
  type JobRunSpec,
} from '../../node/jobs/run-spec.js';
import { runUploadJob, TRANSFER_CONVERSION_LIMITS } from '../../node/jobs/upload/fetch-run.js';
import { PROBE_TEXT } from '../../node/jobs/volunteers/probe-job.js';
import { computeBlobId, encodeBlobManifest } from '../../protocol/blobs/manifest.js';
import { blake3 } from '../../protocol/runtime/blake3.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { SharedSlots } from '../../protocol/runtime/waiting/shared-slots.js';
import type { SimRandom } from './random.js';
import { parseSimToolId, runSimToolCommand } from './tools.js';

const datatypes = createDatatypes();
/** The shell's exit code for a program that does not start. */
export const BROKEN_PROGRAM_EXIT_CODE = 127;
const PROBE_MS = 50;

type PartialRunResult = Pick<JobRunResult, 'state' | 'outputs'> & Partial<JobRunResult>;

interface SimExecutorOptions {
  slots: number;
  runMs?: () => number | undefined;
  failingTools: ReadonlySet<string>;
  /** The exit code of `failingTools`. Defaults to `BROKEN_PROGRAM_EXIT_CODE`. */
  brokenExitCode?: number;
  /** Changes the output of a successful tool, as a faulty machine would. */
  distort?: (job: string, text: string) => string;
}

export class SimExecutor implements JobExecutor {
  private readonly running = new Map<string, { end: (state: 'stopped') => void }>();
  private readonly listeners = new Set<() => void>();

  constructor(
    private readonly deps: { clock: Clock; chance: SimRandom },
    private readonly options: SimExecutorOptions,
  ) {}

  slots(): number {
    return this.options.slots;
  }

  free(): number {
    return this.options.slots - this.running.size;
  }

  run(spec: JobRunSpec, events: JobRunCallbacks): boolean {
    if (this.free() <= 0) return false;
    void this.simulateRun(spec, events);
    return true;
  }

  cancel(job: string, attempt: number): void {
    this.running.get(`${job}/${attempt}`)?.end('stopped');
  }

  onFree(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  private async simulateRun(spec: JobRunSpec, events: JobRunCallbacks): Promise<void> {
    const { clock, chance } = this.deps;
    const key = `${spec.job}/${spec.attempt}`;
    const startedAt = clock.now();
    const isProbe = spec.work.kind === 'command' && isProbeCommand(spec.work.command.script);
    const ms =
      (isProbe ? PROBE_MS : this.options.runMs?.()) ??
      (spec.work.kind === 'fetch' ? chance.int(5, 200) : chance.wait(5000));
    const ended = new Promise<'stopped' | undefined>((end) => {
      this.running.set(key, { end });
      clock.after(ms, () => end(undefined));
    });
    events.started(startedAt);
    const stopped = await ended;
    const result = stopped ? { state: stopped, outputs: [] } : await this.produceOutputs(spec);
    this.running.delete(key);
    const log = { head: '' };
    events.finished({ exitCode: 0, stdout: log, stderr: log, startedAt, endedAt: clock.now(), ...result });
    for (const listener of [...this.listeners]) listener();
  }

  private async produceOutputs(spec: JobRunSpec): Promise<PartialRunResult> {
    const { folder, work } = spec;
    mkdirSync(getJobRunFolderPaths(folder).outputs, { recursive: true });
    if (work.kind === 'fetch') {
      if (work.items.some(({ remote }) => remote))
        mkdirSync(getJobRunFolderPaths(folder).temporary, { recursive: true });
      const conversions = new SharedSlots(TRANSFER_CONVERSION_LIMITS);
      const deps = {
        datatypes,
        conversions,
        clock: this.deps.clock,
        indexed: async <T>(result: T) => result,
        tell: () => {},
      };
      return runUploadJob(deps, spec, work, new AbortController().signal);
    }
    const { exitCode, text, message } = this.execute(spec.job, work.command.script);
    const state: 'ok' | 'error' = exitCode === 0 ? 'ok' : 'error';
    const outputs = work.outputs.map(({ name, file, extension }) => {
      writeFileSync(file, text);
      const summary = { peek: text.trim(), blurb: '1 line', metadata: {}, info: message ?? '' };
      return { name, file, state, extension: extension === 'auto' ? 'txt' : extension, ...summary };
    });
    return state === 'ok'
      ? { state, outputs }
      : { state, outputs, exitCode, message, failure: 'tool_detected_failure' };
  }

  private execute(job: string, script: string): { exitCode: number; text: string; message?: string } {
    const { failingTools, brokenExitCode = BROKEN_PROGRAM_EXIT_CODE, distort } = this.options;
    if (failingTools.has(parseSimToolId(script) ?? '')) {
      return { exitCode: brokenExitCode, text: '', message: 'The program does not start.' };
    }
    try {
      const text = isProbeCommand(script) ? PROBE_TEXT : runSimToolCommand(script, this.deps.chance);
      return { exitCode: 0, text: distort?.(job, text) ?? text };
    } catch (error) {
      return { exitCode: 1, text: '', message: (error as Error).message };
    }
  }
}

/** The simulated `cat1` writes a digest, but a probe expects the real tool's copy. */
function isProbeCommand(script: string): boolean {
  return script.includes(computeTextBlobId(PROBE_TEXT).slice(-32));
}

/** Computes the blob id of a text that fits in one chunk. */
export function computeTextBlobId(text: string): string {
  const bytes = Buffer.from(text);
  return computeBlobId(encodeBlobManifest(bytes.length, bytes.length > 0 ? blake3(bytes) : bytes));
}
