/**
 * This folder exports users' data to file sources. This file writes the files of one export, whether an archive
 * (archive-exports.ts) or the datasets of an export job: it checks the target, limits how many exports run at a time,
 * reports progress and retries. It stores nothing; its callers keep their work in the account log. See
 * docs/design/decisions/112-exports.md.
 */
import { createHash } from 'node:crypto';
import { posix } from 'node:path';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import { SharedSlots } from '../../../protocol/runtime/waiting/shared-slots.js';
import { fileSourceErrors } from '../../remote/errors.js';
import type { FileSourceCatalog } from '../file-sources/catalog.js';
import {
  type FileSourceLocation,
  formatFileSourceUri,
  type OfferedFileSource,
  parseFileSourceUri,
  USER_SOURCE_SCHEME,
} from '../file-sources/file-sources.js';
import { isBareUri } from '../file-sources/institution-uris.js';
import { SOURCE_RETRY_DELAYS_MS } from '../file-sources/source-outage.js';
import { getParentPath, joinSourcePath } from '../file-sources/source-paths.js';
import {
  checkWritable,
  type FileSourceDeps,
  type FileSourceWriteOptions,
  listFileSource,
  readFromFileSource,
  writeToFileSource,
} from '../file-sources/sources.js';
import { historyErrors } from '../histories/errors.js';
import { exportErrors } from './errors.js';

export interface ExportTransfersDeps {
  log: Pick<AccountLog, 'view'>;
  catalog: Pick<FileSourceCatalog, 'sourcesFor'>;
  sourceDeps(): FileSourceDeps;
  isHome(account: string): boolean;
  isLocalOnly(account: string): boolean;
  /** Whether the node with this short hash belongs to this node's institution. */
  isOwnInstitution(origin: string | undefined, account: string): boolean;
  clock: Clock;
}

export interface ExportTransfersOptions {
  transfersMax: number;
  transfersPerUserMax: number;
  /** The delay before each further attempt after a transient error. */
  retryDelaysMs: readonly number[];
}

export const EXPORT_TRANSFER_DEFAULTS: ExportTransfersOptions = {
  transfersMax: 8,
  transfersPerUserMax: 2,
  retryDelaysMs: SOURCE_RETRY_DELAYS_MS,
};

export interface ExportedFile {
  /** The path under the export's URI, or empty if that names the file. */
  path: string;
  /** Undefined if it is unknown until the file has been written. */
  size: number | undefined;
  /** Whether every attempt has the same content. */
  isFixed?: boolean;
  open(signal: AbortSignal): AsyncIterable<Uint8Array>;
}

export interface ExportStatus {
  isWriting: boolean;
  text: string;
}

export interface ExportTransfer {
  id: string;
  account: string;
  uri: string;
  /** The short hash of the node at which the export was requested. */
  origin: string | undefined;
  /** Checks that the user may still read the data, and lists it. Called for each attempt. */
  listFiles(): Promise<ExportedFile[]>;
  onStatus(status: ExportStatus): void;
  onWritten?(file: WrittenFile): void;
}

export interface WrittenFile {
  uri: string;
  size: number;
}

const PROGRESS_INTERVAL_MS = 2000;
const SIMILAR_NAMES_MAX = 10_000;

export class ExportTransfers {
  private readonly slots: SharedSlots;

  constructor(
    private readonly deps: ExportTransfersDeps,
    private readonly options = EXPORT_TRANSFER_DEFAULTS,
  ) {
    this.slots = new SharedSlots({ totalMax: options.transfersMax, perOwnerMax: options.transfersPerUserMax });
  }

  /**
   * Returns the place that a URI names, if the user may write there.
   * @throws `histories/not-writable`, `file-sources/read-only`, `exports/local-only`, and the errors of `parseFileSourceUri`
   */
  async locate(account: string, uri: string, kind: 'file' | 'folder'): Promise<FileSourceLocation> {
    const { catalog } = this.deps;
    const sources = await catalog.sourcesFor(account, [uri]);
    const mayWrite = (source: OfferedFileSource) => source.writable || ('problem' in source && !source.isMissing);
    if (!sources.some(mayWrite) && !(await catalog.sourcesFor(account)).some(mayWrite)) {
      const missing = sources.find((source) => 'problem' in source);
      throw historyErrors('not-writable', { place: missing ? `${uri} (${missing.problem})` : uri });
    }
    const location = parseFileSourceUri(sources, uri);
    const { label, writable } = location.source;
    if (!writable) throw fileSourceErrors('read-only', { label });
    if (isUserSource(uri) && this.deps.isLocalOnly(account)) throw exportErrors('local-only', { label });
    if (kind === 'folder') return location;
    if (location.path === '' || uri.endsWith('/')) throw exportErrors('no-file-name', { uri });
    checkWritable(location);
    return location;
  }

  /** Returns the size of the file that an earlier export wrote, or undefined if it is gone. */
  async findWritten(account: string, written: Pick<ExportTransfer, 'uri' | 'origin'>): Promise<number | undefined> {
    this.requireSamePlace({ ...written, account });
    const sources = await this.deps.catalog.sourcesFor(account, [written.uri], 'here');
    return this.findSize(parseFileSourceUri(sources, written.uri));
  }

