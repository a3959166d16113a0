import * as fc from 'fast-check';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { NODE_DATABASE_NAMESPACES } from '../../../../../node/namespaces.js';
import { createDrainCommandHandler } from '../../../../../node/network/drain/command.js';
import type { DrainProgress } from '../../../../../node/network/drain/report.js';
import { BlobReplicator } from '../../../../../node/network/replication/blob-replicator.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  createSmallDrainFixture,
  DRAINING_NODE_ID,
  FakeHolder,
  HOUR_MS,
  NodeDrainFixture,
  type RunningDrainNode,
} from '../../../../fixtures/node/network/drain/fixture.js';

const runningNodes: RunningDrainNode[] = [];

async function start(fixture: NodeDrainFixture, change: { noNetwork?: boolean } = {}): Promise<RunningDrainNode> {
  const node = await fixture.start(change);
  runningNodes.push(node);
  return node;
}

/** Simulates a crash: stops the node and retains its disk. */
async function kill(node: RunningDrainNode): Promise<void> {
  runningNodes.splice(runningNodes.indexOf(node), 1);
  await node.stop();
}

function requestDrain(node: RunningDrainNode, args: Record<string, unknown> = {}, progress: DrainProgress[] = []) {
  const command = createDrainCommandHandler({
    drain: node.drain,
    leaving: () => node.leaving,
    receiptPath: '/data/receipt.txt',
  });
  const response = command(args, (line) => progress.push(line as DrainProgress), new AbortController().signal);
  return response as Promise<{ text: string[]; safe: boolean; [fact: string]: unknown }>;
}

const callNames = (calls: string[]) => calls.map((call) => call.split(' ')[0]);

afterEach(async () => {
  for (const node of runningNodes.splice(0)) await node.stop();
});

