/** Reads a dataset's content. It comes from the blob store, and is fetched from another holder if this node lacks it. */

import { type DatasetContentFile, getPrimaryFile } from '../../../protocol/account/entries.js';
import { isIntermediate, isUnpurgedIntermediate } from '../../../protocol/account/intermediates.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { decompressFile } from '../../formats/archives/decompress.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { assertCopyOpen, refreshCopyControls } from '../sharing/copy-control.js';
import { DatasetContentReader, type DatasetContentReaderDeps } from './dataset-files.js';
import { datasetErrors } from './errors.js';
import { createArchivePrefetcher } from './fetch-ahead.js';
import type { DatasetFileOnDisk } from './inspection.js';
import type { ComputedDatasetState } from './item-info.js';
import { readDatasetText } from './text.js';

export interface DatasetReaderDeps extends DatasetContentReaderDeps {
  log: Pick<AccountLog, 'view'>;
  datatypes: Pick<Datatypes, 'get'>;
  /** Returns those of the blobs that another holder has now. Without it, only this node's files count. */
  findHeldElsewhere: ((blobs: readonly string[]) => Promise<ReadonlySet<string>>) | undefined;
}

export interface DatasetOpenOptions {
  /** Path of the extra file to read instead of the primary file. */
  file?: string;
  signal?: AbortSignal;
  /** Set by an archive that is being sent. A run may purge its intermediates meanwhile, but their files stay for an hour. */
  isInArchive?: boolean;
}

interface DatasetLookup {
  get(view: AccountView, id: string): ComputedDatasetState;
  find(view: AccountView, id: string): ComputedDatasetState | undefined;
}

/** A dataset whose content has been opened for streaming. */
export interface OpenedDatasetContent {
  facts: ComputedDatasetState;
  /** The opened file. For a linked file, `blob` identifies the content but is not in the blob store. */
  file: DatasetContentFile;
  size: number;
  mimetype: string;
  /** Streams the content, or only bytes `start` to `end` (exclusive). */
  stream(range?: { start: number; end: number }): AsyncIterable<Uint8Array>;
}

export interface DatasetFileToArchive {
  view: AccountView;
  dataset?: string;
  /** Path of the dataset's extra file to read instead of its primary file. */
  file?: string | undefined;
}

/** How long a download waits for content that must be fetched from another holder. */
const FETCH_DEADLINE_MS = 60_000;
/** How long a datatype change waits for remote content of limited size. The change also works without the content. */
const INSPECT_FETCH_DEADLINE_MS = 10_000;
const INSPECT_FETCH_BYTES_MAX = 64 * 1024 ** 2;

export class DatasetReader {
  readonly files: DatasetContentReader;

  constructor(
    private readonly deps: DatasetReaderDeps,
    private readonly datasets: DatasetLookup,
  ) {
    this.files = new DatasetContentReader(deps);
  }

  /**
   * Opens a dataset's content or one of its extra files. Remote content is streamed while it is being fetched.
   * @throws `datasets/purged`, `datasets/not-ready`, `datasets/no-content`, `datasets/no-such-file`,
   * `datasets/elsewhere`
   */
  async open(view: AccountView, id: string, options: DatasetOpenOptions = {}): Promise<OpenedDatasetContent> {
    const facts = await this.getOpen(view, id);
    const name = facts.record.name;
    if (facts.purged && !(options.isInArchive && isIntermediate(facts.record)))
      throw toIntermediateError(facts, datasetErrors('purged', { name }));
    if (facts.content === undefined) throw withoutContent(facts);
    const other = options.file === undefined ? undefined : storedFile(facts.content.files, options.file);
    const main = other ? { id: other.blob, size: other.size } : getPrimaryFile(facts.content);
    if (options.file !== undefined && other === undefined) {
      throw datasetErrors('no-such-file', { name, file: options.file });
    }
    if (main === undefined) throw noContent(facts);
    const fetchOptions = { account: view.account, name, ms: FETCH_DEADLINE_MS, signal: options.signal };
    const stream = await this.files.open(main, fetchOptions).catch((error: unknown) => {
      throw toIntermediateError(facts, error);
    });
    const { id: blob, size } = main;
    return {
      facts,
      file: other ?? { role: 'primary', path: '', blob, size },
      size,
      mimetype: (other ? undefined : this.deps.datatypes.get(facts.extension)?.mimetype) ?? 'application/octet-stream',
      stream,
    };
  }

  /**
   * Returns the ids of the intermediates that lack a file. They have no copies, so the search for lost files ignores them,
   * and an archive must ask before its first byte.
   */
  async findGoneIntermediates(datasets: readonly ComputedDatasetState[]): Promise<Set<string>> {
    const { blobs, findHeldElsewhere } = this.deps;
    const absent = datasets.flatMap(({ id, record, content }) =>
      (isUnpurgedIntermediate(record) ? (content?.files ?? []) : []).flatMap(({ blob }) =>
        blobs.has(blob) ? [] : { id, blob },
      ),
    );
    const held =
      absent.length > 0 ? await findHeldElsewhere?.([...new Set(absent.map(({ blob }) => blob))]) : undefined;
    return new Set(absent.flatMap(({ id, blob }) => (held?.has(blob) || blobs.has(blob) ? [] : id)));
  }

