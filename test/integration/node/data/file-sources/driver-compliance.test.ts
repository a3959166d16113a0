/** What every driver of file sources must do with unusual names and files that are still arriving, against real servers. */
import { appendFileSync, chmodSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, vi } from 'vitest';
import { listFileSourceFolder } from '../../../../../node/api/uploads/server-files.js';
import { QUIET_PERIOD_MS } from '../../../../../node/data/file-sources/arriving-files.js';
import {
  type FileSource,
  formatFileSourceUri,
  parseFileSourceUri,
} from '../../../../../node/data/file-sources/file-sources.js';
import { type Clock, systemClock } from '../../../../../protocol/runtime/clock.js';
import {
  createTestFolder,
  expectFailure,
  SourceClient,
  stopAfterTest,
} from '../../../../fixtures/node/data/source-client.js';
import { buildBucketSource } from '../../../../support/file-servers/bucket-server.js';
import {
  buildRemoteSource,
  type FileServer,
  startFtpServer,
  startOpenSshServer,
  startWebDavServer,
} from '../../../../support/file-servers/file-servers.js';
import { itWithPrograms } from '../../../../support/programs.js';
import { startS3 } from '../../../../support/s3-server.js';

const it = itWithPrograms('rclone', 'ssh-keygen', 'weed');
/** More than the buffers on the way hold, so that the server is still reading when the file changes. */
const CONTENT = Buffer.alloc(32 * 2 ** 20, 'A');
const LONG_AGO = new Date('2020-01-01');

async function serve(starting: Promise<FileServer>): Promise<FileSource> {
  return buildRemoteSource(await stopAfterTest(starting));
}

/** The drivers whose files can change in place. An object in a bucket can only be replaced whole. */
const FOLDER_DRIVERS: Record<string, (folder: string) => Promise<FileSource>> = {
  'a folder': async (folder) => ({ id: 'lab', label: 'Lab', doc: '', folder, writable: true }),
  WebDAV: (folder) => serve(startWebDavServer(folder)),
  OpenSSH: (folder) => serve(startOpenSshServer(folder, createTestFolder())),
  FTP: (folder) => serve(startFtpServer(folder)),
};
const ALL_DRIVERS = {
  ...FOLDER_DRIVERS,
  'a bucket': async (folder: string) => buildBucketSource(await stopAfterTest(startS3(folder))),
};

describe.each(Object.entries(ALL_DRIVERS))('%s', (_, start) => {
  it('does not offer an unfinished upload, and does not import its folder without it', async () => {
    const client = new SourceClient(await start(createTestFolder()));
    for (const name of ['a.fastq', 'b.fastq.filepart']) await client.write(`run/${name}`, 'reads');
    expect(await client.list('run')).toEqual(['run/a.fastq']);
    const whole = listFileSourceFolder(client.deps, { source: client.source, path: 'run' }, true);
    await expectFailure(whole, 'arriving', 'b.fastq.filepart');
  });
});

describe.each(Object.entries(FOLDER_DRIVERS))('%s', (_, start) => {
  it('offers and imports an old file, whatever its name', async () => {
    const folder = createTestFolder();
    const client = new SourceClient(await start(folder));
    await client.write('run/sample.assembly.partial', 'contigs');
    utimesSync(join(folder, 'run/sample.assembly.partial'), 1.6e9, 1.6e9);
    expect(await client.list('run')).toEqual(['run/sample.assembly.partial']);
    expect(await listFileSourceFolder(client.deps, { source: client.source, path: 'run' }, true)).toHaveLength(1);
  });
});

/** The sources that rclone reaches keep the code that they had in 0.4.0. */
const getChangeError = ({ source }: SourceClient): [code: string, text: string] =>
  'connection' in source ? ['unreadable', 'while being read'] : ['changed', 'while it was being read'];

describe.each(Object.entries(FOLDER_DRIVERS))('%s', (driver, start) => {
  it('fails the read of a file that grows, shrinks or is rewritten, but not of one that gets another mode', async () => {
    const folder = createTestFolder();
    const client = new SourceClient(await start(folder));
    const readDuring = (name: string, change: (file: string) => void) => {
      const file = join(folder, name);
      writeFileSync(file, CONTENT);
      utimesSync(file, LONG_AGO, LONG_AGO);
      return client
        .read(name, { onProgress: vi.fn().mockImplementationOnce(() => change(file)) })
        .then((bytes) => bytes.equals(CONTENT));
    };
    await expectFailure(
      readDuring('grown', (file) => appendFileSync(file, 'B')),
      ...getChangeError(client),
    );
    await expectFailure(
      readDuring('cut', (file) => truncateSync(file, 10)),
      ...getChangeError(client),
    );
    await expectFailure(
      readDuring('rewritten', (file) => writeFileSync(file, 'B', { flag: 'r+' })),
      ...getChangeError(client),
    );
    expect(await readDuring('shared', (file) => chmodSync(file, 0o664))).toBe(true);
  });

  it('reads a listed name with a final space, a tab or a backslash', async () => {
    const folder = createTestFolder();
    const names = ['a', 'a ', 'b\tc', 'd\\e'];
    for (const name of names) {
      writeFileSync(join(folder, name), name);
      utimesSync(join(folder, name), LONG_AGO, LONG_AGO);
    }
    const client = new SourceClient(await start(folder));
    const texts: string[] = [];
    for (const listed of await client.list()) {
      const { path } = parseFileSourceUri([client.source], formatFileSourceUri(client.source, listed).trim());
      if (driver === 'FTP' && path === 'a ') await expectFailure(client.read(path), 'bad-path', 'ends with a space');
      else texts.push(String(await client.read(path)));
    }
    expect(texts).toEqual(names.filter((name) => driver !== 'FTP' || name !== 'a '));
  });

  it('lists a name that is not in UTF-8, and asks to rename it', async () => {
    const folder = createTestFolder();
    writeFileSync(Buffer.from(join(folder, 'größe'), 'latin1'), 'x');
    const client = new SourceClient(await start(folder));
    const [listed = ''] = await client.list();
    await expectFailure(client.read(listed), 'bad-path', 'not in UTF-8. Rename');
  });

  it('fails the read of a small file that a slow upload continues a moment later', async () => {
    const folder = createTestFolder();
    const file = join(folder, 'slow');
    writeFileSync(file, 'first');
    const { mtimeMs } = statSync(file);
    const clock: Clock = {
      ...systemClock,
      now: () => mtimeMs,
      after(delayMs, run) {
        if (delayMs > QUIET_PERIOD_MS) return systemClock.after(delayMs, run);
        appendFileSync(file, ' and more');
        return systemClock.after(0, run);
      },
    };
    const client = new SourceClient(await start(folder), { clock });
    await expectFailure(client.read('slow'), ...getChangeError(client));
  });
});
