/** Writes one file through any driver: stages it, verifies its size and then commits it. */
import { raceWithAbortSignal, runWithTimeout, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { type FileSourceLocation, formatFileSourceUri } from './file-sources.js';
import { IdleDeadline } from './idle-deadline.js';
import type { FileSourceContent, FileSourceDeps, FileSourceWriter, MeteredContent } from './source-access.js';
import type { TransferRecord } from './transfer-record.js';

/** Long, because some servers assemble or scan a large file before they respond. */
export const WRITE_IDLE_MS = 5 * 60_000;
const DISCARD_MS = 15_000;
const SETTLE_MS = 3000;

export interface FileSourceWriteOptions {
  /** Must be the same when a transfer is repeated, and differ between transfers. It may cover several paths. */
  transferId: string;
  signal: AbortSignal;
  onProgress?: ((sent: number, size: number | undefined) => void) | undefined;
}

export interface WrittenSourceFile {
  size: number;
}

export class FileSourceWrite {
  constructor(
    private readonly deps: FileSourceDeps & { writer: FileSourceWriter; record: TransferRecord },
    private readonly location: FileSourceLocation,
    private readonly options: FileSourceWriteOptions & { partialName: string },
  ) {}

  async run(content: FileSourceContent): Promise<WrittenSourceFile> {
    const finishedSize = await this.findFinishedSize();
    if (finishedSize !== undefined) return { size: finishedSize };
    await this.begin();
    try {
      return { size: await this.transfer(content) };
    } catch (error) {
      await this.cleanUp();
      throw error;
    }
  }

  private get uri(): string {
    return formatFileSourceUri(this.location.source, this.location.path);
  }

  /** Returns the size if an earlier attempt has committed the file, and otherwise removes that attempt's leftover. */
  private async findFinishedSize(): Promise<number | undefined> {
    const { writer, record } = this.deps;
    const earlier = await record.read();
    if (earlier === undefined) return undefined;
    const [{ path }, { size }] = [this.location, earlier];
    const isUncommitted = await this.watch((signal) => writer.discard(path, signal));
    if (!isUncommitted && size !== undefined) {
      const found = await this.watch((signal) => writer.stat(path, signal));
      if (found?.isFolder === false && found.size === size) return size;
    }
    await record.clear();
    return undefined;
  }

  /** Checks that the name is free. The record is synced meanwhile, which takes about as long. */
  private async begin(): Promise<void> {
    const { writer, record } = this.deps;
    const recording = record.update({ partialName: this.options.partialName });
    const checking = this.watch((signal) => writer.stat(this.location.path, signal));
    await Promise.allSettled([recording, checking]);
    try {
      if (await checking) throw fileSourceErrors('exists', { uri: this.uri });
      await recording;
    } catch (error) {
      await record.clear().catch(() => {});
      throw error;
    }
  }

  private async transfer(content: FileSourceContent): Promise<number> {
    const { path } = this.location;
    const { writer, record } = this.deps;
    const size = await this.watch(async (signal, idle) => {
      const metered = meterContent(content, idle, this.options.onProgress);
      const stored = await writer.stage(path, metered, signal);
      const sent = metered.getCompleteSize();
      if (stored === sent) return stored;
      const reason =
        sent === undefined ? 'the transfer ended early' : `${stored} bytes were stored instead of ${sent} bytes`;
      throw fileSourceErrors('failed', { uri: this.uri, reason });
    });
    await record.update({ size });
    if (!(await this.watch((signal) => writer.commit(path, signal)))) {
      // A repeat must not mistake the other file for this transfer's.
      await record.update({ size: undefined });
      throw fileSourceErrors('exists', { uri: this.uri });
    }
    this.options.onProgress?.(size, size);
    return size;
  }

  /** Runs even after a cancellation. If it fails, the next attempt removes the leftover. */
  private async cleanUp(): Promise<void> {
    const { clock, writer, record, idleMs = DISCARD_MS } = this.deps;
    await runWithTimeout(clock, Math.min(idleMs, DISCARD_MS), undefined, async (signal) => {
      const isUncommitted = await raceWithAbortSignal(writer.discard(this.location.path, signal), signal);
      if (isUncommitted || (await record.read())?.size === undefined) await record.clear();
    }).catch(() => {});
  }

  /** Stops waiting at the deadline even if the work cannot be interrupted, as on a network disk that hangs. */
  private async watch<T>(work: (signal: AbortSignal, idle: IdleDeadline) => Promise<T>): Promise<T> {
    const { clock, idleMs = WRITE_IDLE_MS } = this.deps;
    this.options.signal.throwIfAborted();
    const idle = new IdleDeadline(clock, { idleMs, uri: this.uri, signal: this.options.signal });
    const working = work(idle.signal, idle);
    try {
      return await raceWithAbortSignal(working, idle.signal);
    } finally {
      idle.close();
      // Interrupted work must not create its partial file after the clean-up.
      if (idle.signal.aborted) await waitAtMost(clock, SETTLE_MS, Promise.allSettled([working]));
    }
  }
}

function meterContent(
  content: FileSourceContent,
  idle: IdleDeadline,
  onProgress: FileSourceWriteOptions['onProgress'],
): MeteredContent & { getCompleteSize(): number | undefined } {
  const { size } = content;
  let completeSize: number | undefined;
  const report: MeteredContent['report'] = (progress) => {
    idle.restart();
    if (progress !== undefined) onProgress?.(progress.sent, progress.size);
  };
  async function* read() {
    let bytes = 0;
    // A server finishes when it has the announced size, but the stream can still fail after its last byte.
    const heldBack: Uint8Array[] = [];
    const chunks = content.open()[Symbol.asyncIterator]();
    try {
      for (;;) {
        idle.restart('the data to export did not arrive');
        const next = await raceWithAbortSignal(chunks.next(), idle.signal);
        if (next.done) break;
        bytes += next.value.length;
        if (size !== undefined && bytes > size) throw new Error(`The data to export is longer than ${size} bytes.`);
        report({ sent: bytes, size });
        if (bytes === size) heldBack.push(next.value);
        else yield next.value;
      }
    } finally {
      // A stream that hangs cannot be closed until it continues.
      chunks.return?.().catch(() => {});
    }
    idle.restart();
    if (size !== undefined && bytes < size)
      throw new Error(`The data to export ended after ${bytes} of ${size} bytes.`);
    completeSize = bytes;
    yield* heldBack;
  }
  return { size, read, report, getCompleteSize: () => completeSize };
}
