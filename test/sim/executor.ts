/**
 * Runs the jobs of a simulated node. An upload is the real thing (node/jobs/upload/fetch-run.ts). A tool is one that takes its time
 * and whose output is a digest of everything that it read: so a wrong or missing input shows.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createDatatypes } from '../../node/formats/datatypes/datatype-registry.js';
import { type Executor, type RunEvents, type RunResult, type RunSpec, runPaths } from '../../node/jobs/run-spec.js';
import { runFetch } from '../../node/jobs/upload/fetch-run.js';
import { encodeManifest, manifestId } from '../../protocol/blobs/manifest.js';
import { blake3 } from '../../protocol/runtime/blake3.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Chance } from './chance.js';

const datatypes = createDatatypes();
/** How a command names its inputs. */
const BLOB = /\/[^\s'"]*\/blobs\/\w+\/\w+/g;

export class SimExecutor implements Executor {
  private readonly running = new Map<string, { end: (state: 'stopped') => void }>();
  private readonly listeners = new Set<() => void>();

  constructor(
    private readonly deps: { clock: Clock; chance: Chance },
    private readonly options: { slots: number; runMs?: () => number | undefined },
  ) {}

  slots(): number {
    return this.options.slots;
  }

  free(): number {
    return this.options.slots - this.running.size;
  }

  run(spec: RunSpec, events: RunEvents): boolean {
    if (this.free() <= 0) return false;
    void this.carryOut(spec, events);
    return true;
  }

  cancel(job: string, attempt: number): void {
    this.running.get(`${job}/${attempt}`)?.end('stopped');
  }

  onFree(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  private async carryOut(spec: RunSpec, events: RunEvents): Promise<void> {
    const { clock, chance } = this.deps;
    const key = `${spec.job}/${spec.attempt}`;
    const startedAt = clock.now();
    const ms = this.options.runMs?.() ?? (spec.work.kind === 'fetch' ? chance.int(5, 200) : chance.wait(5000));
    const ended = new Promise<'stopped' | undefined>((end) => {
      this.running.set(key, { end });
      clock.after(ms, () => end(undefined));
    });
    events.started(startedAt);
    const stopped = await ended;
    const made = stopped ? { state: stopped, outputs: [] } : await this.make(spec);
    this.running.delete(key);
    const log = { head: '' };
    events.finished({ exitCode: 0, stdout: log, stderr: log, startedAt, endedAt: clock.now(), ...made });
    for (const listener of [...this.listeners]) listener();
  }

  private async make(spec: RunSpec): Promise<Pick<RunResult, 'state' | 'outputs'>> {
    const { folder, work } = spec;
    mkdirSync(runPaths(folder).outputs, { recursive: true });
    if (work.kind === 'fetch') {
      const deps = { datatypes, clock: this.deps.clock, indexed: async <T>(result: T) => result, tell: () => {} };
      return runFetch(deps, spec, work, new AbortController().signal);
    }
    const files = work.command.script.match(BLOB) ?? [];
    const text = digestOf(files.map((file) => readFileSync(file)));
    return {
      state: 'ok',
      outputs: work.outputs.map(({ name, file, extension }) => {
        writeFileSync(file, text);
        const looks = { peek: text.trim(), blurb: '1 line', metadata: {}, info: '' };
        return { name, file, state: 'ok' as const, extension: extension === 'auto' ? 'txt' : extension, ...looks };
      }),
    };
  }
}

/** The id that a text of one chunk has as a blob. */
export function blobOf(text: string): string {
  const bytes = Buffer.from(text);
  return manifestId(encodeManifest(bytes.length, blake3(bytes)));
}

/** What a simulated tool makes of its inputs. */
export function digestOf(inputs: readonly (string | Uint8Array)[]): string {
  const digest = createHash('sha256');
  for (const input of inputs) digest.update(input);
  return `${digest.digest('hex')}\n`;
}