describe('a drain', () => {
  it('obeys bandwidth limits and replication hours until `--now`, which survives a restart but not a cancellation', async () => {
    const fixture = await createSmallDrainFixture();
    for (const peer of ['b', 'c']) fixture.holder(peer).freeBytes = 0;
    const setCopies = vi.spyOn(BlobReplicator.prototype, 'setCopies');
    onTestFinished(() => setCopies.mockRestore());
    const isUrgentAfter = async (node: RunningDrainNode, args?: Record<string, unknown>) => {
      if (args) void requestDrain(node, args);
      await advanceClockUntil(
        fixture.clock,
        () => setCopies.mock.calls.length > 0 && node.drain.status().step === 'data',
      );
      const isUrgent = setCopies.mock.lastCall?.[1];
      setCopies.mockClear();
      return isUrgent;
    };
    const first = await start(fixture);
    expect(await isUrgentAfter(first, {})).toBe(false);
    expect(await isUrgentAfter(first, { now: true })).toBe(true);
    await kill(first);
    const second = await start(fixture);
    expect(await isUrgentAfter(second)).toBe(true);
    await advanceUntilSettled(fixture.clock, requestDrain(second, { cancel: true }));
    expect(await isUrgentAfter(second, {})).toBe(false);
  });

  it('does not count the copies of a holder that is away', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.holder('c').freeBytes = 0;
    const node = await start(fixture);
    await node.ledger.track(Array.from(fixture.blobs, ([blob, size]) => ({ blob, size })));
    const countLacking = async () => (await node.leaving.plan(undefined)).lacking.blobs;
    await advanceClockUntil(fixture.clock, async () => (await countLacking()) === 0);
    fixture.holder('b').absence = 'away';
    fixture.holder('b').connected = false;
    fixture.holdersChanged();
    expect(await countLacking()).toBe(12);
    await node.drain.begin();
    const isCopying = () => node.drain.status().text.join().includes('12 objects to copy');
    await advanceClockUntil(fixture.clock, () => isCopying() || node.drain.state === 'drained');
    expect(fixture.coordinator.receipts).toEqual([]);
    fixture.holder('c').freeBytes = 1e12;
    fixture.holdersChanged();
    expect(await advanceUntilSettled(fixture.clock, node.drain.done)).toEqual({ safe: true });
    expect(fixture.holder('c').blobs.size).toBe(12);
  });

  it('hands over accounts and data in order, saves the receipt, and finishes', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    const progress: DrainProgress[] = [];
    const response = await advanceUntilSettled(fixture.clock, requestDrain(node, {}, progress));
    expect(response.safe).toBe(true);
    expect(response.text[0]).toBe('All data has been handed over and verified.');
    expect(response.text.join('\n')).toContain('12 objects');
    expect(callNames(fixture.coordinator.calls)).toEqual([
      'announce',
      'rehome',
      'rehome',
      'inventory',
      'compare',
      'compare',
      'receipt',
    ]);
    expect(fixture.saved).toBe(fixture.coordinator.receipts[0]);
    expect(node.drain.state).toBe('drained');
    expect(await node.drain.done).toEqual({ safe: true });
    for (const blob of fixture.blobs.keys()) expect(fixture.coordinator.found({ kind: 'blob', id: blob })).toBe(2);
    expect(progress.map(({ step }) => step).filter((step, at, all) => all.indexOf(step) === at)).toEqual([
      'begin',
      'announce',
      'bundles',
      'uploads',
      'accounts',
      'jobs',
      'freeze',
      'data',
      'inventory',
      'receipt',
    ]);
    expect(progress.some(({ bytesTotal, bytesDone }) => bytesTotal !== undefined && bytesDone !== undefined)).toBe(
      true,
    );
  });

  it('reports its current and completed steps in its status', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.jobs.list = [{ job: 'j1', isUpload: false }];
    const node = await start(fixture);
    expect(node.drain.status()).toMatchObject({ state: 'serving', step: null, text: [] });
    await node.drain.begin();
    await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'jobs');
    const status = node.drain.status();
    expect(status.steps.filter(({ done }) => done).map(({ name }) => name)).toEqual([
      'announce',
      'bundles',
      'uploads',
      'accounts',
    ]);
    expect(status.text.join(' ')).toContain('waiting for running jobs to finish');
    expect(status.text.join(' ')).toContain('1 job running');
    expect(fixture.uploads.closed).toContain('leaving');
    expect(fixture.jobs.taking).toBe(false);
    expect([node.gate.refusal('replicas'), node.gate.refusal('entries')]).toEqual([
      expect.stringContaining('leaving'),
      undefined,
    ]);
    fixture.jobs.list = [];
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect(node.gate.refusal('entries')).toContain('leaving');
  });

  it('waits for open pages to stop polling, for at most a minute', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.quiet = (signal) =>
      new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    const node = await start(fixture);
    await advanceUntilSettled(fixture.clock, requestDrain(node));
    const before = fixture.clock.now();
    await advanceUntilSettled(fixture.clock, node.drain.done, 1000);
    expect(fixture.clock.now() - before).toBeGreaterThan(55_000);
    expect(fixture.clock.now() - before).toBeLessThan(70_000);
  });

  it('finishes immediately on a standalone node', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture, { noNetwork: true });
    const command = createDrainCommandHandler({ drain: node.drain, leaving: () => undefined, receiptPath: '' });
    const response = await command({}, () => {}, new AbortController().signal);
    expect(response).toMatchObject({ safe: true, text: [expect.stringContaining('is not in a network')] });
    expect(await node.drain.done).toEqual({ safe: true });
    expect(fixture.coordinator.calls).toEqual([]);
  });

  it('is rejected without side effects when too few institutions serve', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.holder('b').serving = false;
    fixture.holder('c').serving = false;
    const node = await start(fixture);
    const rows = new Map(fixture.disk.rows);
    await expect(advanceUntilSettled(fixture.clock, requestDrain(node))).rejects.toMatchObject({
      code: 'handover/too-few-domains',
      data: { domains: 1, copies: 2 },
    });
    expect(node.drain.state).toBe('serving');
    expect(node.gate.refusal('replicas')).toBeUndefined();
    expect(fixture.uploads.closed).toBeUndefined();
    expect([...fixture.disk.rows.keys()].filter((key) => key.startsWith(NODE_DATABASE_NAMESPACES.drain))).toEqual([]);
    expect(rows.size).toBe(fixture.disk.rows.size);
  });

  it('proceeds with fewer copies only when the operator accepts that', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.holder('c').serving = false;
    fixture.holder('b').domain = 'the repository';
    const node = await start(fixture);
    await expect(advanceUntilSettled(fixture.clock, requestDrain(node))).rejects.toMatchObject({
      code: 'handover/too-few-domains',
    });
    const response = await advanceUntilSettled(fixture.clock, requestDrain(node, { acceptCopies: 1 }));
    expect(response.safe).toBe(true);
  });

  it('rejects invalid arguments', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    await expect(requestDrain(node, { acceptCopies: 'many' })).rejects.toMatchObject({ code: 'drain/bad-arguments' });
  });
});

