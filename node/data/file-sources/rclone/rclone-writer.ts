/** Writes to a remote file source: uploads under a partial name, and then renames on the server. */
import { type FileHandle, open, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { z } from 'zod';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { LruCache } from '../../../../protocol/runtime/lru-cache.js';
import { KeyedMutex } from '../../../../protocol/runtime/waiting/keyed-mutex.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { formatFileSourceUri, type RemoteFileSource } from '../file-sources.js';
import { planNextcloudUpload } from '../nextcloud-upload.js';
import type { FileSourceDeps, FileSourceStat, FileSourceWriter, MeteredContent } from '../source-access.js';
import { getParentPath, joinSourcePath } from '../source-paths.js';
import { WRITE_IDLE_MS } from '../source-write.js';
import { BROKEN_UPLOAD, SIZE_REJECTED } from './rclone-failures.js';
import { type RcloneCommand, type RcloneLimits, runRclone } from './rclone-run.js';
import { ROOT_REMOTE } from './rclone-session.js';
import { fitsSession, formatRemotePath, hasLogins, type RemoteSettings } from './rclone-settings.js';
import { createScratchFolder, type RemoteLocation } from './rclone-setup.js';
import { askRemote, type RemoteEntries } from './remote-entries.js';
import { useSession } from './session-pool.js';

/** Shorter than the idle deadline of the write, so that the error names the queue. */
const WRITE_QUEUE_MS = WRITE_IDLE_MS - 30_000;
const SPACE_CHECK_BYTES = 32 * 2 ** 20;
/** More than rclone and Apache buffer in order to learn the size of a small upload. */
const TRIAL_BYTES = 256 * 1024;
/** rclone streams only to certain WebDAV vendors, and would then compare checksums and times that others lack. */
const WEBDAV_STREAMING = { settings: { vendor: 'owncloud' }, flags: ['--size-only', '--ignore-checksum'] };
/** nginx's default limit for a request. */
const UNCHUNKED_BYTES_MAX = 2 ** 20;
const WITHOUT_TLS13 = { disable_tls13: 'true' };

const featuresSchema = z.object({ Features: z.object({ PutStream: z.boolean() }) });

/** rclone checks a name and then renames, so two transfers of this process must not do so at once. */
const commits = new KeyedMutex();
/** The FTP servers that have broken off an upload with TLS 1.3, and then accepted it with TLS 1.2. */
const tls12Servers = new LruCache<string, true>(1000);

export class RcloneWriter implements FileSourceWriter {
  constructor(
    private readonly deps: FileSourceDeps,
    private readonly source: RemoteFileSource,
    private readonly partialName: string,
  ) {}

  stat(path: string, signal: AbortSignal): Promise<FileSourceStat | undefined> {
    return this.ask(path, signal, async (remote) => {
      if ((await remote.rejectLinks(getParentPath(path))).isMissing) return undefined;
      const found = await remote.stat(path);
      if (found !== undefined) await remote.rejectLinks(path);
      if (!found?.isFolder || this.source.connection.type !== 'rclone') return found;
      // Object stores report every free name as an empty folder.
      return (await remote.list(path))?.length ? found : undefined;
    });
  }

  async stage(path: string, content: MeteredContent, signal: AbortSignal): Promise<number> {
    const isSmall = content.size !== undefined && content.size <= UNCHUNKED_BYTES_MAX;
    if (isSmall || !(await this.sendInChunks(path, content, signal))) {
      await this.sendWhole(path, content, signal).catch(async (error: unknown) => {
        if (!isDomainError(error, 'file-sources/full') || error.data.reason !== SIZE_REJECTED) throw error;
        if (isSmall && (await this.sendInChunks(path, content, signal))) return;
        throw this.error('too-large', path, 'it accepts no file of this size');
      });
    }
    const stored = await this.statPartial(path, signal);
    if (stored === undefined) throw this.error('failed', path, 'its server did not keep the uploaded file');
    return stored.size;
  }

  commit(path: string, signal: AbortSignal): Promise<boolean> {
    const partial = this.getPartialPath(path);
    const options = { signal, idleMs: WRITE_IDLE_MS, isRepeatable: false };
    return commits.take(`${this.source.id} ${formatRemotePath(this.source, path)}`, () =>
      askRemote(this.deps, this.locate(path), options, async (remote) => {
        await remote.call('movefile', { srcFs: ROOT_REMOTE, srcRemote: partial, dstFs: ROOT_REMOTE, dstRemote: path });
        // rclone also succeeds if it has skipped the file because the name is taken.
        return (await remote.findFile(partial)) === undefined;
      }),
    );
  }

  async discard(path: string, signal: AbortSignal): Promise<boolean> {
    const partial = this.getPartialPath(path);
    const isStaged = (await this.statPartial(path, signal)) !== undefined;
    if (isStaged)
      await this.ask(path, signal, (remote) => remote.call('deletefile', { remote: partial })).catch(
        (error: unknown) => {
          if (!isDomainError(error, 'file-sources/not-there')) throw error;
        },
      );
    // Nextcloud removes abandoned chunks itself after a day.
    await planNextcloudUpload(this.deps, this.locate(path), partial)
      ?.discard(signal)
      .catch(() => {});
    return isStaged;
  }

  /** Returns false if the server accepts no chunks. */
  private async sendInChunks(path: string, content: MeteredContent, signal: AbortSignal): Promise<boolean> {
    const upload = planNextcloudUpload(this.deps, this.locate(path), this.getPartialPath(path));
    if (!(await upload?.begin(signal))) return false;
    await this.ask(path, signal, (remote) => remote.call('mkdir', { remote: getParentPath(path) }));
    await upload?.send(content, async () => (await this.statPartial(path, signal))?.size, signal);
    return true;
  }

  private async sendWhole(path: string, content: MeteredContent, signal: AbortSignal): Promise<void> {
    const { source } = this;
    if (!fitsSession(source, content.size)) return this.sendByCommand(path, content, signal);
    const send = (settings: RemoteSettings) =>
      useSession(this.deps, this.locate(path), { ...this.getUploadLimits(signal), settings }, (session, idle) => {
        // The write's own deadline follows the content.
        idle.pause();
        return session.upload(this.getPartialPath(path), content.read(), hasLogins(source) ? 0 : (content.size ?? 0));
      });
    if (source.connection.type !== 'ftp' || !source.connection.tls) return send({});
    const server = `${source.connection.host} ${source.connection.port}`;
    if (tls12Servers.get(server))
      return send(WITHOUT_TLS13).catch((error: unknown) => {
        // The server may require TLS 1.3 by now.
        if (!isDomainError(error, 'file-sources/failed')) throw error;
        tls12Servers.delete(server);
        return send({});
      });
    // With TLS 1.3, vsftpd often loses the end of rclone's uploads.
    await send({}).catch(async (error: unknown) => {
      if (!isDomainError(error, 'file-sources/down') || error.data.reason !== BROKEN_UPLOAD) throw error;
      await send(WITHOUT_TLS13).catch(() => Promise.reject(error));
      tls12Servers.set(server, true);
    });
  }

  private async sendByCommand(path: string, content: MeteredContent, signal: AbortSignal): Promise<void> {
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
  }

  private async upload(
    path: string,
    size: number | undefined,
    more: Pick<RcloneCommand, 'input' | 'onBytes'> & { signal: AbortSignal },
  ): Promise<void> {
    const target = formatRemotePath(this.source, this.getPartialPath(path));
    const unsized = this.source.connection.type === 'webdav' ? WEBDAV_STREAMING : { settings: {}, flags: [] };
    const { settings, flags } = size === undefined ? unsized : { settings: {}, flags: [`--size=${size}`] };
    const command = { ...more, ...this.getUploadLimits(more.signal), args: ['rcat', ...flags, target], settings };
    for await (const _ of runRclone(this.deps, this.locate(path), command));
  }

  /** The idle deadline of the write passes first, because it can tell whether the content or the server is late. */
  private getUploadLimits(signal: AbortSignal): RcloneLimits {
    return { kind: 'transfer', signal, queueMs: WRITE_QUEUE_MS, idleMs: (this.deps.idleMs ?? WRITE_IDLE_MS) + 1000 };
  }

  /** Whether the server accepts content of unknown size. Otherwise rclone would spool it, whatever the free space. */
  private async canStream(path: string, signal: AbortSignal): Promise<boolean> {
    if (this.source.connection.type === 'rclone')
      return featuresSchema.parse(await this.ask(path, signal, (remote) => remote.call('fsinfo', {}))).Features
        .PutStream;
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
      for (let done = 0; done < chunk.length;)
        done += (await spool.write(chunk, done, chunk.length - done, position + done)).bytesWritten;
      position += chunk.length;
    }
  }

  private statPartial(path: string, signal: AbortSignal): Promise<FileSourceStat | undefined> {
    return this.ask(path, signal, (remote) => remote.findFile(this.getPartialPath(path)));
  }

  private ask<T>(path: string, signal: AbortSignal, work: (remote: RemoteEntries) => Promise<T>): Promise<T> {
    return askRemote(this.deps, this.locate(path), { signal }, work);
  }

  private getPartialPath(path: string): string {
    return joinSourcePath(getParentPath(path), this.partialName);
  }

  private locate(path: string): RemoteLocation {
    return { source: this.source, path };
  }

  private error(name: 'failed' | 'full' | 'too-large', path: string, reason: string): Error {
    return fileSourceErrors(name, { uri: formatFileSourceUri(this.source, path), reason });
  }
}

export async function createRemoteFolder(
  deps: FileSourceDeps,
  location: RemoteLocation,
  signal: AbortSignal,
): Promise<void> {
  await askRemote(deps, location, { signal }, async (remote) => {
    await remote.rejectLinks(location.path);
    await remote.call('mkdir', { remote: location.path });
  });
}