  /**
   * Prefetches archive members that will be read in order; see `createArchivePrefetcher`. Members without a dataset are
   * skipped.
   */
  fetchAhead(members: readonly DatasetFileToArchive[], signal: AbortSignal): (index: number) => void {
    const { blobs, bringBlob } = this.deps;
    const missing = ({ view, dataset, file }: DatasetFileToArchive) => {
      const facts = dataset === undefined ? undefined : this.datasets.find(view, dataset);
      const stored = facts?.content && !facts.purged ? storedFile(facts.content.files, file) : undefined;
      return stored && !blobs.has(stored.blob) ? stored : undefined;
    };
    return createArchivePrefetcher(
      {
        missing,
        fetch: async ({ view }, { blob, size }, stop) => bringBlob?.(view.account, blob, stop, undefined, size),
      },
      members,
      signal,
    );
  }

  /** Returns the start of a dataset's content as text, truncated at a line break if possible. */
  async text(view: AccountView, id: string, bytesMax: number): Promise<{ text: string; truncated: boolean }> {
    const { facts, size, stream } = await this.open(view, id);
    if (size === 0) return { text: '', truncated: false };
    const gzipped = /(\.gz|bgzip)$/.test(facts.extension) ? getPrimaryFile(facts.content) : undefined;
    const fetching = { account: view.account, name: facts.record.name, ms: FETCH_DEADLINE_MS };
    const source = gzipped
      ? decompressFile((await this.files.bring(gzipped, fetching)).path, 'gzip')
      : stream({ start: 0, end: Math.min(bytesMax + 1, size) });
    return readDatasetText(source, bytesMax);
  }

  /** Returns the dataset's primary file if it is on this node or can be fetched quickly. */
  async fetchIfQuick(account: string, facts: ComputedDatasetState): Promise<DatasetFileOnDisk | undefined> {
    const main = getPrimaryFile(facts.content);
    const { name } = facts.record;
    if (main === undefined || facts.purged) return undefined;
    const local = await this.files.here(main, name);
    if (local !== undefined || facts.size > INSPECT_FETCH_BYTES_MAX) return local;
    return this.files.bring(main, { account, name, ms: INSPECT_FETCH_DEADLINE_MS }).catch(() => undefined);
  }

  /** Returns the dataset and the local path of its content, fetching the content if necessary. */
  async getWithLocalContent(
    account: string,
    id: string,
  ): Promise<{ facts: ComputedDatasetState; file: DatasetFileOnDisk }> {
    const facts = await this.getOpen(await this.deps.log.view(account), id);
    const { name } = facts.record;
    if (facts.purged) throw datasetErrors('is-purged', { name });
    if (facts.content === undefined) throw withoutContent(facts);
    const main = getPrimaryFile(facts.content);
    if (main === undefined) throw noContent(facts);
    const file = await this.files.bring(main, { account, name, ms: FETCH_DEADLINE_MS }).catch((error: unknown) => {
      throw toIntermediateError(facts, error);
    });
    return { facts, file };
  }

  /** An archive opens its members long after its request began, so the roles of a controlled copy are checked again. */
  private async getOpen(view: AccountView, id: string): Promise<ComputedDatasetState> {
    if (view.get('dataset', id)?.control) await refreshCopyControls(view);
    const facts = this.datasets.get(view, id);
    assertCopyOpen(view, facts.record);
    return facts;
  }

  /** Fetches a blob that belongs to no dataset. */
  async bring(account: string, blob: string, name: string, signal: AbortSignal): Promise<void> {
    await this.files.bring({ id: blob, size: 0 }, { account, name, ms: FETCH_DEADLINE_MS, signal });
  }
}

/** An intermediate has no other copy, so the usual advice to wait or to ask for a backup would mislead. */
function toIntermediateError({ record }: ComputedDatasetState, cause: unknown): unknown {
  if (!isIntermediate(record) || !isDomainError(cause)) return cause;
  const reason = INTERMEDIATE_REASONS[cause.code];
  return reason === undefined ? cause : datasetErrors('intermediate-gone', { name: record.name, reason }, { cause });
}

const INTERMEDIATE_REASONS: Record<string, string> = {
  'datasets/purged': 'it was purged',
  'datasets/lost': 'no node has its file any more',
  'datasets/not-sent': 'the node that made it does not provide its file',
};

function withoutContent({ record: { name }, info, state }: ComputedDatasetState) {
  const hasEnded = state === 'error' || state === 'discarded';
  if (hasEnded) return datasetErrors('no-content', { name, reason: info || `its state is ${state}` });
  return datasetErrors('not-ready', { name, state });
}

function noContent({ record: { name }, info, state, content }: ComputedDatasetState) {
  if (state === 'deferred') return datasetErrors('deferred', { name, uri: content?.origin?.uri ?? 'its source' });
  return datasetErrors('no-content', { name, reason: info || 'its job produced no output' });
}

/** Finds the extra file with the given path, or the primary file if no path is given. */
function storedFile(files: readonly DatasetContentFile[], extra: string | undefined): DatasetContentFile | undefined {
  return files.find(({ role, path }) =>
    extra === undefined ? role === 'primary' : role !== 'primary' && path === extra,
  );
}
