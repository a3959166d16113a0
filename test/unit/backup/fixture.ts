/** A data folder with a real store, blob store and control socket, which can run or stand still, and a target beside it. */
import { createHash } from 'node:crypto';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { openBlobStore } from '../../../protocol/blobs/blob-store.js';
import { systemDisk } from '../../../protocol/blobs/disk.js';
import type { Bucket } from '../../../protocol/blobs/offsite.js';
import { settleBlobFolder } from '../../../protocol/blobs/shared-folder.js';
import type { BackupDeps } from '../../../protocol/ops/backup/copying.js';
import { prune } from '../../../protocol/ops/backup/prune.js';
import { type RestoreOptions, restore } from '../../../protocol/ops/backup/restore.js';
import { backupCommands } from '../../../protocol/ops/backup/service.js';
import { type BackupOptions, takeBackup } from '../../../protocol/ops/backup/take.js';
import { type Target, withTarget } from '../../../protocol/ops/backup/target.js';
import { verify } from '../../../protocol/ops/backup/verify.js';
import { type Clock, systemClock } from '../../../protocol/runtime/clock.js';
import { ControlServer } from '../../../protocol/runtime/control.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { openStore, type Store } from '../../../protocol/runtime/store/store.js';
import { scratchFolder } from '../../support/processes.js';

export const PEER = '12D3KooWExample';

/** The same for the same seed, and not to be packed. */
export function bytesOf(seed: string, length: number): Buffer {
  return createHash('shake256', { outputLength: length }).update(seed).digest();
}

export function flipByte(file: string): void {
  const bytes = readFileSync(file);
  const at = bytes.length >> 1;
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  chmodSync(file, 0o600);
  writeFileSync(file, bytes);
}

interface Setting {
  sharedFolder?: string;
  bucket?: Bucket;
  clock?: Clock;
}

export class Running {
  private isStopped = false;

  private constructor(
    private readonly folder: DataFolder,
    readonly store: Store,
    readonly blobs: BlobStore,
    private readonly control: ControlServer,
  ) {}

  static async on(path: string, { sharedFolder, bucket, clock = systemClock }: Setting = {}): Promise<Running> {
    const folder = DataFolder.open(path, 'node').lock('');
    const deps = { clock, log: silentLogger, random: systemRandom };
    const places = { dataFolder: path, sharedFolder: sharedFolder ?? null, peerId: PEER };
    const blobFolder = await settleBlobFolder(deps, places);
    const store = await openStore(folder.file('store'));
    folder.countStart();
    const options = { folder: blobFolder, minFreeBytes: 0, capacityBytes: null, cacheBytes: 0 };
    const blobs = await openBlobStore({ ...deps, store, bucket }, options);
    const commands = backupCommands({ ...deps, folder, store, blobs: () => blobs });
    const control = new ControlServer({ folder, log: silentLogger }, commands);
    await control.start();
    const running = new Running(folder, store, blobs, control);
    onTestFinished(() => running.stop());
    return running;
  }

  async put(seed: string, length = 1000): Promise<string> {
    async function* content() {
      yield bytesOf(seed, length);
    }
    return (await this.blobs.put(content())).blob;
  }

  async read(blob: string): Promise<Buffer> {
    const parts: Uint8Array[] = [];
    for await (const part of this.blobs.read(blob)) parts.push(part);
    return Buffer.concat(parts);
  }

  set(key: string, value: string | Uint8Array): Promise<void> {
    return this.store.commit([{ ns: 'things', key, value }]);
  }

  async things(): Promise<Record<string, string>> {
    const found: Record<string, string> = {};
    for await (const [key, value] of this.store.iterate('things')) found[key] = Buffer.from(value).toString('latin1');
    return found;
  }

  async stop(): Promise<void> {
    if (this.isStopped) return;
    this.isStopped = true;
    await this.control.stop();
    await this.blobs.stop?.();
    await this.store.close();
    this.folder.unlock();
  }
}

export class Site {
  readonly root: string;
  readonly data: string;
  readonly target: string;
  readonly restored: string;
  /** Awaited before each write of a backup or a restore, with what it is doing. */
  beforeWrite: (doing: string) => Promise<void> | void = () => {};
  private doing = '';

  constructor() {
    const scratch = scratchFolder('galaxy-backup-');
    onTestFinished(scratch.remove);
    this.root = scratch.path;
    this.data = join(this.root, 'data');
    this.target = join(this.root, 'target');
    this.restored = join(this.root, 'restored');
    DataFolder.create(this.data, { kind: 'node', peerId: PEER, storeId: 'ab'.repeat(16), createdAt: '2025-01-01' });
    this.write('node.key', 'the key');
  }

  readonly deps: BackupDeps = {
    clock: systemClock,
    random: systemRandom,
    signal: new AbortController().signal,
    progress: (doing) => {
      this.doing = doing;
    },
    disk: {
      freeBytes: systemDisk.freeBytes,
      write: async (...what) => {
        await this.beforeWrite(this.doing);
        await systemDisk.write(...what);
      },
    },
  };

  /** Has it done at the first write of that phase, while the backup or restore waits. */
  during(phase: string, work: () => Promise<unknown> | unknown): void {
    let done: Promise<unknown> | undefined;
    this.beforeWrite = async (doing) => {
      if (doing === phase) done ??= Promise.resolve().then(work);
      await done;
    };
  }

  write(path: string, content: string | Uint8Array, mode = 0o600): string {
    const file = join(this.data, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, content, { mode });
    return file;
  }

  start(setting?: Setting): Promise<Running> {
    return Running.on(this.data, setting);
  }

  backup(options: Partial<BackupOptions> = {}) {
    return takeBackup(this.deps, { folder: DataFolder.open(this.data, 'node'), target: this.target, ...options });
  }

  restore(options: Partial<RestoreOptions> = {}) {
    return this.with('read', (target) => restore(this.deps, target, { folder: this.restored, ...options }));
  }

  verify() {
    return this.with('read', async (target) => verify(this.deps, target, await target.ids()));
  }

  prune(keep: number) {
    return this.with('write', (target) => prune(this.deps, target, keep));
  }

  inTarget(area: 'blobs' | 'pieces', name: string): string {
    return join(this.target, area, name.slice(-2), name);
  }

  with<T>(use: 'read' | 'write', work: (target: Target) => Promise<T>): Promise<T> {
    return withTarget(this.deps, { path: this.target, kind: 'node', use }, work);
  }
}

export function memoryBucket(): Bucket & { objects: Map<string, Buffer> } {
  const objects = new Map<string, Buffer>();
  return {
    objects,
    put: async (name, file) => void objects.set(name, readFileSync(file)),
    read: async (name, { start, end }) => objects.get(name)?.subarray(start, end) ?? Promise.reject(new Error('404')),
    remove: async (name) => void objects.delete(name),
    has: async (name) => objects.has(name),
    async *list() {
      for (const name of [...objects.keys()].sort()) yield { name, size: objects.get(name)?.length ?? 0 };
    },
  };
}