describe('a dry run', () => {
  it('reports what would be handed over and changes nothing', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.paused = true;
    fixture.jobs.list = [{ job: 'j1', isUpload: false }];
    fixture.jobs.queued = 4;
    const node = await start(fixture);
    await node.ledger.track([...fixture.blobs].slice(0, 10).map(([blob, size]) => ({ blob, size })));
    await node.ledger.confirmBlobs('b', 's', ['blob-00', 'blob-01']);
    await node.ledger.confirmBlobs('c', 's', ['blob-00']);
    const rows = JSON.stringify([...fixture.disk.rows].map(([key, value]) => [key, Buffer.from(value).toString()]));
    const response = await requestDrain(node, { dryRun: true });
    expect(response).toMatchObject({
      safe: true,
      plan: {
        possible: true,
        accounts: { home: 2, held: 1 },
        total: { blobs: 12 },
        unique: { blobs: 8 },
        lacking: { blobs: 9 },
        unknown: { blobs: 2 },
        jobs: { running: 1, queued: 4 },
        domains: 3,
        copies: 2,
      },
    });
    expect(response.text.join('\n')).toContain('A drain can begin now.');
    expect(fixture.coordinator.calls).toEqual([]);
    expect(node.drain.state).toBe('serving');
    expect(JSON.stringify([...fixture.disk.rows].map(([key, value]) => [key, Buffer.from(value).toString()]))).toBe(
      rows,
    );
  });

  it("uses the network's required number of copies, not the node's own setting", async () => {
    const fixture = await createSmallDrainFixture();
    fixture.coordinator.wanted = 4;
    const node = await start(fixture);
    const response = await requestDrain(node, { dryRun: true });
    expect(response.safe).toBe(false);
    expect(response.text.join('\n')).toContain(
      '3 other institutions or repositories are available to hold copies, but the drain needs 4',
    );
    expect((await requestDrain(node, { dryRun: true, acceptCopies: 2 })).safe).toBe(true);
    fixture.coordinator.isAway = true;
    expect((await requestDrain(node, { dryRun: true })).text.join('\n')).toContain(
      'the coordinator cannot be reached now',
    );
  });

  it('reports why a drain cannot complete', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.holder('b').serving = false;
    fixture.holder('c').serving = false;
    const node = await start(fixture);
    const response = await requestDrain(node, { dryRun: true });
    expect(response.safe).toBe(false);
    expect(response.text.join('\n')).toContain(
      '1 other institution or repository is available to hold copies, but the drain needs 2',
    );
    expect(response.text.join('\n')).toContain('no other node is available');
  });
});

