import { mkdtemp, readFile, rm, stat, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SmallFileIo } from '../../../../protocol/blobs/small-files.js';

function setUp() {
  const time = { ms: 0 };
  const files = new SmallFileIo({ monotonic: () => time.ms });
  /** Simulates a file operation that takes `ms` when it runs synchronously. */
  const call = (ms: number) =>
    files.either(
      () => {
        time.ms += ms;
        return 'directly';
      },
      async () => 'in a thread',
    );
  return { time, files, call };
}

describe('file operations for small blobs', () => {
  it('yield to the event loop after 5 ms', async () => {
    const { time, call } = setUp();
    const nextTurnAt = new Promise((resolve) => setImmediate(() => resolve(time.ms)));
    const modes = await Promise.all(Array.from({ length: 100 }, () => call(0.5)));
    expect(new Set(modes)).toEqual(new Set(['directly']));
    expect(await nextTurnAt).toBe(5);
  });

  it('use the thread pool for a while after a slow synchronous call', async () => {
    const { time, call } = setUp();
    await call(100);
    expect(await call(100)).toBe('in a thread');
    time.ms = 1000;
    expect(await call(0)).toBe('directly');
  });

  it.each([0, 100])('behave the same synchronously and in the thread pool, after a call of %d ms', async (waitedMs) => {
    const { files, call } = setUp();
    const folder = await mkdtemp(join(tmpdir(), 'galaxy-small-'));
    const umask = process.umask(0o077);
    onTestFinished(async () => {
      process.umask(umask);
      await rm(folder, { recursive: true });
    });
    const [file, link] = [join(folder, 'file'), join(folder, 'link')];
    await call(waitedMs);
    await files.create(file, Buffer.from('bytes'));
    await expect(files.create(file, Buffer.from('other'))).rejects.toMatchObject({ code: 'EEXIST' });
    expect([await readFile(file, 'utf8'), (await stat(file)).mode & 0o777]).toEqual(['bytes', 0o444]);
    expect(String(await files.read(file, 100))).toBe('bytes');
    await symlink(file, link);
    await expect(files.read(link, 100)).rejects.toMatchObject({ code: 'ELOOP' });
    await files.unlink(file);
    await expect(files.lstat(file)).rejects.toMatchObject({ code: 'ENOENT' });
  });
});
