import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createDrainCommandHandler, type DrainCommandResponse } from '../../../../../node/network/drain/command.js';
import { findNestedBackups } from '../../../../../node/network/drain/leftovers/files.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  createSmallDrainFixture,
  HOUR_MS,
  type NodeDrainFixture,
} from '../../../../fixtures/node/network/drain/fixture.js';

const READS = { key: 'a1', text: 'ada@example.org: "reads"' };
const GENOME = { key: 'a1', text: 'ada@example.org: "genome"' };

async function start(fixture: NodeDrainFixture) {
  const node = await fixture.start();
  onTestFinished(node.stop);
  const command = createDrainCommandHandler({ drain: node.drain, leaving: () => node.leaving, receiptPath: 'r.txt' });
  const send = (args = {}) => command(args, () => {}, new AbortController().signal) as Promise<DrainCommandResponse>;
  return {
    ...node,
    send,
    run: (args = {}) => advanceUntilSettled(fixture.clock, send(args)),
    untilStep: (step: string) => advanceClockUntil(fixture.clock, () => node.drain.status().step === step),
    untilBlocked: () => advanceClockUntil(fixture.clock, () => /blocked/.test(node.drain.status().waiting ?? '')),
  };
}

describe('a leftover', () => {
  it('blocks the dry run and the drain, which changes nothing, until its own name is accepted', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.leftovers['linked-files'] = [READS];
    const node = await start(fixture);
    for (const args of [{ dryRun: true }, {}, { accept: ['exports'] }]) {
      const { safe, text } = await node.run(args);
      expect(safe).toBe(false);
      expect(text.join('\n')).toMatch(
        /Blocks the drain: linked-files \(1\).*\n {2}ada@.*\n.*import a copy.*\n.*--accept/,
      );
    }
    await expect(node.run({ accept: ['all'] })).rejects.toThrow(/each name after --accept .*linked-files/);
    expect(await node.run({ dryRun: true, accept: ['linked-files'] })).toMatchObject({ safe: true });
    expect([fixture.coordinator.calls, node.drain.state]).toEqual([[], 'serving']);

    const { safe, text } = await node.run({ accept: ['linked-files'] });
    expect([safe, text]).toEqual([true, expect.arrayContaining([`  ${READS.text}`])]);
    expect(fixture.coordinator.accepted).toEqual([{ name: 'linked-files', count: 1 }]);
    expect(JSON.stringify(fixture.logged)).toContain('Accepted: linked-files (1)');
    expect(JSON.stringify(fixture.logged)).not.toContain('ada@');
  });

  it('rejects a drain that a signal starts', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.leftovers['sign-in'] = [READS];
    const { drain } = await start(fixture);
    const outcome = drain.outcome(new AbortController().signal);
    await drain.ensure();
    expect(await outcome).toMatchObject({ is: 'refused', error: { code: 'drain/leftovers' } });
  });

  it('stays accepted after a restart, but one that arises later withholds the receipt', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.leftovers['linked-files'] = [READS];
    fixture.jobs.list = [{ job: 'j', isUpload: false }];
    const first = await start(fixture);
    await first.drain.begin({ accept: ['linked-files'] });
    await first.untilStep('jobs');
    await first.stop();
    const node = await start(fixture);
    await node.untilStep('jobs');
    fixture.leftovers['linked-files'].push(GENOME);
    fixture.jobs.list = [];
    await node.untilBlocked();
    const { step, text, details } = node.drain.status();
    expect([step, details[1], fixture.coordinator.receipts]).toEqual(['receipt', `  ${GENOME.text}`, []]);
    expect(text.join()).not.toContain('ada@');
    expect(await node.run({ accept: ['linked-files'] })).toMatchObject({ safe: true });
    expect(fixture.coordinator.accepted).toEqual([{ name: 'linked-files', count: 2 }]);
  });

  it('keeps the accounts from moving if it arises before, and the drain continues once it is gone', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.uploads.inProgress = 1;
    const node = await start(fixture);
    await node.drain.begin();
    await node.untilStep('uploads');
    fixture.leftovers.exports = [READS];
    fixture.uploads.inProgress = 0;
    await node.untilBlocked();
    expect(fixture.coordinator.left()).toBe(2);
    fixture.leftovers.exports = [];
    expect(await advanceUntilSettled(fixture.clock, node.drain.done)).toEqual({ safe: true });
    expect(fixture.coordinator.accepted).toEqual([]);
  });

  it('keeps an overdue job running if no other node has its tool, and is forgotten with a cancelled drain', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.deadlineMs = HOUR_MS / 60;
    fixture.jobs.list = [{ job: 'j', isUpload: false }];
    fixture.leftovers['linked-files'] = [READS];
    const node = await start(fixture);
    await node.drain.begin({ accept: ['linked-files'] });
    await node.untilStep('jobs');
    fixture.leftovers['needed-tools'] = [{ ...GENOME, job: 'j' }];
    await node.untilBlocked();
    expect(fixture.jobs.abandoned).toEqual([]);
    await node.run({ cancel: true });
    expect(await node.run({ accept: ['needed-tools'] })).toMatchObject({ safe: false });
    expect(await node.run({ dryRun: true, accept: ['linked-files'] })).toMatchObject({ safe: true });
  });
});

it('an account that cannot move is named by its address in the details, but not in the public text', async () => {
  const fixture = await createSmallDrainFixture();
  fixture.coordinator.rehome = () => Promise.reject(new Error('no node may take it'));
  const { drain } = await start(fixture);
  await drain.begin();
  await advanceClockUntil(fixture.clock, () => drain.status().waiting !== null);
  expect(drain.progress().say).toContain('user-a1@example.org');
  expect(drain.status().text.join()).not.toContain('@');
});

it("finds backups and exports that were moved into the data folder, but not the node's own files", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'leftovers-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const own = ['folder.json', 'upgrade/1/folder.json', 'tools/a/manifest.jsonl'];
  for (const file of [...own, 'old/nightly/backup.json', 'export/manifest.jsonl']) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), '');
  }
  const found = await Array.fromAsync(findNestedBackups(folder));
  expect(found.map(({ key }) => key).sort()).toEqual(['export', 'old/nightly']);
});
