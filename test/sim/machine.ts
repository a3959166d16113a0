/**
 * A simulated machine: a wall clock, a disk, a network address, and at most one process. Killing the process cancels
 * its timers, closes its connections and blocks its disk. The data folder is also renamed, because some of its promises
 * may still run.
 */

import { setMaxListeners } from 'node:events';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { hashSync, verifySync } from '@node-rs/argon2';
import type { PasswordHasher } from '../../node/accounts/auth/passwords.js';
import { SMALL_BLOB_CONTENT_DB_NAMESPACE } from '../../protocol/blobs/blob-index.js';
import { type BlobStoreOptions, openBlobStore } from '../../protocol/blobs/blob-store.js';
import { type DiskOperations, systemDisk } from '../../protocol/blobs/disk.js';
import { keyRangeUnder } from '../../protocol/log/namespaces.js';
import type { DuckDbRunner } from '../../protocol/ops/usage/engine.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { type Logger, withTaskMonitor } from '../../protocol/runtime/logging/logger.js';
import type { P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import {
  type KeyValueStore,
  type KeyValueStoreFactory,
  type KeyValueWriteOp,
  keyValueStoreErrors,
} from '../../protocol/runtime/store/store.js';
import { PowerLossDisk } from '../support/forgetful-disk.js';
import { MemoryStore, MemoryStoreRows } from '../support/memory-store.js';
import type { SimNetwork } from './network.js';
import type { SimRandom } from './random.js';
import { TaskFaults } from './task-faults.js';
import { MachineClock, type VirtualTime } from './time.js';
import type { SimTrace } from './trace.js';

export interface SimEnvironment {
  time: VirtualTime;
  network: SimNetwork;
  trace: SimTrace;
  /** Parent folder of all machines' data folders. */
  folder: string;
}

/** An expected request failure in a simulation, such as the process exiting while the caller waits. */
export class SimUnavailableError extends Error {}

export class SimProcess {
  private readonly controller = new AbortController();
  readonly clock: MachineClock;

  constructor(time: VirtualTime, calendar: { offsetMs: number }) {
    this.clock = new MachineClock(time, calendar);
    // Every request in progress listens for the process's exit.
    setMaxListeners(0, this.signal);
  }

  get signal(): AbortSignal {
    return this.controller.signal;
  }

  get isGone(): boolean {
    return this.signal.aborted;
  }

  end(): void {
    this.clock.stop();
    this.controller.abort(new SimUnavailableError('the process has exited'));
  }

  /** Settles with `work`, or rejects if the process exits first, as a remote caller would observe. */
  answer<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.isGone) return reject(this.signal.reason);
      const onGone = () => reject(this.signal.reason);
      this.signal.addEventListener('abort', onGone, { once: true });
      work.then(resolve, reject).finally(() => this.signal.removeEventListener('abort', onGone));
    });
  }
}

export interface SimMachineBackup {
  rows: MemoryStoreRows;
  folder: string;
}

export interface SimAddedDisk {
  path: string;
  /** The node's subfolder. */
  root: string;
  /** Whether writes fail although the disk reports free space. */
  isRefusing: boolean;
}

const ADDED_DISK_BYTES = 2 ** 40;

export abstract class SimMachine {
  readonly calendar = { offsetMs: 0 };
  readonly tasks = new TaskFaults();
  /** Range for the duration of one store write. */
  diskMs = { min: 0, max: 3 };
  /** If set before a start, the lag that the process measures. Virtual timers are never late by themselves. */
  lagMs: number | undefined;
  isFull = false;
  /** The added disks, by decreasing free space. A power cut loses nothing on them. */
  readonly disks: SimAddedDisk[] = [];
  /** Whether the process crashes at its next write, which may or may not reach the disk. */
  diesAtWrite = false;
  onDeath: () => void = () => {};
  /** Called when the process begins a write to its store. */
  onCommit: (ops: readonly KeyValueWriteOp[]) => void = () => {};
  /** Time at which the data folder was last restored from a backup, or -1. */
  restoredAt = -1;
  protected process: SimProcess | undefined;
  private rows = new MemoryStoreRows();
  private generation = 0;

  constructor(
    readonly name: string,
    readonly address: string,
    protected readonly world: SimEnvironment,
    protected readonly chance: SimRandom,
  ) {}

  get isRunning(): boolean {
    return this.process !== undefined;
  }

  get folder(): string {
    return `${this.world.folder}/${this.name}.${this.generation}`;
  }

  get timers(): number {
    return this.process?.clock.timers ?? 0;
  }

  abstract start(): Promise<void>;

  hasRow(ns: string, key: string): boolean {
    return this.rows.get(ns, key) !== undefined;
  }

