/**
 * The index that belongs to a sorted or block compressed file, made by the format's own program when it is on PATH: tools
 * take it as `$input.metadata.bam_index`. Without the program the dataset has none, which is no error.
 */
import { chmod, lstat, rm, writeFile } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { RunOutputResult } from '../run-spec.js';
import { type LocalRun, runLocal } from '../runners/local.js';
import type { Start } from '../runners/start.js';

/** Metadata name and command by extension. The names are Galaxy's. */
const INDEXES: Readonly<Record<string, { name: string; program: string; line: string }>> = {
  bam: { name: 'bam_index', program: 'samtools', line: 'samtools index "$INDEX_FROM" "$INDEX_TO"' },
  cram: { name: 'cram_index', program: 'samtools', line: 'samtools index "$INDEX_FROM" "$INDEX_TO"' },
  vcf_bgzip: { name: 'tabix_index', program: 'bcftools', line: 'bcftools index -t -o "$INDEX_TO" "$INDEX_FROM"' },
  bcf: { name: 'bcf_index', program: 'bcftools', line: 'bcftools index -c -o "$INDEX_TO" "$INDEX_FROM"' },
  'interval_tabix.gz': tabixIndex(1, 2, 3),
  'bed_tabix.gz': tabixIndex(1, 2, 3),
  'gff_tabix.gz': tabixIndex(1, 4, 5),
  'juicer_medium_tabix.gz': tabixIndex(3, 4, 4),
};

/** Takes column numbers. tabix names the index after its input, so it reads a link, which the index then replaces. */
function tabixIndex(sequence: number, start: number, end: number) {
  const commands = [
    'rm -rf "$INDEX_TO.tbi"',
    'ln -s "$INDEX_FROM" "$INDEX_TO"',
    `tabix -s ${sequence} -b ${start} -e ${end} "$INDEX_TO"`,
    'mv "$INDEX_TO.tbi" "$INDEX_TO"',
  ];
  return { name: 'tabix_index', program: 'tabix', line: commands.join(' && ') };
}

/** All indexes of a run together: a tool may leave thousands of files, and its slot is taken meanwhile. */
const INDEXES_MS_MAX = 60 * 60 * 1000;

export interface IndexOptions {
  /** Folder of the run. */
  folder: string;
  environment: Record<string, string>;
  killGraceMs: number;
  /** Where a script runs, which reads what a tool made: as the tool did, where that was confined. */
  start(script: string, environment: Record<string, string>): Start;
  /** The run that it is for: what is started is followed, and nothing more is once it was cancelled. */
  run: { readonly signal: AbortSignal; follow(run: LocalRun): void };
}

export type Indexed = Pick<RunOutputResult, 'file' | 'extension' | 'state' | 'metadataFiles'>;

/** Makes the indexes of one run, one after the other. */
export class Indexer {
  /** On the clock that never goes back. */
  private deadline: number | undefined;
  private tooLate = 0;

  constructor(
    private readonly deps: { clock: Clock },
    private readonly options: IndexOptions,
  ) {}

  /** What was left undone, in sentences for the job's owner. */
  get notes(): string[] {
    if (this.tooLate === 0) return [];
    const minutes = INDEXES_MS_MAX / 60_000;
    return [`${this.tooLate} files have no index: all indexes of a job together may take ${minutes} minutes.`];
  }

  /** The result with its index, or as it was. */
  async indexed<T extends Indexed>(result: T): Promise<T> {
    const index = INDEXES[result.extension];
    if (index === undefined || result.file === undefined || result.state !== 'ok') return result;
    if (this.options.run.signal.aborted) return result;
    const target = `${result.file}.${index.name}`;
    const isMade = await this.make(index, result.file, target);
    if (!isMade) {
      await rm(target, { recursive: true, force: true });
      if (this.leftMs() <= 0) this.tooLate += 1;
      return result;
    }
    await chmod(target, 0o600);
    return { ...result, metadataFiles: [...(result.metadataFiles ?? []), { name: index.name, file: target }] };
  }

  private async make({ program, line }: { program: string; line: string }, from: string, to: string): Promise<boolean> {
    const walltimeMs = this.leftMs();
    if (walltimeMs <= 0) return false;
    const { folder, killGraceMs, environment, start, run: whole } = this.options;
    const script = `${folder}/index.sh`;
    // The tool may have left anything under these names.
    for (const path of [to, script]) await rm(path, { recursive: true, force: true });
    await writeFile(script, `command -v ${program} >/dev/null 2>&1 || exit 3\n${line}\n`, { mode: 0o600 });
    const run = runLocal(this.deps, {
      ...start(script, { ...environment, INDEX_FROM: from, INDEX_TO: to }),
      cwd: folder,
      stdoutFile: '/dev/null',
      stderrFile: '/dev/null',
      logBytesMax: 64 * 1024,
      walltimeMs,
      killGraceMs,
    });
    whole.follow(run);
    const { exitCode } = await run.ended;
    const made = await lstat(to).catch(() => undefined);
    return exitCode === 0 && made?.isFile() === true && made.size > 0;
  }

  private leftMs(): number {
    const now = this.deps.clock.monotonic();
    this.deadline ??= now + INDEXES_MS_MAX;
    return this.deadline - now;
  }
}