describe('a blocked drain', () => {
  it('continues serving while the coordinator is unreachable, reports that, and resumes automatically', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    fixture.coordinator.isAway = true;
    const progress: DrainProgress[] = [];
    const response = requestDrain(node, {}, progress);
    await advanceClockUntil(fixture.clock, () => node.drain.status().waiting !== null);
    expect(node.drain.state).toBe('draining');
    expect(node.drain.status().waiting).toContain('coordinator is unreachable');
    expect(
      progress.some(({ say }) =>
        say.includes('waiting: The drain cannot proceed, because the coordinator is unreachable'),
      ),
    ).toBe(true);
    expect(node.sealed.size).toBe(0);
    fixture.coordinator.isAway = false;
    node.drain.wake();
    expect((await advanceUntilSettled(fixture.clock, response)).safe).toBe(true);
  });

  it('unseals the remaining accounts if the coordinator becomes unreachable during the handover', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    const { coordinator } = fixture;
    const rehome = coordinator.rehome.bind(coordinator);
    let attempts = 0;
    coordinator.rehome = async (account) => {
      attempts += 1;
      if (attempts === 2) coordinator.isAway = true;
      return rehome(account);
    };
    const response = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => node.drain.status().waiting !== null);
    expect([...node.sealed]).toEqual(['00000000000000a1']);
    expect(node.leases.current('00000000000000a2')).toBeDefined();
    coordinator.isAway = false;
    expect((await advanceUntilSettled(fixture.clock, response)).safe).toBe(true);
    expect(fixture.coordinator.homes.get('00000000000000a1')).toEqual({ home: 'b', epoch: 2 });
  });

  it('announces itself again after a coordinator restart', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    fixture.jobs.list = [{ job: 'j1', isUpload: false }];
    const response = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'jobs');
    fixture.coordinator.restart();
    fixture.jobs.list = [];
    expect((await advanceUntilSettled(fixture.clock, response)).safe).toBe(true);
    expect(callNames(fixture.coordinator.calls).filter((call) => call === 'announce').length).toBe(2);
  });

  it('retries an account that no node could accept, and hands over the others meanwhile', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    const { coordinator } = fixture;
    const rehome = coordinator.rehome.bind(coordinator);
    let rejections = 3;
    coordinator.rehome = async (account) => {
      if (account.endsWith('a1') && rejections-- > 0) {
        const { drainAndReceiptErrors } = await import('../../../../../protocol/calls/handover-errors.js');
        throw drainAndReceiptErrors('no-new-home', { account });
      }
      return rehome(account);
    };
    const response = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => node.drain.status().waiting !== null);
    expect(coordinator.homes.get('00000000000000a2')?.home).toBe('b');
    expect(node.drain.status().waiting).toContain('No serving node can take over');
    expect((await advanceUntilSettled(fixture.clock, response)).safe).toBe(true);
  });

  it('copies objects again that the coordinator cannot find, regardless of the ledger', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.liar = 'b';
    const node = await start(fixture);
    const response = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => node.drain.status().unsafe !== null);
    expect(node.drain.status().unsafe?.objects).toBeGreaterThan(0);
    expect(node.drain.status().text.join('\n')).toContain('Not safe elsewhere yet');
    fixture.liar = undefined;
    expect((await advanceUntilSettled(fixture.clock, response)).safe).toBe(true);
    for (const blob of fixture.blobs.keys()) expect(fixture.coordinator.found({ kind: 'blob', id: blob })).toBe(2);
  });

  it('sends an account log to more holders when the coordinator finds too few copies', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.holder('b').accounts.delete('00000000000000a3');
    const node = await start(fixture);
    expect((await advanceUntilSettled(fixture.clock, requestDrain(node))).safe).toBe(true);
    expect(fixture.coordinator.found({ kind: 'account', id: '00000000000000a3' })).toBeGreaterThanOrEqual(2);
  });

  it('counts copies that other nodes have created meanwhile', async () => {
    const fixture = await createSmallDrainFixture();
    for (const blob of fixture.blobs.keys()) for (const peer of ['b', 'c']) fixture.holder(peer).blobs.add(blob);
    const node = await start(fixture);
    expect((await advanceUntilSettled(fixture.clock, requestDrain(node))).safe).toBe(true);
    expect(fixture.holder('repo').blobs.size).toBe(0);
  });

  it('waits when holders have no free space, reports unsafe data at the deadline, and continues', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.deadlineMs = HOUR_MS;
    fixture.holder('b').freeBytes = 0;
    fixture.holder('c').freeBytes = 0;
    const node = await start(fixture);
    const progress: DrainProgress[] = [];
    const response = await advanceUntilSettled(fixture.clock, requestDrain(node, {}, progress), 5000);
    expect(response.safe).toBe(false);
    expect(response.text.join('\n')).toContain('12 objects to copy');
    expect(response.text.join('\n')).toContain('The node keeps running and the drain continues');
    expect(node.drain.state).toBe('draining');
    expect(node.drain.status().overdue).toBe(true);
    fixture.holder('b').freeBytes = 1e12;
    fixture.holdersChanged();
    await advanceUntilSettled(fixture.clock, node.drain.done);
    expect(node.drain.state).toBe('drained');
  });

  it('fails at the deadline only with --abandon, and resumes after a restart', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.deadlineMs = HOUR_MS;
    fixture.holder('b').freeBytes = 0;
    fixture.holder('c').freeBytes = 0;
    const node = await start(fixture);
    const response = await advanceUntilSettled(fixture.clock, requestDrain(node, { abandon: true }), 5000);
    expect(response.safe).toBe(false);
    expect(response.text.join('\n')).toContain('The drain was abandoned');
    expect((await node.drain.done).safe).toBe(false);
    expect(fixture.saved).toBeUndefined();
    await kill(node);
    fixture.holder('b').freeBytes = 1e12;
    const next = await start(fixture);
    expect(next.drain.state).toBe('draining');
    expect((await advanceUntilSettled(fixture.clock, next.drain.done)).safe).toBe(true);
  });

  it('applies the options of a second command', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.holder('b').freeBytes = 0;
    fixture.holder('c').freeBytes = 0;
    const node = await start(fixture);
    const first = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'data');
    const second = requestDrain(node, { acceptCopies: 1 });
    expect((await advanceUntilSettled(fixture.clock, second)).safe).toBe(true);
    expect((await first).safe).toBe(true);
  });
});