  rowsOf(ns: string): Record<string, string> {
    return Object.fromEntries(
      this.rows.range(ns, {}).map(([key, value]) => [key, Buffer.from(value).toString('latin1')]),
    );
  }

  hasRowsBelow(ns: string, parent: string): boolean {
    return this.rows.range(ns, keyRangeUnder(parent)).length > 0;
  }

  /** Whether the disk has the blob, as a file or as a store row from which the next start recreates the file. */
  hasBlob(blob: string): boolean {
    return this.hasFile(blob) || this.hasRow(SMALL_BLOB_CONTENT_DB_NAMESPACE, blob);
  }

  hasFile(blob: string): boolean {
    return existsSync(this.pathOf(blob));
  }

  /** Returns a snapshot of the rows and blobs that are currently on the disk. */
  inventory(): Pick<SimMachine, 'hasRow' | 'hasBlob'> {
    const rows = this.rows.copy();
    const folder = `${this.folder}/blobs`;
    const paths = existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : [];
    const names = new Set(paths.map((path) => basename(path)));
    const hasRow = (ns: string, key: string) => rows.get(ns, key) !== undefined;
    return { hasRow, hasBlob: (blob) => names.has(blob) || hasRow(SMALL_BLOB_CONTENT_DB_NAMESPACE, blob) };
  }

  readBlob(blob: string): Buffer | undefined {
    return this.hasFile(blob) ? readFileSync(this.pathOf(blob)) : undefined;
  }

