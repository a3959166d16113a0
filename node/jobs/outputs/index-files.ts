/**
 * Creates index files for sorted or block-compressed outputs, which tools read as `$input.metadata.bam_index` and
 * similar. If the indexing program is not on PATH, the dataset's home builds the index later, more slowly
 * (metadata-refresher.ts).
 */
import { chmod, lstat, rm, stat, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type Datatypes, getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { getDatatypeLineage, withMetadataDefaults } from '../../formats/datatypes/metadata-names.js';
import type { JobRunOutputResult } from '../run-spec.js';
import { type LocalProcessHandle, runLocalProcess } from '../runners/local.js';
import type { JobLaunchCommand } from '../runners/start.js';

/** For each datatype, Galaxy's metadata name for its index file, and the command that creates the index. */
const INDEXES: Readonly<Record<string, { name: string; program: string; line: string }>> = {
  bam: {
    name: 'bam_index',
    program: 'samtools',
    // A tool may bring an old samtools, whose `index` rejects the option for threads or takes it for a file name.
    line: [
      'samtools index -@ "$INDEX_THREADS" "$INDEX_FROM" "$INDEX_TO" && [ -s "$INDEX_TO" ]',
      'samtools index "$INDEX_FROM" "$INDEX_TO"',
    ].join(' || '),
  },
  cram: { name: 'cram_index', program: 'samtools', line: 'samtools index "$INDEX_FROM" "$INDEX_TO"' },
  vcf_bgzip: { name: 'tabix_index', program: 'bcftools', line: 'bcftools index -t -o "$INDEX_TO" "$INDEX_FROM"' },
  bcf: { name: 'bcf_index', program: 'bcftools', line: 'bcftools index -c -o "$INDEX_TO" "$INDEX_FROM"' },
};

/**
 * Builds a tabix command from a datatype's default columns, if it has them. tabix names the index after its input, so it
 * is run on a temporary link.
 */
function findTabixIndex(extension: string) {
  if (!getDatatypeLineage(extension).includes('interval_tabix.gz')) return undefined;
  const { chromCol, startCol, endCol } = withMetadataDefaults(extension, {});
  const commands = [
    'rm -rf "$INDEX_TO.tbi"',
    'ln -s "$INDEX_FROM" "$INDEX_TO"',
    `tabix -s ${chromCol} -b ${startCol} -e ${endCol} "$INDEX_TO"`,
    'mv "$INDEX_TO.tbi" "$INDEX_TO"',
  ];
  return { name: 'tabix_index', program: 'tabix', line: commands.join(' && ') };
}

/** Returns the index that a run creates for an output of this datatype, if any. */
export function findOutputIndex(extension: string) {
  return Object.hasOwn(INDEXES, extension) ? INDEXES[extension] : findTabixIndex(extension);
}

/** Total time allowed for indexing one run's outputs. There may be thousands, and the run's slot stays occupied. */
const INDEXES_MS_MAX = 60 * 60 * 1000;

/** Indexing is mostly decompression, which gets extra threads from this file size on. */
const THREADED_BYTES_MIN = 16 * 2 ** 20;
const THREADS_MAX = 4;

export interface JobOutputFileIndexerOptions {
  /** Folder of the run. */
  folder: string;
  environment: Record<string, string>;
  killGraceMs: number;
  /**
   * Returns the command that runs an indexing script. If the tool was confined, the script is confined in the same way.
   */
  start(script: string, environment: Record<string, string>): JobLaunchCommand;
  /** The job run whose outputs are being indexed. It tracks the indexing processes, and cancelling it stops them. */
  run: { readonly signal: AbortSignal; follow(run: LocalProcessHandle): void };
}

export type IndexableJobOutputFile = Pick<JobRunOutputResult, 'file' | 'extension' | 'state' | 'metadataFiles'>;

/** Creates the indexes for one run's outputs, one at a time. */
export class JobOutputFileIndexer {
  /** Monotonic time at which indexing must stop. */
  private deadline: number | undefined;
  private tooLate = 0;

  constructor(
    private readonly deps: { clock: Clock; datatypes?: Pick<Datatypes, 'get'> },
    private readonly options: JobOutputFileIndexerOptions,
  ) {}

  /** Messages for the job's owner about files that were not indexed. */
  get notes(): string[] {
    if (this.tooLate === 0) return [];
    const minutes = INDEXES_MS_MAX / 60_000;
    return [`Indexing stopped at its limit of ${minutes} minutes per job. Files without an index: ${this.tooLate}.`];
  }

  /** Returns the output with its index file added, or unchanged if no index was created. */
  async indexed<T extends IndexableJobOutputFile>(result: T): Promise<T> {
    const index = findOutputIndex(getBaseExtension(this.deps.datatypes, result.extension));
    if (index === undefined || result.file === undefined || result.state !== 'ok') return result;
    if (this.options.run.signal.aborted) return result;
    const target = `${result.file}.${index.name}`;
    const isMade = await this.createIndex(index, result.file, target);
    if (!isMade) {
      await rm(target, { recursive: true, force: true });
      if (this.leftMs() <= 0) this.tooLate += 1;
      return result;
    }
    await chmod(target, 0o600);
    return { ...result, metadataFiles: [...(result.metadataFiles ?? []), { name: index.name, file: target }] };
  }

  private async createIndex(
    { program, line }: { program: string; line: string },
    from: string,
    to: string,
  ): Promise<boolean> {
    const walltimeMs = this.leftMs();
    if (walltimeMs <= 0) return false;
    const { folder, killGraceMs, environment, start, run: whole } = this.options;
    const script = `${folder}/index.sh`;
    // Remove anything that the tool left at these paths, such as links.
    for (const path of [to, script]) await rm(path, { recursive: true, force: true });
    await writeFile(script, `command -v ${program} >/dev/null 2>&1 || exit 3\n${line}\n`, { mode: 0o600 });
    const threads = (await stat(from)).size < THREADED_BYTES_MIN ? 0 : Math.min(THREADS_MAX, availableParallelism());
    const run = runLocalProcess(this.deps, {
      ...start(script, { ...environment, INDEX_FROM: from, INDEX_TO: to, INDEX_THREADS: String(threads) }),
      cwd: folder,
      stdoutFile: '/dev/null',
      stderrFile: '/dev/null',
      logBytesMax: 64 * 1024,
      walltimeMs,
      killGraceMs,
    });
    whole.follow(run);
    const { exitCode } = await run.ended;
    const stats = await lstat(to).catch(() => undefined);
    return exitCode === 0 && stats?.isFile() === true && stats.size > 0;
  }

  private leftMs(): number {
    const now = this.deps.clock.monotonic();
    this.deadline ??= now + INDEXES_MS_MAX;
    return this.deadline - now;
  }
}