describe('a repeated drain request', () => {
  /** Starts a drain that is stuck in the data step because no holder has free space. */
  async function startStuckDrain(
    args: Record<string, unknown>,
  ): Promise<{ world: NodeDrainFixture; life: RunningDrainNode }> {
    const fixture = await createSmallDrainFixture();
    for (const holder of ['repo', 'b', 'c']) fixture.holder(holder).freeBytes = 0;
    const node = await start(fixture);
    requestDrain(node, args).catch(() => {});
    await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'data');
    return { world: fixture, life: node };
  }

  it("retains the drain's options and deadline on SIGTERM", async () => {
    const { world, life } = await startStuckDrain({ acceptCopies: 1, abandon: true });
    const { deadlineAt } = life.drain.status();
    world.clock.advance(60_000);
    const announced = () => world.coordinator.calls.filter((call) => call === 'announce').length;
    const before = announced();
    await life.drain.ensure();
    await advanceClockUntil(world.clock, () => life.drain.status().step === 'data');
    expect(announced()).toBe(before);
    expect(life.drain.status().deadlineAt).toBe(deadlineAt);
    const response = await advanceUntilSettled(world.clock, requestDrain(life), 5000);
    // Options that the second request omits still apply.
    expect(response.text.join('\n')).toContain('The drain was abandoned');
  });

  it('retains the accepted number of copies when given without options', async () => {
    const { world, life } = await startStuckDrain({ acceptCopies: 1 });
    const second = requestDrain(life);
    world.holder('b').freeBytes = 1e12;
    world.holder('c').serving = false;
    world.holder('repo').serving = false;
    world.holdersChanged();
    expect((await advanceUntilSettled(world.clock, second)).safe).toBe(true);
  });

  it('starts a drain on SIGTERM if none is in progress', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    await node.drain.ensure();
    expect((await advanceUntilSettled(fixture.clock, node.drain.done)).safe).toBe(true);
  });
});