  /** Flips a random bit in a blob's file, and returns the original content. */
  flipBit(blob: string, chance: SimRandom): Buffer {
    const path = this.pathOf(blob);
    const original = readFileSync(path);
    const bytes = Buffer.from(original);
    const at = chance.int(0, bytes.length);
    bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << chance.int(0, 8)), at);
    chmodSync(path, 0o644);
    writeFileSync(path, bytes);
    chmodSync(path, 0o444);
    this.disk?.synced(path);
    return original;
  }

  /** Simulates SIGKILL: the process exits and the operating system closes its connections. */
  kill(): void {
    this.end(true);
  }

  /** Simulates a power failure: peers are not notified, and unsynced writes are lost. */
  cutPower(): void {
    if (this.isRunning) this.disk?.cut();
    this.end(false);
  }

  /** Stops the machine and destroys all data on its disk. */
  burn(): void {
    this.end(false);
    this.rows = new MemoryStoreRows();
    for (const { path } of this.disks.splice(0)) rmSync(path, { recursive: true });
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Backs up the store and the data folder, replacing any earlier backup of the same name. */
  backUp(name = 'backup'): SimMachineBackup {
    const folder = join(this.world.folder, `${name} of ${this.name}`);
    rmSync(folder, { recursive: true, force: true });
    cpSync(this.folder, folder, { recursive: true, preserveTimestamps: true });
    return { rows: this.rows.copy(), folder };
  }

  /** Replaces the store and the data folder with a backup. */
  restore({ rows, folder }: SimMachineBackup): void {
    this.rows = rows.copy();
    this.restoredAt = this.world.time.now;
    rmSync(this.folder, { recursive: true, force: true });
    cpSync(folder, this.folder, { recursive: true, preserveTimestamps: true });
  }

  protected end(notifiesPeers: boolean): void {
    if (this.process === undefined) return;
    const gone = this.process;
    this.process = undefined;
    this.disk?.release();
    this.disk = undefined;
    this.rows = this.rows.copy();
    this.moveFolder();
    this.exitNotifiesPeers = notifiesPeers;
    gone.end();
  }

  private exitNotifiesPeers = true;
  private disk: PowerLossDisk | undefined;

  private pathOf(blob: string): string {
    const fileIn = (root: string) => `${root}/${blob.slice(-2)}/${blob}`;
    return this.disks.map(({ root }) => fileIn(root)).find(existsSync) ?? fileIn(`${this.folder}/blobs`);
  }

  /** Renames the data folder, so that leftover callbacks of the killed process cannot change it. */
  private moveFolder(): void {
    const before = this.folder;
    this.generation += 1;
    if (existsSync(before)) renameSync(before, this.folder);
    else mkdirSync(this.folder, { recursive: true });
  }

  protected async begin(): Promise<SimProcess> {
    if (this.process !== undefined) throw new Error(`${this.name} is already running`);
    const process = new SimProcess(this.world.time, this.calendar);
    this.process = process;
    this.disk = await PowerLossDisk.watch(this.folder);
    return process;
  }

  /** Returns the simulated runtime dependencies for a program on this machine. */
  protected surroundings(process: SimProcess): {
    clock: Clock;
    random: SimRandom;
    logger: Logger;
    createHost: P2pHostFactory;
    stores: KeyValueStoreFactory;
    openBlobs: typeof openBlobStore;
    hasher: PasswordHasher;
    runDuckDb: DuckDbRunner;
  } {
    const { network, trace } = this.world;
    const lagMeter = this.lagMs === undefined ? {} : { lagMs: () => this.lagMs ?? 0 };
    return {
      clock: Object.assign(process.clock, lagMeter),
      random: this.chance,
      logger: withTaskMonitor(trace.logger(this.name, process.signal), this.tasks.createMonitor()),
      createHost: network.hosts(this.name, process.signal, () => this.exitNotifiesPeers),
      stores: this.stores(process),
      openBlobs: (deps, options) => openBlobStore({ ...deps, disk: this.blobDisk(process) }, withTinyIndex(options)),
      hasher: {
        hash: async (password, cost) => hashSync(password, { ...cost, salt: this.chance.bytes(16) }),
        verify: async (passwordHash, password) => verifySync(passwordHash, password),
      },
      // Virtual time would not wait for a real process. No simulation reads the usage tables, so a merge keeps no rows.
      runDuckDb: async (request) => {
        if ('merge' in request) return { result: [] };
        throw new Error('usage queries are not available in the simulator');
      },
    };
  }

  private blobDisk(process: SimProcess): DiskOperations {
    const orDie = async (work: () => Promise<void>) => {
      if (process.isGone) return new Promise<void>(() => {});
      if (!this.diesAtWrite) return work();
      const isDone = this.chance.is(0.5);
      if (isDone) await work();
      return this.die(process, `a file write that was ${isDone ? '' : 'not '}completed`);
    };
    const write = async (work: () => Promise<void>, isRefused = false) => {
      if (this.isFull || isRefused) throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
      await orDie(work);
    };
    const isOnRefusingDisk = (fd: number) =>
      this.disks.some(({ root, isRefusing }) => isRefusing && readlinkSync(`/proc/self/fd/${fd}`).startsWith(root));
    return {
      freeBytes: (folder) => (this.isFull ? 0 : systemDisk.freeBytes(folder)),
      write: (file, ...rest) => write(() => systemDisk.write(file, ...rest), isOnRefusingDisk(file.fd)),
      create: (...given) => write(() => systemDisk.create(...given)),
      syncFolder: (folder) => orDie(() => systemDisk.syncFolder(folder)),
      measure: async (folder) => {
        const index = this.disks.findIndex(({ path }) => folder.startsWith(path));
        // Any other added folder is always full, because the checks would not find its files.
        if (index < 0) return { device: Number(folder.startsWith(`${this.folder}/`)), sizeBytes: 0, freeBytes: 0 };
        const sizeBytes = ADDED_DISK_BYTES / (index + 1);
        return { device: index + 2, sizeBytes, freeBytes: this.isFull ? 0 : sizeBytes };
      },
    };
  }

  /** Crashes the process during a write. The returned promise never settles, so the caller never resumes. */
  private die(process: SimProcess, at: string): Promise<void> {
    if (!process.isGone) {
      this.diesAtWrite = false;
      this.world.trace.step(`${this.name} crashes during ${at}`);
      this.kill();
      this.onDeath();
    }
    return new Promise(() => {});
  }

  private stores(process: SimProcess): KeyValueStoreFactory {
    const { rows } = this;
    let open: KeyValueStore | undefined;
    return {
      refuseDamaged: () => {},
      open: async (folder) => {
        if (open !== undefined) throw keyValueStoreErrors('locked', { folder });
        open = new MemoryStore(rows, (save) => this.write(process, folder, save));
        const commit = open.commit.bind(open);
        open.commit = (ops, ...rest) => {
          if (!process.isGone) this.onCommit(ops);
          return commit(ops, ...rest);
        };
        return open;
      },
    };
  }

  private async write(process: SimProcess, folder: string, save: () => void): Promise<void> {
    const { chance } = this;
    await new Promise<void>((resolve) =>
      process.clock.after(chance.int(this.diskMs.min, this.diskMs.max + 1), resolve),
    );
    if (this.isFull) throw keyValueStoreErrors('full', { folder });
    if (this.diesAtWrite) {
      const isSaved = chance.is(0.5);
      if (isSaved) save();
      return this.die(process, `a store write that was ${isSaved ? '' : 'not '}saved`);
    }
    save();
  }
}

/** Makes a few files behave like millions: records leave the cache, and folders are compared while the store serves. */
function withTinyIndex(options: BlobStoreOptions): BlobStoreOptions {
  const indexLimits = { cachedRecords: 8, pageSize: 4, listedDamages: 2, smallStoreRecords: 2, pauseMs: 50 };
  // Live options change in place, which a copy would miss.
  return Object.assign(options, { indexLimits });
}
