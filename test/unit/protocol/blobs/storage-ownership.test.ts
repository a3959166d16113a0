/** Which data folder owns a disk, after copies, moves and restores of real folders. */
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createFolderClaimSite } from '../../../../protocol/blobs/ownership/claim-sites.js';
import { StorageOwnership } from '../../../../protocol/blobs/ownership/storage-ownership.js';
import { type Clock, systemClock } from '../../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../../protocol/runtime/data-folder.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { scratchFolder } from '../../../support/processes.js';

let scratch: ReturnType<typeof scratchFolder>;
let isOwnerRunning: boolean;
let pulse: number;

const at = (name: string) => join(scratch.path, name);
const beat = () => utimesSync(at('disk/owner.json'), ++pulse, pulse);
/** Skips each wait, during which a running owner renews its claim. */
const clock: Clock = {
  ...systemClock,
  after(_, run) {
    if (isOwnerRunning) beat();
    return systemClock.after(0, run);
  },
};
const ownershipOf = (name: string) =>
  new StorageOwnership({ clock, random }, createFolderClaimSite(at('disk')), at(name));
const copy = (from: string, to: string) => cpSync(at(from), at(to), { recursive: true, preserveTimestamps: true });
const remove = (name: string) => rmSync(at(name), { recursive: true });
const readClaim = () => readFileSync(at('disk/owner.json'), 'utf8');

function start(name: string): Promise<boolean> {
  DataFolder.open(at(name), 'node').countStart();
  return ownershipOf(name).check();
}

function claimFromOtherMachine(): void {
  writeFileSync(at('disk/owner.json'), JSON.stringify({ ...JSON.parse(readClaim()), host: 'another machine' }));
}

function replaceWithCopy(): void {
  copy('data', 'snapshot');
  remove('data');
  renameSync(at('snapshot'), at('data'));
}

beforeEach(() => {
  scratch = scratchFolder();
  isOwnerRunning = false;
  pulse = Math.floor(Date.now() / 1000);
  mkdirSync(at('disk/tmp'), { recursive: true });
  DataFolder.create(at('data'), { kind: 'node', peerId: 'self', storeId: '0'.repeat(32), createdAt: '' });
});

afterEach(() => scratch.remove());

describe('a claimed disk', () => {
  beforeEach(async () => expect(await start('data')).toBe(true));

  it('is only read by a copy, even after the original has gone', async () => {
    const claim = readClaim();
    copy('data', 'copy');
    expect(await start('copy')).toBe(false);
    expect(readClaim()).toBe(claim);
    expect(await start('data')).toBe(true);
    remove('data');
    expect(await start('copy')).toBe(false);
  });

  it('stays with an original that was renamed', async () => {
    copy('data', 'copy');
    renameSync(at('data'), at('renamed'));
    expect([await start('copy'), await start('renamed')]).toEqual([false, true]);
  });

  it('follows a move to another disk, but not an older copy', async () => {
    copy('data', 'older');
    await start('data');
    copy('data', 'moved');
    remove('data');
    expect([await start('older'), await start('moved')]).toEqual([false, true]);
  });

  it('follows an older snapshot that is put back after a crash', async () => {
    copy('data', 'snapshot');
    await start('data');
    beat();
    renameSync(at('data'), at('broken'));
    renameSync(at('snapshot'), at('data'));
    expect([await start('data'), await start('broken')]).toEqual([true, false]);
  });

  it.each([
    ['follows its volume into a new container', false],
    ['stays with a running machine that was cloned', true],
  ])('%s', async (_, isRunning) => {
    claimFromOtherMachine();
    isOwnerRunning = isRunning;
    expect(await start('data')).toBe(!isRunning);
  });

  it('goes to a copy on another machine only by a takeover, once the owner has stopped', async () => {
    replaceWithCopy();
    claimFromOtherMachine();
    expect(await start('data')).toBe(false);
    isOwnerRunning = true;
    await expect(ownershipOf('data').takeOver('disk')).rejects.toMatchObject({ code: 'storage/owner-running' });
    isOwnerRunning = false;
    await ownershipOf('data').takeOver('disk');
    expect(await start('data')).toBe(true);
  });

  it.each([false, true])('goes to a restore on another machine unless the owner runs (%s)', async (isRunning) => {
    replaceWithCopy();
    claimFromOtherMachine();
    isOwnerRunning = isRunning;
    expect(await ownershipOf('data').check({ isHeir: true })).toBe(!isRunning);
  });

  it('cannot be taken from an owner that runs an earlier release on this machine', async () => {
    copy('data', 'copy');
    DataFolder.open(at('data'), 'node').lock('');
    await expect(ownershipOf('copy').takeOver('disk')).rejects.toMatchObject({ code: 'storage/owner-running' });
  });

  it('is given up by an owner that hung during a takeover', async () => {
    const owner = ownershipOf('data');
    await owner.renew();
    copy('data', 'copy');
    await ownershipOf('copy').takeOver('disk');
    expect(await owner.check()).toBe(false);
  });
});

it('the disk of an earlier release is not claimed by a rehearsal of the upgrade', async () => {
  copy('data', 'copy');
  // The original last started a minute before it was copied.
  utimesSync(at('copy/folder.json'), pulse - 60, pulse - 60);
  expect([await start('copy'), await start('copy'), await start('data')]).toEqual([false, false, true]);
});

it("a rehearsal's own shared folder gives it no right to the original's", async () => {
  copy('data', 'copy');
  utimesSync(at('copy/folder.json'), pulse - 60, pulse - 60);
  mkdirSync(at('other/disk'), { recursive: true });
  expect(
    await new StorageOwnership({ clock, random }, createFolderClaimSite(at('other/disk')), at('copy')).check(),
  ).toBe(true);
  expect(await start('copy')).toBe(false);
});

it('a successor that cannot write its claim does not take its own renewals for those of another owner', async () => {
  await start('data');
  claimFromOtherMachine();
  const site = { ...createFolderClaimSite(at('disk')), write: () => Promise.reject(new Error('no inodes')) };
  const ownership = new StorageOwnership({ clock, random }, site, at('data'));
  await ownership.renew();
  isOwnerRunning = true;
  expect(await ownership.check()).toBe(true);
});
