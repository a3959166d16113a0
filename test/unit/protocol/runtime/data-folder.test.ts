import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { DataFolder, writeDurably } from '../../../../protocol/runtime/data-folder.js';
import { getFallbackControlSocketName, type ProcessLockInfo } from '../../../../protocol/runtime/process-lock.js';
import { initFolder } from '../../../../protocol/trust/init-folder.js';
import { scratchFolder } from '../../../support/processes.js';

const scratch = scratchFolder();
const made: string[] = [];
let count = 0;
const fresh = () => join(scratch.path, `folder-${count++}`);
const identity = { kind: 'node' as const, peerId: 'peer', storeId: 'ab'.repeat(16), createdAt: 'now' };

afterEach(() => {
  for (const path of made.splice(0)) chmodSync(path, 0o700);
});

describe('the data folder', () => {
  it('counts boots and stores its peer id', () => {
    const path = fresh();
    DataFolder.create(path, identity);
    const first = DataFolder.open(path, 'node');
    expect(first.lock('t').countStart().boot).toBe(1);
    first.unlock();
    expect(DataFolder.open(path, 'node').info.peerId).toBe('peer');
    expect(DataFolder.open(path, 'node').lock('t').countStart().boot).toBe(2);
  });

  it('resets to a new store id and a boot number above any that the lost store could have used', () => {
    const path = fresh();
    DataFolder.create(path, identity);
    const before = DataFolder.open(path, 'node').countStart();
    const after = DataFolder.open(path, 'node').beginAnew('cd'.repeat(16), Date.UTC(2025, 0, 1));
    expect(after).toEqual({ ...before, storeId: 'cd'.repeat(16), boot: 366 * 24 * 3600 });
    expect(DataFolder.open(path, 'node').countStart().boot).toBe(after.boot + 1);
    // The boot number never decreases, even when the clock is wrong.
    expect(DataFolder.open(path, 'node').beginAnew('ef'.repeat(16), 0).boot).toBe(after.boot + 2);
  });

  it('cannot be created twice or opened as another kind', () => {
    const path = fresh();
    DataFolder.create(path, identity);
    expect(() => DataFolder.create(path, identity)).toThrow(/already contains a node/);
    expect(() => DataFolder.open(path, 'coordinator')).toThrow(/belongs to a node/);
    expect(() => DataFolder.open(fresh(), 'node')).toThrow(/no node in/);
  });

  it('rejects a newer format or a damaged identity file without modifying it', () => {
    const path = fresh();
    mkdirSync(path);
    writeFileSync(join(path, 'folder.json'), JSON.stringify({ format: 99, other: true }));
    expect(() => DataFolder.open(path, 'node')).toThrow(/newer version \(format 99/);
    writeFileSync(join(path, 'folder.json'), '{"kind": "no');
    expect(() => DataFolder.open(path, 'node')).toThrow(/folder\.json is damaged/);
    expect(() => DataFolder.create(path, identity)).toThrow(/damaged/);
    expect(readFileSync(join(path, 'folder.json'), 'utf8')).toBe('{"kind": "no');
  });

  it('names the process that holds the lock, and takes over the lock once that process has exited', async () => {
    const path = fresh();
    const folder = DataFolder.create(path, identity);
    const other = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)']);
    await once(other, 'spawn');
    const stat = readFileSync(`/proc/${other.pid}/stat`, 'utf8');
    const started = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19];
    writeFileSync(join(path, 'process.lock'), JSON.stringify({ pid: other.pid, started }));
    expect(() => folder.lock('t')).toThrow(new RegExp(`in use by process ${other.pid}`));
    const ended = once(other, 'exit');
    other.kill('SIGKILL');
    await ended;
    expect(DataFolder.running(path)).toBeUndefined();
    folder.lock('t');
    expect(DataFolder.running(path)?.pid).toBe(process.pid);
  });

  it('does not mistake a reused pid for the process that wrote the lock', () => {
    const path = fresh();
    DataFolder.create(path, identity);
    writeFileSync(join(path, 'process.lock'), JSON.stringify({ pid: process.pid, started: '1' }));
    expect(DataFolder.running(path)).toBeUndefined();
  });

  it('ignores a copied lock, but stays locked when renamed or reached through a link', () => {
    const path = fresh();
    const folder = DataFolder.create(path, identity);
    folder.lock('t').announceControl(join(path, 'control.sock'));
    const copy = fresh();
    cpSync(path, copy, { recursive: true });
    expect(DataFolder.running(copy)).toBeUndefined();
    expect(DataFolder.runningOnOriginal(copy)?.pid).toBe(process.pid);
    expect(DataFolder.runningOnOriginal(path)).toBeUndefined();
    const link = fresh();
    symlinkSync(path, link);
    expect(DataFolder.running(link)?.pid).toBe(process.pid);
    // Move the original away while it is in use, and put the copy at its path.
    const moved = fresh();
    renameSync(path, moved);
    renameSync(copy, path);
    expect(DataFolder.running(path)).toBeUndefined();
    expect(DataFolder.running(moved)?.pid).toBe(process.pid);
  });

  it.each<[string, (folder: string) => string]>([
    ['in the folder', (folder) => join(folder, 'control.sock')],
    ['elsewhere', (folder) => join('/tmp', 'galaxy-0', getFallbackControlSocketName(folder))],
  ])('is identified by its socket %s when an earlier version wrote the lock', (_case, socket) => {
    const path = fresh();
    DataFolder.create(path, identity).lock('t').announceControl(socket(path));
    const { folder: _, ...lock } = DataFolder.running(path) as ProcessLockInfo;
    writeFileSync(join(path, 'process.lock'), JSON.stringify(lock));
    const copy = fresh();
    cpSync(path, copy, { recursive: true });
    expect(DataFolder.running(path)?.pid).toBe(process.pid);
    expect(DataFolder.running(copy)).toBeUndefined();
  });

  it('does not remove a lock that another process has taken', () => {
    const path = fresh();
    const folder = DataFolder.create(path, identity);
    folder.lock('t');
    writeFileSync(join(path, 'process.lock'), JSON.stringify({ pid: process.ppid, started: 'x' }));
    folder.unlock();
    expect(existsSync(join(path, 'process.lock'))).toBe(true);
  });

  it('never reuses a boot number, even when a command used the folder in between', () => {
    const path = fresh();
    const first = DataFolder.create(path, identity);
    const second = DataFolder.open(path, 'node');
    expect(second.lock('t').countStart().boot).toBe(1);
    second.unlock();
    expect(first.lock('t').countStart().boot).toBe(2);
    first.unlock();
    expect(first.lock('t').countStart().boot).toBe(3);
    first.unlock();
  });

  it('preserves the rest of the lock when it announces the control socket', () => {
    const path = fresh();
    const folder = DataFolder.create(path, identity);
    folder.lock('t');
    const before = DataFolder.running(path);
    folder.announceControl('/somewhere');
    expect(DataFolder.running(path)).toEqual({ ...before, control: '/somewhere' });
    folder.unlock();
  });
});