describe('cancelling a drain', () => {
  it('accepts replicas, uploads and jobs again, and leaves moved accounts at their new home nodes', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.paused = true;
    fixture.jobs.list = [{ job: 'j1', isUpload: false }];
    const node = await start(fixture);
    const response = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'jobs');
    expect(node.replicator.isPaused()).toBe(false);
    const off = await advanceUntilSettled(fixture.clock, requestDrain(node, { cancel: true }));
    expect(off.safe).toBe(true);
    expect((await response).text).toEqual(['The drain was cancelled.']);
    expect(node.drain.state).toBe('serving');
    expect(node.gate.refusal('replicas')).toBeUndefined();
    expect(fixture.uploads.closed).toBeUndefined();
    expect(fixture.jobs.taking).toBe(true);
    expect(node.replicator.isPaused()).toBe(true);
    expect(fixture.coordinator.calls.at(-1)).toBe('cancel');
    expect(fixture.coordinator.homes.get('00000000000000a1')?.home).toBe('b');
    fixture.jobs.list = [];
    expect((await advanceUntilSettled(fixture.clock, requestDrain(node))).safe).toBe(true);
  });

  it('works while the coordinator is unreachable', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    fixture.coordinator.isAway = true;
    const response = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => node.drain.status().waiting !== null);
    await advanceUntilSettled(fixture.clock, node.drain.cancel());
    expect(node.drain.state).toBe('serving');
    expect((await response).safe).toBe(false);
  });

  it('is rejected once the receipt may have been issued', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    const receipt = fixture.coordinator.receipt.bind(fixture.coordinator);
    let lost = 1;
    fixture.coordinator.receipt = async (root) => {
      const response = await receipt(root, []);
      if (lost-- > 0) {
        fixture.coordinator.isAway = true;
        throw new Error('the answer was lost');
      }
      return response;
    };
    const response = requestDrain(node);
    await advanceClockUntil(fixture.clock, () => fixture.coordinator.isAway && node.drain.status().waiting !== null);
    await expect(advanceUntilSettled(fixture.clock, node.drain.cancel())).rejects.toMatchObject({
      code: 'drain/receipt-pending',
    });
    fixture.coordinator.isAway = false;
    expect((await advanceUntilSettled(fixture.clock, response)).safe).toBe(true);
    await expect(node.drain.cancel()).rejects.toMatchObject({ code: 'drain/receipt-issued' });
    expect(fixture.coordinator.receipts.length).toBe(1);
  });

  it('fails if no drain is in progress', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    await expect(node.drain.cancel()).rejects.toMatchObject({ code: 'drain/not-draining' });
  });
});

describe('the receipt', () => {
  it("is accepted only with the coordinator's signature, for this node and this inventory", async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    const receipt = fixture.coordinator.receipt.bind(fixture.coordinator);
    const forged: ((root: string) => string)[] = [
      () => fixture.coordinator.sign('0'.repeat(64)),
      (root) => fixture.coordinator.sign(root, 0, 0, 'another node'),
      (root) => `${fixture.coordinator.sign(root).slice(0, -4)}AAAA`,
    ];
    const problems: string[] = [];
    node.drain.onChange(() => {
      const { waiting } = node.drain.status();
      if (waiting !== null) problems.push(waiting);
    });
    fixture.coordinator.receipt = async (root) => {
      const forge = forged.shift();
      if (forge === undefined) return receipt(root, []);
      return forge(root);
    };
    expect((await advanceUntilSettled(fixture.clock, requestDrain(node))).safe).toBe(true);
    expect(problems.join(' ')).toContain('another inventory');
    expect(problems.join(' ')).toContain('another node');
    expect(problems.join(' ')).toContain('incomplete, changed');
    expect(fixture.saved).toBe(fixture.coordinator.receipts[0]);
  });

  it('is requested again after a lost response, and is issued only once', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    const receipt = fixture.coordinator.receipt.bind(fixture.coordinator);
    let lost = 2;
    fixture.coordinator.receipt = async (root) => {
      const response = await receipt(root, []);
      if (lost-- > 0) throw new Error('the answer was lost');
      return response;
    };
    expect((await advanceUntilSettled(fixture.clock, requestDrain(node))).safe).toBe(true);
    expect([fixture.saved]).toEqual(fixture.coordinator.receipts);
  });

  it('is no longer valid after the next start', async () => {
    const fixture = await createSmallDrainFixture();
    const node = await start(fixture);
    await advanceUntilSettled(fixture.clock, requestDrain(node));
    await kill(node);
    const next = await start(fixture);
    expect(next.drain.state).toBe('serving');
    expect(fixture.saved).toBeUndefined();
    expect(fixture.retired).toEqual(fixture.coordinator.receipts);
    expect(next.drain.status().steps.some(({ done }) => done)).toBe(false);
  });
});

