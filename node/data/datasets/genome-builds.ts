/**
 * Custom builds: genomes defined by a user. Tools read their chromosome lengths like those of a genome installed by the
 * operator. A dataset keeps its build key when the custom build is deleted.
 */
import type { AccountView, CustomGenomeBuildRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Datasets } from './datasets.js';
import { datasetErrors } from './errors.js';

export type ChromosomeLengthsSource = { text: string } | { fasta: string };

export interface CustomGenomeBuildsDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
  blobs: Pick<BlobStore, 'put' | 'read'>;
  datasets: Pick<Datasets, 'open' | 'bring'>;
}

export interface ChromosomeNameAndLength {
  chrom: string;
  len: number;
}

const BUILDS_MAX = 1000;
/** Maximum number of chromosomes in a build. A fragmented assembly has a few hundred thousand sequences. */
const CHROMOSOMES_MAX = 2_000_000;
const NAME_CHARS_MAX = 1024;

export class CustomGenomeBuilds {
  constructor(private readonly deps: CustomGenomeBuildsDeps) {}

  /**
   * Creates a custom build from a list of chromosome lengths or from a FASTA dataset.
   * @throws `datasets/build-taken`, `datasets/too-many-builds`, `datasets/no-chromosomes`, and the errors of
   * `Datasets.open`
   */
  async add(
    view: AccountView,
    { key, name }: { key: string; name: string },
    source: ChromosomeLengthsSource,
  ): Promise<CustomGenomeBuildRecord> {
    const { ids, log, clock, blobs } = this.deps;
    checkCanAddBuild(view, key);
    const found =
      'text' in source
        ? parseChromosomeLengths(source.text)
        : await readFastaSequenceLengths((await this.deps.datasets.open(view, source.fasta)).stream());
    if (found.length === 0) throw datasetErrors('no-chromosomes');
    const lengths = await blobs.put(linesOf(found));
    const id = ids.next();
    const { view: after } = await log.append(view.account, (now) => {
      checkCanAddBuild(now, key);
      const payload = {
        id,
        createdAt: clock.now(),
        key,
        name,
        lengths: { blob: lengths.blob, size: lengths.size },
        chromosomes: found.length,
        ...('fasta' in source ? { fasta: source.fasta } : {}),
      };
      return [{ type: 'genome_build.created', payload }];
    });
    return after.get('genomeBuild', id) as CustomGenomeBuildRecord;
  }

  /**
   * Deletes the custom build with the given key.
   * @throws `datasets/no-build`
   */
  async remove(account: string, key: string): Promise<void> {
    await this.deps.log.append(account, (now) => {
      const found = listCustomBuilds(now).filter((build) => build.key === key);
      if (found.length === 0) throw datasetErrors('no-build', { key });
      return found.map(({ id }) => ({ type: 'genome_build.deleted', payload: { id } }));
    });
  }

  /**
   * Reads a custom build's chromosome lengths, fetching the file if necessary.
   * @throws `datasets/elsewhere`
   */
  async chromosomes(
    account: string,
    { name, lengths }: CustomGenomeBuildRecord,
    signal: AbortSignal,
  ): Promise<ChromosomeNameAndLength[]> {
    const { blobs, datasets } = this.deps;
    await datasets.bring(account, lengths.blob, name, signal);
    const chunks: Uint8Array[] = [];
    for await (const chunk of blobs.read(lengths.blob)) chunks.push(chunk);
    return parseChromosomeLengths(Buffer.concat(chunks).toString('utf8'));
  }
}

/** Returns the account's non-deleted custom builds, in order of creation. */
export function listCustomBuilds(view: AccountView): CustomGenomeBuildRecord[] {
  return [...view.list('genomeBuild')].filter(({ deleted }) => !deleted);
}

/**
 * Returns a function that maps a custom build's key to its chromosome-lengths blob. The builds are loaded on first use.
 */