describe('a durable write', () => {
  it('leaves existing files intact and no temporary file when it fails', () => {
    const path = fresh();
    mkdirSync(path);
    writeDurably(path, 'a.json', 'old');
    // A folder at the target path makes the final rename fail.
    mkdirSync(join(path, 'b.json', 'inside'), { recursive: true });
    expect(() => writeDurably(path, 'b.json', 'new')).toThrow(/Cannot write to/);
    expect(readdirSync(path).sort()).toEqual(['a.json', 'b.json']);
    expect(readFileSync(join(path, 'a.json'), 'utf8')).toBe('old');
  });

  it("preserves the file's owner, even when root writes it", () => {
    const path = fresh();
    mkdirSync(path);
    const file = join(path, 'options');
    writeDurably(path, 'options', 'old');
    if (process.getuid?.() === 0) chownSync(file, 900, 901);
    const { uid, gid } = statSync(file);
    writeDurably(path, 'options', 'new');
    expect(statSync(file)).toMatchObject({ uid, gid });
  });

  it('does not inherit the permissions of a leftover temporary file', () => {
    const path = fresh();
    mkdirSync(path);
    writeFileSync(join(path, 'key.tmp'), 'half', { mode: 0o644 });
    writeDurably(path, 'key', 'secret');
    expect(statSync(join(path, 'key')).mode & 0o777).toBe(0o600);
    expect(existsSync(join(path, 'key.tmp'))).toBe(false);
  });
});

describe('a folder that is initialised as a data folder', () => {
  const config = { name: 'galaxy-node.yml', text: '# nothing' };
  const init = (path: string) => initFolder('node', path, config, new Date(0));

  it('is rejected unchanged when it contains other files, naming some and suggesting a subfolder', async () => {
    const path = fresh();
    mkdirSync(path);
    for (const name of ['thesis.tex', 'photos', '.profile', 'budget.ods']) writeFileSync(join(path, name), 'mine');
    await expect(init(path)).rejects.toMatchObject({
      code: 'folder/not-empty',
      message: `${path} is not empty (it contains .profile, budget.ods, photos and 1 more), so nothing was written to it.`,
      mend: expect.stringContaining(join(path, 'galaxy-node-data')),
    });
    expect(readdirSync(path)).toHaveLength(4);
  });

  it('may be empty, the root of a file system, or one that an interrupted init left', async () => {
    const path = fresh();
    mkdirSync(path);
    mkdirSync(join(path, 'lost+found'));
    writeFileSync(join(path, 'galaxy-node.yml'), 'name: Mine');
    writeFileSync(join(path, 'folder.json.tmp'), '{');
    await init(path);
    expect(DataFolder.exists(path)).toBe(true);
    expect(readFileSync(join(path, 'galaxy-node.yml'), 'utf8')).toBe('name: Mine');
    const second = await init(fresh());
    expect(second.peerId).not.toBe('');
  });
});