describe('a drain interrupted by a crash', () => {
  it('restores its restrictions at the next start, before any request is served', async () => {
    const fixture = await createSmallDrainFixture();
    fixture.holder('b').freeBytes = 0;
    fixture.holder('c').freeBytes = 0;
    const node = await start(fixture);
    await node.drain.begin();
    await advanceClockUntil(fixture.clock, () => node.drain.status().step === 'data');
    await kill(node);
    fixture.coordinator.isAway = true;
    const next = await start(fixture);
    expect(next.drain.state).toBe('draining');
    expect(next.gate.frozen).toBe(true);
    expect(fixture.uploads.closed).toContain('leaving');
    expect(fixture.jobs.taking).toBe(false);
    fixture.coordinator.isAway = false;
    fixture.holder('b').freeBytes = 1e12;
    expect((await advanceUntilSettled(fixture.clock, next.drain.done)).safe).toBe(true);
  });

  it('resumes from any point, loses no data, moves each account once, and finishes with a valid receipt', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 30 }), { minLength: 1, maxLength: 6 }),
        fc.boolean(),
        async (lifespans, withJob) => {
          const fixture = await createSmallDrainFixture();
          if (withJob) fixture.jobs.list = [{ job: 'j1', isUpload: false }];
          let node = await fixture.start();
          await node.drain.begin();
          for (const acts of lifespans) {
            fixture.disk.dieAfter(acts);
            await advanceClockUntil(fixture.clock, () => fixture.disk.isDead || node.drain.state === 'drained');
            if (!fixture.disk.isDead) break;
            await node.stop();
            if (withJob) fixture.jobs.list = [];
            node = await fixture.start();
            // After a crash that follows the drain's last write, the node restarts as serving.
            if (node.drain.state === 'serving') break;
            expect(node.drain.state).toBe('draining');
          }
          const before = fixture.coordinator.receipts.length;
          if (node.drain.state === 'serving') expect(before).toBeGreaterThan(0);
          else {
            fixture.disk.revive();
            expect(await advanceUntilSettled(fixture.clock, node.drain.done)).toEqual({ safe: true });
            expect(fixture.saved).toBe(fixture.coordinator.receipts.at(-1));
          }
          await node.stop();
          for (const id of ['00000000000000a1', '00000000000000a2']) {
            expect(fixture.coordinator.homes.get(id)).toEqual({ home: 'b', epoch: 2 });
          }
          for (const id of fixture.blobs.keys()) expect(fixture.coordinator.found({ kind: 'blob', id })).toBe(2);
          for (const id of fixture.accounts.keys()) {
            expect(fixture.coordinator.found({ kind: 'account', id })).toBeGreaterThanOrEqual(2);
          }
          // The first call of each kind must come in protocol order.
          const calls = callNames(fixture.coordinator.calls);
          const first = ['announce', 'rehome', 'inventory', 'receipt'].map((call) => calls.indexOf(call));
          expect(first).toEqual([...first].sort((a, b) => a - b));
          expect(first[0]).toBe(0);
        },
      ),
      { numRuns: 60 },
    );
  });

  it('also completes when the only holders are two institutions and no repository', async () => {
    const fixture = await NodeDrainFixture.create([new FakeHolder('repo', 'Uppsala'), new FakeHolder('b', 'Freiburg')]);
    fixture.addAccount('00000000000000a1');
    fixture.blobs.set('blob-00', 5);
    const node = await start(fixture);
    expect((await advanceUntilSettled(fixture.clock, requestDrain(node))).safe).toBe(true);
    expect(fixture.coordinator.homes.get('00000000000000a1')?.home).not.toBe(DRAINING_NODE_ID);
  });
});