  /** Writes all files of an export. A further attempt skips the files that have arrived. */
  async run(transfer: ExportTransfer, signal: AbortSignal): Promise<WrittenFile[]> {
    const written = new Map<string, WrittenFile>();
    for (let failures = 0; ;) {
      const before = written.size;
      try {
        transfer.onStatus({ isWriting: false, text: 'waiting for other exports to finish' });
        await this.slots.run(transfer.account, signal, () => this.attempt(transfer, written, signal));
        return [...written.values()];
      } catch (cause) {
        signal.throwIfAborted();
        if (!isTransient(cause)) throw cause;
        if (written.size > before) failures = 0;
        const delayMs = this.options.retryDelaysMs[failures++];
        const reason = describeError(cause);
        if (delayMs === undefined) throw exportErrors('gave-up', { attempts: failures, reason }, { cause });
        transfer.onStatus({ isWriting: false, text: `waiting to try again: ${reason.replace(/\.$/, '')}` });
        await sleep(this.deps.clock, delayMs, signal);
      }
    }
  }

  private async attempt(transfer: ExportTransfer, written: Map<string, WrittenFile>, signal: AbortSignal) {
    const { account, onStatus } = transfer;
    onStatus({ isWriting: true, text: 'preparing the export' });
    this.requireSamePlace(transfer);
    const view = await this.deps.log.view(account);
    const files = await transfer.listFiles();
    const locate = ({ path }: ExportedFile) =>
      this.locate(account, path ? `${transfer.uri}/${path}` : transfer.uri, 'file');
    // A name that the source cannot store fails the export before anything is written.
    const target = await this.locate(account, transfer.uri, 'folder');
    for (const { path } of files) checkWritable({ ...target, path: joinSourcePath(target.path, path) });
    for (const [index, file] of files.entries()) {
      if (written.has(file.path)) continue;
      signal.throwIfAborted();
      if (view.get('account', account)?.deleted) throw exportErrors('account-closed');
      // The user may lose access to the source during a long export.
      const location = await locate(file);
      const uri = formatFileSourceUri(location.source, location.path);
      const shown = `${files.length > 1 ? `file ${index + 1} of ${files.length}, ` : ''}${uri}`;
      const total = file.size === undefined ? '' : ` of ${formatGalaxySize(file.size)}`;
      let reportedAt = Number.NEGATIVE_INFINITY;
      const onProgress = (bytes: number) => {
        if (this.deps.clock.monotonic() - reportedAt < PROGRESS_INTERVAL_MS) return;
        reportedAt = this.deps.clock.monotonic();
        onStatus({ isWriting: true, text: `writing ${shown} (${formatGalaxySize(bytes)}${total})` });
      };
      onProgress(0);
      const arrived = { uri, size: await this.writeFile(transfer, file, location, { signal, onProgress }) };
      written.set(file.path, arrived);
      transfer.onWritten?.(arrived);
    }
  }

  /** Returns the file's size at the source. */
  private async writeFile(
    { id, account }: ExportTransfer,
    file: ExportedFile,
    location: FileSourceLocation,
    options: Pick<FileSourceWriteOptions, 'signal' | 'onProgress'>,
  ): Promise<number> {
    const { isHome, sourceDeps } = this.deps;
    const { signal } = options;
    let isSent = false;
    async function* open() {
      yield* file.open(signal);
      // The new home writes the file too, and would find its name taken.
      if (!isHome(account)) throw exportErrors('moving');
      isSent = true;
    }
    try {
      const { size } = await writeToFileSource(
        sourceDeps(),
        location,
        { open, size: file.size },
        { ...options, transferId: id },
      );
      // An attempt before a restart may have finished an archive whose data has changed since.
      if (isSent || file.isFixed) return size;
    } catch (error) {
      if (!isDomainError(error, 'file-sources/exists')) throw error;
    }
    // An identical file counts as arrived. A former home may have written it.
    const size = await this.findSize(location);
    if (size !== undefined && size === (file.size ?? size)) {
      const theirs = await computeDigest(readFromFileSource(sourceDeps(), location, { bytesMax: size, signal }));
      if (theirs === (await computeDigest(file.open(signal)))) return size;
    }
    throw fileSourceErrors('exists', { uri: formatFileSourceUri(location.source, location.path) });
  }

  private async findSize({ source, path }: FileSourceLocation): Promise<number | undefined> {
    const options = {
      recursive: false,
      includesArriving: true,
      query: posix.basename(path),
      offset: 0,
      limit: SIMILAR_NAMES_MAX,
    };
    try {
      const { entries } = await listFileSource(this.deps.sourceDeps(), { source, path: getParentPath(path) }, options);
      return entries.find((entry) => entry.path === path && !entry.isFolder)?.size;
    } catch (error) {
      if (isDomainError(error, 'file-sources/not-there')) return undefined;
      throw error;
    }
  }

  /** The origin can only forbid a write: a saved workflow or a script may have brought the URI to that node. */
  private requireSamePlace({ uri, origin, account }: Pick<ExportTransfer, 'uri' | 'origin' | 'account'>): void {
    if (isBareUri(uri) && !this.deps.isOwnInstitution(origin, account)) throw exportErrors('other-place', { uri });
  }
}

function isUserSource(uri: string): boolean {
  return uri.toLowerCase().startsWith(USER_SOURCE_SCHEME);
}

function isTransient(error: unknown): boolean {
  return isDomainError(error) && ['unavailable', 'timeout', 'doubtful'].includes(error.kind);
}

async function computeDigest(content: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of content) hash.update(chunk);
  return hash.digest('hex');
}
