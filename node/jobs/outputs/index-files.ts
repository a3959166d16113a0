/**
 * Creates index files for sorted or block-compressed outputs, which tools read as `$input.metadata.bam_index` and
 * similar. If the indexing program is not on PATH or fails, the dataset's home builds the index later, or says why it
 * cannot (metadata-refresher.ts).
 */
import { createReadStream } from 'node:fs';
import { chmod, lstat, rm, stat, writeFile } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { readMachineSize } from '../../../protocol/runtime/machine-size.js';
import { needsCsiIndex } from '../../formats/datatypes/bam-index.js';
import { type Datatypes, getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { getDatatypeLineage, withMetadataDefaults } from '../../formats/datatypes/metadata-names.js';
import type { IndexingSandbox, JobRunOutputResult } from '../run-spec.js';
import { buildIsolatedCommand } from '../runners/isolated-start.js';
import { type LocalProcessHandle, runLocalProcess } from '../runners/local.js';
import type { JobLaunchCommand } from '../runners/start.js';

interface IndexCommand {
  /** Galaxy's name of the metadata field. */
  name: string;
  program: string;
  line: string;
}

/**
 * The program runs again without threads if that may change the result. An old version rejects the option or takes it
 * for a file name, and with threads, htslib indexes a file that is cut off and only warns.
 */
function describeIndex(name: string, program: string, threadsOption: string, rest: string): IndexCommand {
  const threaded = [
    '[ "$INDEX_THREADS" -gt 0 ]',
    `said=$(${program} index ${threadsOption} "$INDEX_THREADS" ${rest} 2>&1)`,
    'case $said in *"EOF marker"*) false ;; *) [ -s "$INDEX_TO" ] ;; esac',
  ];
  return { name, program, line: `${threaded.join(' && ')} || { rm -f "$INDEX_TO"; ${program} index ${rest}; }` };
}

const INDEXES: Readonly<Record<string, IndexCommand>> = {
  bam: describeIndex('bam_index', 'samtools', '-@', '"$INDEX_FROM" "$INDEX_TO"'),
  cram: describeIndex('cram_index', 'samtools', '-@', '"$INDEX_FROM" "$INDEX_TO"'),
  vcf_bgzip: describeIndex('tabix_index', 'bcftools', '--threads', '-t -o "$INDEX_TO" "$INDEX_FROM"'),
  bcf: describeIndex('bcf_index', 'bcftools', '--threads', '-c -o "$INDEX_TO" "$INDEX_FROM"'),
};
const BAM_CSI_INDEX = describeIndex('bam_csi_index', 'samtools', '-@', '-c "$INDEX_FROM" "$INDEX_TO"');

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

/** Returns the command that runs an indexing script in `folder`, and that can also read `files`. */
export function buildIndexingCommand(
  folder: string,
  sandbox: Exclude<IndexingSandbox, 'refused'>,
  { script, environment }: { script: string; environment: Record<string, string> },
  files: readonly string[] = [],
): JobLaunchCommand {
  if (sandbox === 'unisolated') return { argv: ['/bin/sh', script], environment };
  const rules = [...sandbox.rules, ...files.map((path) => ({ path, access: 'read' as const }))];
  return buildIsolatedCommand(folder, { ...sandbox, rules }, { script, cwd: folder, environment, purpose: 'index' });
}

/** Total time allowed for indexing one run's outputs. There may be thousands, and the run's slot stays occupied. */
const INDEXES_MS_MAX = 60 * 60 * 1000;

/** Indexing is mostly decompression, which gets extra threads from this file size on. */
const THREADED_BYTES_MIN = 2 * 2 ** 20;
const THREADS_MAX = 4;

export interface JobOutputFileIndexerOptions {
  /** Folder of the run. */
  folder: string;
  environment: Record<string, string>;
  killGraceMs: number;
  /**
   * Returns the command that runs an indexing script. If the tool was confined, the script is confined in the same way.
   * Undefined if no program may run.
   */
  start(script: string, environment: Record<string, string>): JobLaunchCommand | undefined;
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
    const usual = findOutputIndex(getBaseExtension(this.deps.datatypes, result.extension));
    if (usual === undefined || result.file === undefined || result.state !== 'ok') return result;
    if (this.options.run.signal.aborted) return result;
    const index = usual === INDEXES.bam && (await needsCsiIndex(createReadStream(result.file))) ? BAM_CSI_INDEX : usual;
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

  private async createIndex({ program, line }: IndexCommand, from: string, to: string): Promise<boolean> {
    const walltimeMs = this.leftMs();
    if (walltimeMs <= 0) return false;
    const { folder, killGraceMs, environment, start, run: whole } = this.options;
    const script = `${folder}/index.sh`;
    // Remove anything that the tool left at these paths, such as links.
    for (const path of [to, script]) await rm(path, { recursive: true, force: true });
    await writeFile(script, `command -v ${program} >/dev/null 2>&1 || exit 3\n${line}\n`, { mode: 0o600 });
    const cores = (await stat(from)).size < THREADED_BYTES_MIN ? 1 : readMachineSize().cores;
    const INDEX_THREADS = String(cores > 1 ? Math.min(THREADS_MAX, cores) : 0);
    // Without REF_PATH, older versions of samtools may ask a public server for a CRAM file's reference.
    const command = start(script, { ...environment, INDEX_FROM: from, INDEX_TO: to, INDEX_THREADS, REF_PATH: folder });
    if (command === undefined) return false;
    const run = runLocalProcess(this.deps, {
      ...command,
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
