/** Tests encrypted targets, with the real `age` as the reference for the format. */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { checkBackupDamage, checkBackupEncryption } from '../../../../../bin/doctor/backup.js';
import { loadIdentityFile } from '../../../../../bin/shared-commands/backup-encrypt.js';
import { formatSnapshotList } from '../../../../../bin/shared-commands/backup-text.js';
import { extractAgeKeys } from '../../../../../protocol/ops/backup/age.js';
import { blake3Hex } from '../../../../../protocol/ops/backup/snapshot.js';
import { listSnapshots } from '../../../../../protocol/ops/backup/verify.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import {
  BACKUP_TEST_PEER_ID,
  BackupFixture,
  createAgeKey,
  flipByte,
  incompressibleBytes,
  memoryBucket,
  RunningBackupSource,
} from '../../../../fixtures/protocol/ops/backup/fixture.js';
import { eventually } from '../../../../support/stand-alone.js';
import { findTextsInDataFolder } from '../../../../support/traces.js';

const SIZES = [0, 1000, 2_500_000];
const contents = SIZES.map((size) => blake3Hex(incompressibleBytes('file', size)));
const expectCode = (work: Promise<unknown>, code: string) =>
  expect(work).rejects.toMatchObject({ code: `backup/${code}` });

afterEach(() => void vi.unstubAllEnvs());

async function createSite(options?: Parameters<BackupFixture['start']>[0]) {
  const site = new BackupFixture();
  const key = await site.encrypt();
  const server = await site.start(options);
  return { site, key, server, blobs: await Promise.all(SIZES.map((size) => server.put('file', size))) };
}

/** Returns a site whose backups all have the same pieces: its store is closed, and no file counts as just changed. */
async function createSettledSite() {
  const { site, key, server, blobs } = await createSite();
  await server.stop();
  const { clock } = site.deps;
  site.deps.clock = { ...clock, now: () => clock.now() + 10_000 };
  return { site, key, blobs };
}

async function expectRestored(site: BackupFixture, blobs: string[]) {
  await site.restore();
  const restored = await RunningBackupSource.on(site.restored);
  expect(await Promise.all(blobs.map((blob) => restored.read(blob).then(blake3Hex)))).toEqual(contents);
}

/** Replaces the program `age` by a shell script, in which `age` is the real one. */
function replaceAge(site: BackupFixture, script: string | undefined) {
  if (script)
    writeFileSync(join(site.root, 'age'), `#!/bin/sh\nPATH='${process.env.PATH}'\n${script}\n`, { mode: 0o700 });
  vi.stubEnv('PATH', site.root);
}

describe('an encrypted backup', () => {
  it.each([
    ['works', 'exec age "$@"'],
    ['is missing', undefined],
    ['does not encrypt', 'exec cat'],
    ['fails while it decrypts', '[ "$1" != -d ] || { age "$@" | head -c 100000; exit 1; }; exec age "$@"'],
  ])('restores, and can be read by age, if the program %s', async (_, script) => {
    const { site, key, blobs } = await createSite();
    replaceAge(site, script);
    await site.backup();
    await expectRestored(site, blobs);
    vi.unstubAllEnvs();
    const decrypt = (file: string) =>
      execFileSync('age', ['-d', '-i', '-', file], { input: key.identity, maxBuffer: 2 ** 22 });
    expect(site.listObjects('blobs').map(decrypt).map(blake3Hex).sort()).toEqual([...contents].sort());
    for (const file of site.listObjects('pieces')) expect(decrypt(file).toString('hex', 0, 2)).toBe('1f8b');
  });

  it('fails if the program does, or if the disk fills up', async () => {
    const { site, key } = await createSite();
    replaceAge(site, `[ "$2" != ${key.recipient} ] || exit 1; exec age "$@"`);
    await expectCode(site.backup(), 'unusable');
    vi.unstubAllEnvs();
    site.during('copying new user files', () => Promise.reject(Object.assign(new Error('full'), { code: 'ENOSPC' })));
    await expectCode(site.backup(), 'full');
    expect(await site.with('read', (target) => target.ids())).toEqual([]);
  });

  it.each(['program', 'library'])('reports a large file that is missing or damaged, with the %s', async (means) => {
    const { site, server, blobs } = await createSite();
    if (means === 'library') replaceAge(site, undefined);
    flipByte(server.blobs.path(blobs[2] as string));
    expect(await site.backup({ target: join(site.root, 'other') })).toMatchObject({
      isGood: false,
      lacking: [{ reason: 'the content does not match its checksum' }],
    });
    rmSync(server.blobs.path(blobs[2] as string));
    expect(await site.backup()).toMatchObject({ isGood: false, lacking: [{ reason: 'the file is missing' }] });
  });

  it("of a stopped server names an unusable temporary folder, and removes a killed backup's copy from it", async () => {
    const { site, server } = await createSite();
    await server.stop();
    const folder = join(site.root, 'tmp');
    vi.stubEnv('TMPDIR', folder);
    await expectCode(site.backup(), 'no-scratch');
    mkdirSync(join(folder, `galaxy-backup-${BACKUP_TEST_PEER_ID}-${spawnSync('true').pid}-1-0`), { recursive: true });
    await site.backup();
    expect(readdirSync(folder)).toEqual([]);
  });

  it('includes the files in a bucket', async () => {
    const { site, server, blobs } = await createSite({ bucket: memoryBucket() });
    await eventually('only the bucket has it', () => !existsSync(server.blobs.path(blobs[2] as string)));
    await site.backup();
    await expectRestored(site, blobs);
  });

  it('shows no content, path or hash, even while it reads a stopped store', async () => {
    const { site, server, blobs } = await createSite();
    await server.set('a private key of a row', 'a private value');
    await server.stop();
    const secrets = ['a private', 'node.key', blake3Hex(Buffer.from('the key')), site.data, ...blobs, ...contents];
    secrets.push(String(site.encryption.key?.secret));
    site.during('copying the store', async () => expect(await findTextsInDataFolder(site.target, secrets)).toEqual([]));
    await site.backup();
    expect(await findTextsInDataFolder(site.target, secrets)).toEqual([]);
  });

  it('does not read an unchanged file again, and still restores its mode', async () => {
    const { site } = await createSite();
    site.write('tools/run.sh', 'exit 0', 0o700);
    const { clock } = site.deps;
    site.deps.clock = { ...clock, now: () => clock.now() + 10_000 };
    await site.backup();
    let bytes = 0;
    site.deps.progress = (doing, done) => {
      if (doing.startsWith('copying keys')) bytes = done;
    };
    await site.backup({ keep: 1 });
    await site.restore();
    expect([bytes, statSync(join(site.restored, 'tools/run.sh')).mode & 0o777]).toEqual([0, 0o700]);
  });
});

