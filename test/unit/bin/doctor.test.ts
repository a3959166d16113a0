import { execSync } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, linkSync, mkdirSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  assessClock,
  assessCoordinatorConnection,
  assessCredentialExpiry,
  assessDiskSpace,
  assessFastChannel,
  assessPeerConnections,
  assessToolRequirements,
} from '../../../bin/doctor/findings.js';
import { checkDataFolderHealth, DoctorServerProbe, runDoctorChecks } from '../../../bin/doctor/machine.js';
import { assessPooling } from '../../../bin/doctor/pooling.js';
import { DataFolder, dataFolderErrors } from '../../../protocol/runtime/data-folder.js';
import { ManualClock } from '../../fixtures/coordinator/support.js';
import { scratchFolder } from '../../support/processes.js';

const DAY_MS = 86_400_000;
const now = Date.UTC(2026, 0, 1);

describe('doctor', () => {
  it.each([
    [false, false, /^Pooling is off\. After `galaxy-node pool on`/],
    [false, true, /^Only jobs\.lend is on\. After `galaxy-node pool on`/],
    [true, true, /^Pooling is on/],
  ])('explains pooling without a warning (offload %s, lend %s)', (offload, lend, text) => {
    const assessment = assessPooling({ 'jobs.offload': offload, 'jobs.lend': lend });
    expect(assessment).toEqual({ level: 'ok', found: expect.stringMatching(text), mend: null });
  });

  it.each([
    [{ aheadMs: 40 }, 'ok', 'agrees'],
    [{ aheadMs: 9000 }, 'warning', '9 s ahead of'],
    [{ aheadMs: -3_600_000 }, 'failed', '60 min behind'],
    [{ folderMadeAt: now + DAY_MS }, 'failed', 'before this data folder was created'],
    [{ isSynchronised: false }, 'warning', 'not synchronised'],
    [{ isSynchronised: true }, 'ok', 'synchronised'],
    [{}, 'unknown', 'does not report'],
  ])('assesses a clock with %j', (observed, level, expectedText) => {
    const assessment = assessClock({ now, folderMadeAt: 0, aheadMs: null, isSynchronised: null, ...observed });
    expect(assessment).toMatchObject({ level, found: expect.stringContaining(expectedText) });
    expect(assessment.mend === null).toBe(level === 'ok');
  });

  it.each([
    [{}, 'ok'],
    [{ freeBytes: 4e10 }, 'warning'],
    [{ freeBytes: 1e8 }, 'failed'],
    [{ freeFiles: 12 }, 'warning'],
    [{ freeFiles: 0 }, 'failed'],
  ])('assesses a disk with %j', (observed, level) => {
    const disk = { folder: '/data', freeBytes: 5e11, totalBytes: 1e12, freeFiles: null, minFreeBytes: 5e8 };
    expect(assessDiskSpace({ ...disk, ...observed }).level).toBe(level);
  });

  it.each([
    [60, 'ok', null],
    [3, 'warning', /renews/],
    [-3, 'failed', /renews/],
    [-40, 'failed', /new invitation/],
  ])('assesses a credential with %i days left', (days, level, hint) => {
    expect(assessCredentialExpiry({ issuedAt: 0, expiresAt: now + days * DAY_MS }, now)).toMatchObject({
      level,
      mend: hint && expect.stringMatching(hint),
    });
  });

  it('distinguishes a coordinator that rejects the node from one that does not respond', () => {
    const network = { name: 'eu', url: '', registered: false, heardAgoMs: null, problem: null, reachable: null };
    expect(assessCoordinatorConnection(network, 'timed out').found).toBe(
      'The coordinator is not responding: timed out',
    );
    expect(assessCoordinatorConnection({ ...network, problem: 'Revoked.' }, null).found).toBe(
      'The coordinator rejects this node: Revoked.',
    );
  });

  it('lists live peers that are not connected, and missing programs', () => {
    const peer = {
      kind: 'node',
      status: 'serving',
      state: 'serving',
      connected: false,
      onDemand: false,
      liveness: 'alive',
    } as const;
    const peers = [
      { ...peer, name: 'Lund' },
      { ...peer, name: 'Oslo', onDemand: true },
      { ...peer, name: 'Turku', liveness: 'dead' as const },
    ];
    expect(assessPeerConnections(peers).found).toBe('There is no connection to Lund.');
    const relayed = peers.slice(0, 1).map((peer) => ({ ...peer, connected: true, route: 'relay' as const }));
    expect(assessPeerConnections(relayed)).toMatchObject({ level: 'ok', found: expect.stringContaining('a relay') });
    const tools = [{ missing: [] }, { missing: ['bwa'] }, { missing: ['bwa', 'samtools'] }];
    expect(assessToolRequirements(tools, 0).found).toBe('2 of 3 tools cannot run without bwa, samtools.');
  });

  it('reports on the fast transfer channel once it was attempted, and warns if it never connected', () => {
    const levelOf = (accepted: number, missed: number) =>
      assessFastChannel({ opened: { dialled: 0, accepted }, missed })?.level;
    expect([levelOf(0, 0), levelOf(0, 2), levelOf(1, 2)]).toEqual([undefined, 'warning', 'ok']);
  });

  it('reports an unresponsive process as a finding', async () => {
    const scratch = scratchFolder();
    const about = { kind: 'node', peerId: 'a', storeId: 'a'.repeat(32), createdAt: '2026-01-01T00:00:00Z' } as const;
    const folder = DataFolder.create(scratch.path, about).lock(about.createdAt);
    const silent = createServer((socket) => socket.resume()).listen(folder.file('control.sock'));
    try {
      folder.announceControl(folder.file('control.sock'));
      const clock = new ManualClock();
      const probe = new DoctorServerProbe(folder.path, clock);
      const request = probe.ask('status');
      await once(silent, 'connection');
      clock.advance(20_000);
      expect(await request).toBeUndefined();
      expect(probe.failure).toMatchObject({ level: 'failed', found: expect.stringContaining('did not respond') });
    } finally {
      silent.close();
      scratch.remove();
    }
  });

  it.runIf(process.getuid?.() === 0)('mends foreign owners, except those of files adopted in place', async () => {
    const scratch = scratchFolder();
    onTestFinished(() => scratch.remove());
    const about = { kind: 'node', peerId: 'a', storeId: 'a'.repeat(32), createdAt: '2026-01-01T00:00:00Z' } as const;
    const folder = DataFolder.create(scratch.path, about);
    const at = (name: string) => join(folder.path, name);
    mkdirSync(at('blobs'), { recursive: true });
    for (const name of ['blobs/own', 'blobs/adopted']) writeFileSync(at(name), '');
    linkSync(at('blobs/adopted'), at('blobs/second-name'));
    const names = ['blobs', 'blobs/own', 'blobs/adopted'];
    for (const name of names) chownSync(at(name), 900, 901);
    execSync(String((await checkDataFolderHealth(folder, true)).mend));
    expect(names.map((name) => statSync(at(name)).uid)).toEqual([0, 0, 900]);
  });

  it("continues after a check that throws, and reports the error's hint", async () => {
    const findings = await runDoctorChecks({
      disk: () => Promise.reject(dataFolderErrors('no-space', { folder: '/data' })),
      unused: () => undefined,
      key: () => ({ level: 'ok', found: 'Fine.', mend: null }),
    });
    expect(findings.map(({ check, level, mend }) => [check, level, mend])).toEqual([
      ['disk', 'failed', expect.stringMatching(/^Free some space and start again. .*storage reclaim/)],
      ['key', 'ok', null],
    ]);
  });
});
