/**
 * A folder on a machine whose power can be cut. Then it holds what was synced: a file the bytes that it had at its last
 * fsync, a folder the names that it had at its own. A file whose name was synced and whose bytes never were is empty.
 *
 * It listens to every fsync of this process (of file handles, and `fsyncSync`), so that nothing has to be handed to the
 * code under test, and one whole node or many can stand on such disks. The files are real. Linux only: /proc tells which
 * file was synced. LevelDB syncs by itself: its folder is left out, and forgets by forgetful-db.ts.
 */
import fs from 'node:fs';
import { open } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join, sep } from 'node:path';

/** Device and inode. */
type Node = string;

interface Kept {
  /** Open, so that no other file gets the number. */
  fd: number;
  mode: number;
  /** What a file holds. */
  bytes?: Buffer;
  /** What a folder holds. */
  names?: Map<string, Node>;
}

export class ForgetfulDisk {
  private readonly kept = new Map<Node, Kept>();

  private constructor(
    private readonly root: string,
    private readonly except: readonly string[],
  ) {}

  /** What is there counts as synced. `except`: names in `root` that it does not touch. `release` it in the end. */
  static async watch(root: string, except: readonly string[] = []): Promise<ForgetfulDisk> {
    const disk = new ForgetfulDisk(fs.realpathSync(root), except);
    disk.keepAll(disk.root);
    await listen(disk);
    return disk;
  }

  release(): void {
    unlisten(this);
    this.forget();
  }

  /** The power is cut. Nothing of the process that used the folder may go on. */
  cut(): void {
    const top = this.kept.get(nodeOf(fs.statSync(this.root)));
    const now = fs.readdirSync(this.root).filter((name) => !this.except.includes(name));
    for (const name of now) fs.rmSync(join(this.root, name), { recursive: true, force: true });
    this.restore(this.root, top);
    this.forget();
    this.keepAll(this.root);
  }

  /** A file or folder of this process was synced. */
  synced(path: string): void {
    if (!`${path}${sep}`.startsWith(`${this.root}${sep}`)) return;
    const [first = ''] = path.slice(this.root.length + 1).split(sep);
    if (this.except.includes(first) || !fs.existsSync(path)) return;
    this.keep(path);
  }

  private keep(path: string): Node {
    const stat = fs.statSync(path);
    const node = nodeOf(stat);
    const kept = this.kept.get(node) ?? { fd: fs.openSync(path, 'r'), mode: stat.mode };
    kept.mode = stat.mode;
    if (stat.isDirectory()) {
      const names = fs.readdirSync(path).filter((name) => path !== this.root || !this.except.includes(name));
      const found = names.map((name) => [name, fs.lstatSync(join(path, name))] as const);
      kept.names = new Map(
        found.filter(([, one]) => one.isDirectory() || one.isFile()).map(([name, one]) => [name, nodeOf(one)]),
      );
      // A folder in it exists from now on, with nothing that is known to be in it.
      for (const [name, one] of found) this.know(join(path, name), one);
    } else kept.bytes = fs.readFileSync(path);
    this.kept.set(node, kept);
    return node;
  }

  /** Its name is durable, what it holds is not yet. */
  private know(path: string, stat: fs.Stats): void {
    if (this.kept.has(nodeOf(stat)) || !(stat.isDirectory() || stat.isFile())) return;
    const nothing = stat.isDirectory() ? { names: new Map<string, Node>() } : { bytes: Buffer.alloc(0) };
    this.kept.set(nodeOf(stat), { fd: fs.openSync(path, 'r'), mode: stat.mode, ...nothing });
  }

  private keepAll(path: string): void {
    const kept = this.kept.get(this.keep(path));
    for (const name of kept?.names?.keys() ?? []) this.keepAll(join(path, name));
  }

  private restore(folder: string, kept: Kept | undefined): void {
    for (const [name, node] of kept?.names ?? []) {
      const path = join(folder, name);
      const inner = this.kept.get(node);
      if (inner?.names !== undefined) {
        fs.mkdirSync(path);
        this.restore(path, inner);
      } else fs.writeFileSync(path, inner?.bytes ?? '');
      if (inner !== undefined) fs.chmodSync(path, inner.mode & 0o7777);
    }
  }

  private forget(): void {
    for (const { fd } of this.kept.values()) fs.closeSync(fd);
    this.kept.clear();
  }
}

function nodeOf({ dev, ino }: fs.Stats): Node {
  return `${dev}:${ino}`;
}

const disks = new Set<ForgetfulDisk>();
let unpatch = () => {};

function tell(fd: number): void {
  const path = fs.readlinkSync(`/proc/self/fd/${fd}`);
  for (const disk of disks) disk.synced(path);
}

type Handle = Awaited<ReturnType<typeof open>>;

async function listen(disk: ForgetfulDisk): Promise<void> {
  disks.add(disk);
  if (disks.size > 1) return;
  const handle = await open('/proc/self/stat', 'r');
  const handles = Object.getPrototypeOf(handle) as Pick<Handle, 'sync' | 'datasync'>;
  await handle.close();
  const { sync, datasync } = handles;
  const { fsyncSync, fdatasyncSync } = fs;
  const telling = (real: () => Promise<void>) =>
    async function (this: Handle) {
      await real.call(this);
      tell(this.fd);
    };
  const tellingSync = (real: (fd: number) => void) => (fd: number) => {
    real(fd);
    tell(fd);
  };
  Object.assign(handles, { sync: telling(sync), datasync: telling(datasync) });
  Object.assign(fs, { fsyncSync: tellingSync(fsyncSync), fdatasyncSync: tellingSync(fdatasyncSync) });
  syncBuiltinESMExports();
  unpatch = () => {
    Object.assign(handles, { sync, datasync });
    Object.assign(fs, { fsyncSync, fdatasyncSync });
    syncBuiltinESMExports();
  };
}

function unlisten(disk: ForgetfulDisk): void {
  if (disks.delete(disk) && disks.size === 0) unpatch();
}
