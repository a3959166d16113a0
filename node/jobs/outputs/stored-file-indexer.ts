/** Runs samtools or bcftools on a stored file, outside any job but in a job's sandbox. */
import { mkdtemp, readFile, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { IndexProgramRunner } from '../../data/datasets/index-builder.js';
import { removeJobFiles } from '../run-folder/job-files.js';
import { type IndexingSandbox, JOB_PROCESS_MARKER_ENV_VARIABLE } from '../run-spec.js';
import type { LocalProcessHandle } from '../runners/local.js';
import {
  buildIndexingCommand,
  findOutputIndex,
  type IndexableJobOutputFile,
  JobOutputFileIndexer,
} from './index-files.js';

export interface StoredFileIndexerDeps {
  clock: Clock;
  /** Returns the file of a program that a job's sandbox can see. */
  findProgram(name: string): Promise<string | undefined>;
  getSandbox(): Promise<IndexingSandbox>;
}

export class StoredFileIndexer implements IndexProgramRunner {
  /** What a crash leaves in `jobsFolder` is removed at the next start. */
  constructor(
    private readonly deps: StoredFileIndexerDeps,
    private readonly options: { jobsFolder: string; path: string },
  ) {}

  async run(extension: string, path: string, signal: AbortSignal): Promise<Buffer | undefined> {
    const name = findOutputIndex(extension)?.program;
    const program = name && (await this.deps.findProgram(name));
    if (!program) return undefined;
    const sandbox = await this.deps.getSandbox();
    if (sandbox === 'refused') return undefined;
    const folder = await mkdtemp(join(this.options.jobsFolder, 'index-'));
    let running: LocalProcessHandle | undefined;
    const kill = () => running?.kill();
    signal.addEventListener('abort', kill);
    try {
      const file = join(folder, 'dataset');
      await symlink(path, file);
      const PATH = `${dirname(program)}:${this.options.path}`;
      const indexer = new JobOutputFileIndexer(this.deps, {
        folder,
        environment: { PATH, LC_ALL: 'C', HOME: folder, [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder },
        killGraceMs: 0,
        start: (script, environment) => buildIndexingCommand(folder, sandbox, { script, environment }, [path]),
        run: {
          signal,
          follow(process) {
            running = process;
            if (signal.aborted) kill();
          },
        },
      });
      const result = await indexer.indexed<IndexableJobOutputFile>({ file, extension, state: 'ok' });
      // The process id may be in use again from now on.
      running = undefined;
      signal.throwIfAborted();
      const [index] = result.metadataFiles ?? [];
      return index && (await readFile(index.file));
    } finally {
      signal.removeEventListener('abort', kill);
      await removeJobFiles(folder);
    }
  }
}