export function createCustomGenomeLengthsLookup(view: AccountView): (key: string) => string | undefined {
  let known: Map<string, string> | undefined;
  return (key) => {
    if (key === '?') return undefined;
    known ??= new Map(listCustomBuilds(view).map((build) => [build.key, build.lengths.blob]));
    return known.get(key);
  };
}

/** Returns the path of a custom build's chromosome-lengths file, or undefined if it is unknown or not on this node. */
export function getChromosomeLengthsPath(
  view: AccountView,
  key: string,
  blobs: Pick<BlobStore, 'path'>,
): string | undefined {
  const build = listCustomBuilds(view).find((one) => one.key === key);
  try {
    return build && blobs.path(build.lengths.blob);
  } catch (error) {
    if (isDomainError(error)) return undefined;
    throw error;
  }
}

/** Parses lines of the form `name length`. Other lines are ignored. */
export function parseChromosomeLengths(text: string): ChromosomeNameAndLength[] {
  const found: ChromosomeNameAndLength[] = [];
  for (const line of text.split('\n')) {
    const [, chrom = '', length = ''] =
      /^\s*(\S.*?)(?<=\S)\s+(\d{1,15})\s*$/.exec(line.slice(0, 2 * NAME_CHARS_MAX)) ?? [];
    // Skip names with HTML special characters, because many programs insert chromosome names into web pages.
    if (chrom === '' || chrom.length > NAME_CHARS_MAX || /[<>&"']/.test(chrom)) continue;
    if (found.length >= CHROMOSOMES_MAX) throw datasetErrors('too-many-chromosomes', { max: CHROMOSOMES_MAX });
    found.push({ chrom, len: Number(length) });
  }
  return found;
}

/** Returns the name and length of each sequence in a FASTA file, or an empty list for other formats. */
export async function readFastaSequenceLengths(stream: AsyncIterable<Uint8Array>): Promise<ChromosomeNameAndLength[]> {
  const found: ChromosomeNameAndLength[] = [];
  let header: string | undefined;
  const end = (line: string) => {
    if (found.length >= CHROMOSOMES_MAX) throw datasetErrors('too-many-chromosomes', { max: CHROMOSOMES_MAX });
    found.push({ chrom: line.trim().split(/\s/)[0] ?? '', len: 0 });
  };
  let isLineStart = true;
  for await (const chunk of stream) {
    const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength);
    for (let at = 0; at < bytes.length;) {
      if (isLineStart && bytes[at] === 0x3e) header = '';
      const newline = bytes.indexOf(0x0a, at);
      const stop = newline === -1 ? bytes.length : newline;
      if (header !== undefined) {
        if (header.length < NAME_CHARS_MAX) header += bytes.toString('utf8', at, Math.min(stop, at + NAME_CHARS_MAX));
        if (newline !== -1) {
          end(header.slice(1));
          header = undefined;
        }
      } else {
        const last = found.at(-1);
        if (last) last.len += stop - at - (stop > at && bytes[stop - 1] === 0x0d ? 1 : 0);
      }
      isLineStart = newline !== -1;
      at = stop + 1;
    }
  }
  if (header !== undefined) end(header.slice(1));
  return found.filter(({ chrom }) => chrom !== '');
}

async function* linesOf(found: readonly ChromosomeNameAndLength[]): AsyncIterable<Uint8Array> {
  for (let first = 0; first < found.length; first += 10_000) {
    const lines = found.slice(first, first + 10_000).map(({ chrom, len }) => `${chrom}\t${len}\n`);
    yield Buffer.from(lines.join(''));
  }
}

function checkCanAddBuild(view: AccountView, key: string): void {
  const known = listCustomBuilds(view);
  if (known.some((build) => build.key === key)) throw datasetErrors('build-taken', { key });
  if (known.length >= BUILDS_MAX) throw datasetErrors('too-many-builds', { max: BUILDS_MAX });
}
