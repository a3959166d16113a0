/**
 * Simulates a power failure for a real folder. Each file reverts to its content at its last fsync, and each folder to
 * its entries at its last fsync. A file whose name was synced but whose content never was becomes empty.
 * All fsync calls of the process are intercepted, so the code under test needs no injected dependency. Linux only,
 * because /proc maps descriptors to paths. LevelDB syncs in native code: exclude its folder and use forgetful-db.ts.
 */
import fs from 'node:fs';
import { open } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join, sep } from 'node:path';

/** Identifies a file by its device and inode numbers. */
type InodeId = string;

interface SyncedState {
  /** Descriptor held open so that the inode number is not reused. */
  fd: number;
  mode: number;
  /** A file's synced content. */
  bytes?: Buffer;
  /** A folder's synced entries. */
  names?: Map<string, InodeId>;
}

export class PowerLossDisk {
  private readonly states = new Map<InodeId, SyncedState>();

  private constructor(
    private readonly root: string,
    private readonly except: readonly string[],
  ) {}

  /**
   * Starts tracking `root`, apart from the entries named in `except`. Existing content counts as synced. Call `release`
   * afterwards.
   */
  static async watch(root: string, except: readonly string[] = []): Promise<PowerLossDisk> {
    const disk = new PowerLossDisk(fs.realpathSync(root), except);
    disk.snapshotTree(disk.root);
    await listen(disk);
    return disk;
  }

  release(): void {
    unlisten(this);
    this.forget();
  }

  /**
   * Simulates the power failure by reverting the folder to its synced state. Code that used the folder must not
   * continue.
   */
  cut(): void {
    const top = this.states.get(getInodeId(fs.statSync(this.root)));
    const now = fs.readdirSync(this.root).filter((name) => !this.except.includes(name));
    for (const name of now) fs.rmSync(join(this.root, name), { recursive: true, force: true });
    this.restore(this.root, top);
    this.forget();
    this.snapshotTree(this.root);
  }

  /** Records that a file or folder was synced. */
  synced(path: string): void {
    if (!`${path}${sep}`.startsWith(`${this.root}${sep}`)) return;
    const [first = ''] = path.slice(this.root.length + 1).split(sep);
    if (this.except.includes(first) || !fs.existsSync(path)) return;
    this.snapshot(path);
  }

  private snapshot(path: string): InodeId {
    const stat = fs.statSync(path);
    const node = getInodeId(stat);
    const kept = this.states.get(node) ?? { fd: fs.openSync(path, 'r'), mode: stat.mode };
    kept.mode = stat.mode;
    if (stat.isDirectory()) {
      const names = fs.readdirSync(path).filter((name) => path !== this.root || !this.except.includes(name));
      const found = names.map((name) => [name, fs.lstatSync(join(path, name))] as const);
      kept.names = new Map(
        found.filter(([, one]) => one.isDirectory() || one.isFile()).map(([name, one]) => [name, getInodeId(one)]),
      );
      // Syncing a folder makes its children's names durable, but not their content.
      for (const [name, one] of found) this.recordName(join(path, name), one);
    } else kept.bytes = fs.readFileSync(path);
    this.states.set(node, kept);
    return node;
  }

  /** Records a file or folder whose name is durable but whose content is not yet. */
  private recordName(path: string, stat: fs.Stats): void {
    if (this.states.has(getInodeId(stat)) || !(stat.isDirectory() || stat.isFile())) return;
    const nothing = stat.isDirectory() ? { names: new Map<string, InodeId>() } : { bytes: Buffer.alloc(0) };
    this.states.set(getInodeId(stat), { fd: fs.openSync(path, 'r'), mode: stat.mode, ...nothing });
  }

  private snapshotTree(path: string): void {
    const kept = this.states.get(this.snapshot(path));
    for (const name of kept?.names?.keys() ?? []) this.snapshotTree(join(path, name));
  }

  private restore(folder: string, kept: SyncedState | undefined): void {
    for (const [name, node] of kept?.names ?? []) {
      const path = join(folder, name);
      const inner = this.states.get(node);
      if (inner?.names !== undefined) {
        fs.mkdirSync(path);
        this.restore(path, inner);
      } else fs.writeFileSync(path, inner?.bytes ?? '');
      if (inner !== undefined) fs.chmodSync(path, inner.mode & 0o7777);
    }
  }

  private forget(): void {
    for (const { fd } of this.states.values()) fs.closeSync(fd);
    this.states.clear();
  }
}

function getInodeId({ dev, ino }: fs.Stats): InodeId {
  return `${dev}:${ino}`;
}

const disks = new Set<PowerLossDisk>();
let unpatch = () => {};

function notifySynced(fd: number): void {
  const path = fs.readlinkSync(`/proc/self/fd/${fd}`);
  for (const disk of disks) disk.synced(path);
}

type Handle = Awaited<ReturnType<typeof open>>;

async function listen(disk: PowerLossDisk): Promise<void> {
  disks.add(disk);
  if (disks.size > 1) return;
  const handle = await open('/proc/self/stat', 'r');
  const handles = Object.getPrototypeOf(handle) as Pick<Handle, 'sync' | 'datasync'>;
  await handle.close();
  const { sync, datasync } = handles;
  const { fsyncSync, fdatasyncSync } = fs;
  const wrap = (real: () => Promise<void>) =>
    async function (this: Handle) {
      await real.call(this);
      notifySynced(this.fd);
    };
  const wrapSync = (real: (fd: number) => void) => (fd: number) => {
    real(fd);
    notifySynced(fd);
  };
  Object.assign(handles, { sync: wrap(sync), datasync: wrap(datasync) });
  Object.assign(fs, { fsyncSync: wrapSync(fsyncSync), fdatasyncSync: wrapSync(fdatasyncSync) });
  syncBuiltinESMExports();
  unpatch = () => {
    Object.assign(handles, { sync, datasync });
    Object.assign(fs, { fsyncSync, fdatasyncSync });
    syncBuiltinESMExports();
  };
}

function unlisten(disk: PowerLossDisk): void {
  if (disks.delete(disk) && disks.size === 0) unpatch();
}