describe('damage to an encrypted target', () => {
  it('is found in every object without the private key, and the next backup repairs it', async () => {
    const { site, key, blobs } = await createSettledSite();
    await site.backup();
    for (const [index, file] of site.listObjects().entries()) {
      if (index % 2 === 0) flipByte(file);
      else truncateSync(file, statSync(file).size - 1);
      expect(await site.verify()).toMatchObject({ whole: [], damage: [{ file }] });
      await site.backup();
    }
    expect(await site.verify([key])).toMatchObject({ damaged: [], damage: [] });
    await expectRestored(site, blobs);
  });

  it('fails the backup if the disk writes a large file wrongly', async () => {
    const { site } = await createSite();
    const { write } = site.deps.disk;
    site.deps.disk.write = (file, bytes, at) => write(file, at > 0 ? Buffer.alloc(bytes.length) : bytes, at);
    await expect(site.backup()).rejects.toThrow(/different content when it was read back/);
    site.deps.disk.write = write;
    await site.backup();
    expect(await site.verify()).toMatchObject({ whole: [1], damage: [] });
  });

  it('by truncation is repaired by a full backup, which copies nothing else', async () => {
    const { site } = await createSite();
    await site.backup();
    const [cut = '', ...others] = site.listObjects('blobs');
    truncateSync(cut, statSync(cut).size - 1);
    await site.backup();
    expect([cut, ...others].map(existsSync)).toEqual([false, true, true]);
    expect((await site.verify()).damage).toEqual([]);
  });

  it('fails a restore, unless the files are skipped', async () => {
    const { site } = await createSite();
    await site.backup();
    for (const file of site.listObjects('blobs')) flipByte(file);
    await expectCode(site.restore(), 'damaged-file');
    expect((await site.restore({ skipDamaged: true })).leftOut).toHaveLength(SIZES.length);
  });

  it('is shown by the list and by doctor after a verification, until it is repaired', async () => {
    const { site, key } = await createSettledSite();
    await site.backup();
    const list = async () => formatSnapshotList(await site.with('read', (target) => listSnapshots(target, [1]))).join();
    rmSync(join(site.target, 'pieces'), { recursive: true });
    await site.verify();
    expect(await list()).toContain('failed a verification');
    expect((await checkBackupDamage(site.data))?.found).toContain(site.target);
    await site.backup();
    expect(await checkBackupDamage(site.data)).toBeUndefined();
    await site.verify();
    expect(await list()).toContain('failed');
    await site.verify([key]);
    expect(await list()).not.toContain('failed');
  });

  it('keeps a prune from removing the last intact snapshot', async () => {
    const { site } = await createSite();
    await site.backup();
    writeFileSync(join(site.data, 'notes.txt'), 'new');
    const { snapshot } = await site.backup();
    await site.with('write', async (target) => rmSync(target.fileOf('pieces', snapshot.tables.files.pieces[0] ?? '')));
    expect(await site.verify()).toMatchObject({ whole: [1], damaged: [2] });
    await expectCode(site.prune(1), 'keeps-only-damage');
    expect((await site.backup({ keep: 1 })).pruned?.removed).toEqual([1, 2]);
    expect(readdirSync(join(site.target, 'snapshots'))).toEqual(['3.json']);
  });

  it.each([false, true])('to backup.json is reported with its content (unencrypted: %s)', async (unencrypted) => {
    const { site } = await createSite();
    await site.backup({ unencrypted });
    const file = join(site.target, 'backup.json');
    const content = JSON.stringify(JSON.parse(readFileSync(file, 'utf8')));
    const remedy = `If these are a node's backups, write ${content} into`;
    writeFileSync(file, content.slice(2));
    await expect(site.restore()).rejects.toThrow(`is damaged: it is not JSON. ${remedy}`);
    rmSync(file);
    await expect(site.restore()).rejects.toThrow(`is missing. ${remedy}`);
  });

  it('is found in backup.json, and with the key in a snapshot that has a valid checksum', async () => {
    const { site, key } = await createSite();
    await site.backup();
    await site.with('write', async (target) => target.commit({ ...(await target.snapshot(1)), id: 2, takenAt: 1 }));
    expect(await site.verify([key])).toMatchObject({ whole: [1], damaged: [2] });
    const info = join(site.target, 'backup.json');
    writeFileSync(info, readFileSync(info, 'utf8').replace(key.recipient, (await createAgeKey()).recipient));
    expect((await site.verify()).whole).toEqual([]);
    await expectCode(site.backup(), 'other-key');
  });
});

