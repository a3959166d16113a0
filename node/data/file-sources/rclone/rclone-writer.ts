/** Writes to a remote file source: uploads under a partial name, and then renames on the server. */
import { type FileHandle, open, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { z } from 'zod';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { parseUserJson } from '../../../../protocol/runtime/input/json.js';
import { KeyedMutex } from '../../../../protocol/runtime/waiting/keyed-mutex.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { formatFileSourceUri, type RemoteFileSource } from '../file-sources.js';
import type { FileSourceDeps, FileSourceStat, FileSourceWriter, MeteredContent } from '../source-access.js';
import { getParentPath, joinSourcePath } from '../source-paths.js';
import { WRITE_IDLE_MS } from '../source-write.js';
import { callRclone, ignoreMissing, listRemoteFolder, rejectRemoteLinks, statRemotePath } from './rclone-reader.js';
import { createScratchFolder, type RcloneCommand, type RemoteLocation, runRclone } from './rclone-run.js';
import { formatRemotePath } from './rclone-settings.js';

/** Shorter than the idle deadline of the write, so that the error names the queue. */
const WRITE_QUEUE_MS = WRITE_IDLE_MS - 30_000;
const SPACE_CHECK_BYTES = 32 * 2 ** 20;
/** More than rclone and Apache buffer in order to learn the size of a small upload. */
const TRIAL_BYTES = 256 * 1024;
/** rclone streams only to certain WebDAV vendors, and would then compare checksums and times that others lack. */
const WEBDAV_STREAMING = { settings: { vendor: 'owncloud' }, flags: ['--size-only', '--ignore-checksum'] };

const featuresSchema = z.object({ Features: z.object({ PutStream: z.boolean() }) });

/** rclone checks a name and then renames, so two transfers of this process must not do so at once. */
const commits = new KeyedMutex();

export class RcloneWriter implements FileSourceWriter {
  private stagedSize: number | undefined;

  constructor(
    private readonly deps: FileSourceDeps,
    private readonly source: RemoteFileSource,
    private readonly partialName: string,
  ) {}

  async stat(path: string, signal: AbortSignal): Promise<FileSourceStat | undefined> {
    if ((await rejectRemoteLinks(this.deps, this.locate(path), signal)).isMissing) return undefined;
    const found = await statRemotePath(this.deps, this.locate(path), signal);
    if (!found?.isFolder || this.source.connection.type !== 'rclone') return found;
    // Object stores report every free name as an empty folder.
    const inside = await listRemoteFolder(this.deps, this.locate(path), { recursive: false, signal }).catch(
      ignoreMissing,
    );
    return inside?.length ? found : undefined;
  }

  async stage(path: string, content: MeteredContent, signal: AbortSignal): Promise<number> {
    const file = await this.spoolIfNeeded(path, content, signal);
    try {
      const size = file === undefined ? content.size : (await file.stat()).size;
      const input = file
        ? { input: file.fd, onBytes: (bytes: number) => content.report({ sent: Math.min(bytes, size ?? bytes), size }) }
        : { input: content.read(), onBytes: () => content.report() };
      await this.upload(path, size, { ...input, signal });
    } finally {
      await file?.close();
    }
    const stored = await this.statPartial(path, signal);
    if (stored === undefined) throw this.error('failed', path, 'its server did not keep the uploaded file');
    this.stagedSize = stored.size;
    return stored.size;
  }

  commit(path: string, signal: AbortSignal): Promise<boolean> {
    const target = formatRemotePath(this.source, path);
    return commits.take(`${this.source.id} ${target}`, async () => {
      const args = [
        'moveto',
        '-v',
        '--ignore-existing',
        formatRemotePath(this.source, this.getPartialPath(path)),
        target,
      ];
      let isMoved = false;
      const onSuccess = (messages: readonly string[]) => {
        isMoved = messages.some((message) => message.startsWith('Moved (server-side)'));
      };
      await callRclone(this.deps, this.locate(path), args, { signal, onSuccess, idleMs: WRITE_IDLE_MS });
      if (isMoved) return true;
      // rclone also succeeds if it has skipped the file, or if an object store has nothing to move.
      if (await this.statPartial(path, signal)) return false;
      const found = await statRemotePath(this.deps, this.locate(path), signal);
      if (found?.isFolder === false && found.size === this.stagedSize) return true;
      throw this.error('failed', path, 'its server did not keep the uploaded file');
    });
  }

  async discard(path: string, signal: AbortSignal): Promise<boolean> {
    if ((await this.statPartial(path, signal)) === undefined) return false;
    const args = ['deletefile', formatRemotePath(this.source, this.getPartialPath(path))];
    await callRclone(this.deps, this.locate(path), args, { signal }).catch(ignoreMissing);
    return true;
  }

  private async upload(
    path: string,
    size: number | undefined,
    more: Pick<RcloneCommand, 'input' | 'onBytes'> & { signal: AbortSignal },
  ): Promise<void> {
    const target = formatRemotePath(this.source, this.getPartialPath(path));
    const unsized = this.source.connection.type === 'webdav' ? WEBDAV_STREAMING : { settings: {}, flags: [] };
    const { settings, flags } = size === undefined ? unsized : { settings: {}, flags: [`--size=${size}`] };
    const command = { ...more, args: ['rcat', ...flags, target], settings, kind: 'transfer' as const };
    // The idle deadline of the write passes first, because it can tell whether the content or the server is late.
    const limits = { queueMs: WRITE_QUEUE_MS, idleMs: (this.deps.idleMs ?? WRITE_IDLE_MS) + 1000 };
    for await (const _ of runRclone(this.deps, this.locate(path), { ...command, ...limits }));
  }

  /** Whether the server accepts content of unknown size. Otherwise rclone would spool it, whatever the free space. */
  private async canStream(path: string, signal: AbortSignal): Promise<boolean> {
    const { type } = this.source.connection;
    if (type === 'rclone') {
      const args = ['backend', 'features', formatRemotePath(this.source, '')];
      const output = await callRclone(this.deps, this.locate(path), args, { signal });
      return featuresSchema.parse(parseUserJson(output, "rclone's list of features")).Features.PutStream;
    }
    if (type !== 'webdav') return true;
    // Some servers reject such an upload, and PHP behind FastCGI stores an empty file, which rclone notices.
    try {
      await this.upload(path, undefined, { input: Readable.from([Buffer.alloc(TRIAL_BYTES)]), signal });
      return true;
    } catch (error) {
      if (isDomainError(error, 'file-sources/failed') || isDomainError(error, 'file-sources/down')) return false;
      throw error;
    }
  }

  /** Assembles content of unknown size in a local file for rclone to read, unless the server accepts a stream. */
  private async spoolIfNeeded(
    path: string,
    content: MeteredContent,
    signal: AbortSignal,
  ): Promise<FileHandle | undefined> {
    if (content.size !== undefined || (await this.canStream(path, signal))) return undefined;
    const folder = await createScratchFolder(this.deps);
    // The file has no name while it is in use, so a crash frees its space.
    const spool = await open(join(folder, 'spool'), 'wx+').finally(() => rm(folder, { recursive: true }));
    try {
      await this.fillSpool(spool, path, content);
      return spool;
    } catch (error) {
      await spool.close();
      throw error;
    }
  }

  private async fillSpool(spool: FileHandle, path: string, content: MeteredContent): Promise<void> {
    const { stateFolder = '', minFreeBytes = 0 } = this.deps;
    let [position, checkedUntil] = [0, 0];
    for await (const chunk of content.read()) {
      if (position >= checkedUntil) {
        const { bavail, bsize } = await statfs(stateFolder);
        if (bavail * bsize < minFreeBytes + SPACE_CHECK_BYTES)
          throw this.error('full', path, "the file must be assembled on this node's disk first, which is too full");
        checkedUntil = position + SPACE_CHECK_BYTES;
      }
      // Writing at explicit positions leaves the descriptor at the start, where rclone must begin.
      for (let done = 0; done < chunk.length; )
        done += (await spool.write(chunk, done, chunk.length - done, position + done)).bytesWritten;
      position += chunk.length;
    }
  }

  private async statPartial(path: string, signal: AbortSignal): Promise<FileSourceStat | undefined> {
    const found = await statRemotePath(this.deps, this.locate(path), signal, this.getPartialPath(path));
    return found?.isFolder ? undefined : found;
  }

  private getPartialPath(path: string): string {
    return joinSourcePath(getParentPath(path), this.partialName);
  }

  private locate(path: string): RemoteLocation {
    return { source: this.source, path };
  }

  private error(name: 'failed' | 'full', path: string, reason: string): Error {
    return fileSourceErrors(name, { uri: formatFileSourceUri(this.source, path), reason });
  }
}

export async function createRemoteFolder(
  deps: FileSourceDeps,
  location: RemoteLocation,
  signal: AbortSignal,
): Promise<void> {
  await rejectRemoteLinks(deps, location, signal);
  await callRclone(deps, location, ['mkdir', formatRemotePath(location.source, location.path)], { signal });
}