describe('a key', () => {
  it('is used only after its proof, and doctor advises one until then', async () => {
    const site = new BackupFixture();
    await site.start();
    const { identity, recipient } = await createAgeKey();
    const message = join(site.root, 'message');
    writeFileSync(message, await site.encryption.createChallenge(recipient));
    expect(() => site.encryption.enableWithProof('0'.repeat(16))).toThrow(/not the code/);
    await expectCode(site.encryption.enableWithIdentity({ ...(await createAgeKey()), recipient }), 'wrong-proof');
    expect((await site.backup()).recipient).toBeNull();
    const advise = () => checkBackupEncryption(DataFolder.open(site.data, 'node'));
    expect(await advise()).toMatchObject({ level: 'warning', mend: expect.stringContaining('backup encrypt') });

    site.encryption.enableWithProof(String(execFileSync('age', ['-d', '-i', '-', message], { input: identity })));
    expect((await advise()).level).toBe('ok');
    await expectCode(site.backup(), 'unencrypted-target');
    await expectCode(site.verify([{ identity, recipient }]), 'not-encrypted');
    await site.backup({ unencrypted: true });
    rmSync(site.target, { recursive: true });
    expect((await site.backup({ acceptsTarget: true })).recipient).toBe(recipient);
  });

  it('that is changed, switched off or damaged never adds to the old target', async () => {
    const { site, key } = await createSite();
    await site.backup();
    const next = await site.encrypt();
    await expectCode(site.backup(), 'other-key');
    await expectCode(site.restore({ keys: undefined }), 'needs-identity');
    await expectCode(site.verify([next]), 'wrong-identity');
    await site.restore({ keys: [next, key] });
    site.encryption.disable();
    await expectCode(site.backup(), 'other-key');
    await site.encryption.enableWithIdentity(key);
    await site.backup();
    const setting = site.write('backup-encryption.json', '{');
    await expectCode(site.backup({ target: join(site.root, 'new') }), 'bad-setting');
    rmSync(setting);
    await site.encryption.enableWithIdentity(key);
    await expectCode(site.backup(), 'other-secret');
    expect(await site.verify([key])).toMatchObject({ whole: [1, 2] });
  });

  it('is read as editors and shells save it', async () => {
    const site = new BackupFixture();
    const key = await createAgeKey();
    for (const content of [
      `\ufeff${key.identity}`,
      Buffer.from(`\ufeff# public key: ${key.recipient}\r\n${key.identity}\r\n`, 'utf16le'),
      `# ${(await createAgeKey()).identity}\n  ${key.identity.toLowerCase()} \n`,
    ])
      expect(await loadIdentityFile(site.write('key.txt', content), site.deps.signal)).toEqual([key]);
  });

  it('is rejected if it is mistyped, without being quoted', async () => {
    const { identity, recipient } = await createAgeKey();
    const { encryption } = new BackupFixture();
    for (const text of ['', identity, `${recipient.slice(0, -8)}qqqqqqqq`])
      await expectCode(encryption.createChallenge(text), 'bad-recipient');
    await expect(extractAgeKeys(identity.slice(0, -1))).rejects.toThrow(/no valid line AGE-SECRET-KEY-1…\.$/);
  });
});
