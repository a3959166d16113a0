import { afterEach, describe, expect, it } from 'vitest';
import { describeVolunteerCheck } from '../../../../../node/jobs/rules/job-place.js';
import type { DatasetContent, JobOutcome } from '../../../../../protocol/account/entries.js';
import { ANNA_ACCOUNT_ID, buildShellSubmission } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { SponsorFixture, toContent } from './sponsor-fixture.js';

afterEach(() => SponsorFixture.removeAll());

const waitUntilQueued = (at: SponsorFixture, job: string) => at.until(() => at.node.jobs.jobSide.queue.has(job));
const waitForExplanation = (at: SponsorFixture, job: string, text: string) =>
  at.until(() => at.node.jobs.lendingOf(job).join(' ').includes(text));

describe('a job on a volunteer', () => {
  it("is the sponsor's own run to the network, and says where it ran", async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job, output } = await at.assigned(pc);
    await at.until(() => at.node.jobs.local(job)?.reason === 'running on the volunteer pc');
    expect(await at.node.jobs.liveLog(job, 'stderr', { position: 0, length: 100 })).toBe('stderr of pc');
    expect(await at.node.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [job])).toEqual(new Map([[job, 'running']]));
    const digests = { tool: 'a', inputs: 'b' };
    await at.finishThere(pc, job, 'made', (outcome) => ({
      ...outcome,
      digests,
      epoch: 9,
      metrics: { volunteer_check: 'passed' },
    }));
    const outcome = await at.outcome(job);
    expect(outcome).toMatchObject({ state: 'ok', executor: 'node-a', epoch: 1, commandLine: 'cat /volunteer/blob' });
    expect(outcome.metrics).toMatchObject({ node: 'Uppsala', volunteer: 'pc', volunteer_check: 'unchecked' });
    expect([outcome.digests, String(await at.node.bytes(output))]).toEqual([undefined, 'made']);
  });

  it("comes without its owner's name, and opens only its own inputs, only while it runs", async () => {
    const at = await SponsorFixture.create();
    const user = { id: ANNA_ACCOUNT_ID, email: 'anna@example.org', username: 'anna', passwordHash: 'x', createdAt: 1 };
    await at.node.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'account.created', payload: user }]);
    const pc = await at.addProvenVolunteer('pc');
    const [own, other] = [await at.dataset('own'), await at.dataset('other')];
    const { job } = await at.assigned(pc, own.input);
    await at.addProvenVolunteer('laptop');
    expect(JSON.stringify(pc.runs.get(job))).not.toContain('anna');
    const reads = () => [
      at.sponsor.mayRead('pc', own.blob),
      at.sponsor.mayRead('pc', other.blob),
      at.sponsor.mayRead('laptop', own.blob),
    ];
    expect(reads()).toEqual([true, false, false]);
    await at.finishThere(pc, job, 'made');
    expect(reads()).toEqual([false, false, false]);
  });

  it('goes to the volunteer that made its input, ahead of older jobs', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const first = await at.assigned(pc);
    await at.finishThere(pc, first.job, 'step one');
    await at.outcome(first.job);
    const blocker = await at.assigned(pc);
    const older = await at.node.submit('cat $in', { input: (await at.dataset('another sample')).input });
    const next = await at.node.submit('cat $in', { input: first.output });
    await at.finishThere(pc, blocker.job, 'done');
    await at.until(() => pc.runs.size > 0);
    expect([pc.runs.has(next.job), pc.runs.has(older.job)]).toEqual([true, false]);
  });

  it('is not given if the rules, the group or the network forbid it', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addVolunteer('pc', { group: 'Plants' });
    const { job } = await at.node.submit('true');
    await waitForExplanation(at, job, 'it runs only jobs of the group Plants');
    Object.assign(at, { groups: ['Plants'], forbidden: 'its owner has opted out' });
    await waitForExplanation(at, job, 'its owner has opted out');
    at.forbidden = undefined;
    await waitForExplanation(at, (await at.node.submit('curl -O $url')).job, 'have no network');
    expect(pc.runs.size).toBe(0);
  });

  it('is taken back, with its files, when its owner withdraws consent', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await at.assigned(pc);
    at.forbidden = 'an input has access roles';
    await at.until(() => at.recalled.includes(job) && at.report(pc).filesRevision > 0, 1000);
  });

  it('never fails because volunteers vanish, however often', async () => {
    const at = await SponsorFixture.create();
    const { job } = await at.node.submit('true');
    for (const name of ['a', 'b', 'c', 'd']) {
      const volunteer = await at.addProvenVolunteer(name);
      await at.until(() => volunteer.runs.has(job), 1000);
      volunteer.isSilent = true;
    }
    await at.until(() => at.node.jobs.jobSide.queue.has(job), 1000);
    await at.crashAndRestart();
    await at.finishHere(job, 'at last');
    expect(await at.outcome(job)).toMatchObject({ state: 'ok', attempt: 5 });
  });

  it.each(['bam', 'bed_tabix.gz'])('is accepted if its %s has no index, which the node builds', async (extension) => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job, output } = await at.assigned(pc);
    await at.finishThere(pc, job, 'bare', ({ outputs: { out }, ...outcome }) => ({
      ...outcome,
      outputs: { out: { ...(out as DatasetContent), extension } },
    }));
    expect((await at.outcome(job)).metrics).toMatchObject({ volunteer_check: 'unchecked' });
    expect(String(await at.node.bytes(output))).toBe('bare');
  });

  it('runs at the node if an older volunteer has overlooked a missing program', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job, output } = await at.assigned(pc);
    const logs = { commandLine: 'tidy in | sort > out', stderr: 'sh: 1: tidy: not found\n' };
    await at.finishThere(pc, job, '', (outcome) => ({ ...outcome, ...logs }));
    await at.finishHere(job, 'sorted');
    await at.outcome(job);
    expect(String(await at.node.bytes(output))).toBe('sorted');
  });

  it('is accepted if its BAM output has an index', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await at.assigned(pc);
    await at.finishThere(pc, job, 'made', (outcome) => {
      const out = outcome.outputs.out as DatasetContent;
      const index = out.files.map((file) => ({ ...file, role: 'metadata' as const, path: 'bam_index' }));
      return { ...outcome, outputs: { out: { ...out, extension: 'bam', files: [...out.files, ...index] } } };
    });
    expect((await at.outcome(job)).metrics).toMatchObject({ volunteer_check: 'unchecked' });
  });

  it('runs again if the volunteer no longer reports it', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await at.assigned(pc);
    pc.runs.clear();
    await at.until(() => pc.runs.get(job)?.attempt === 2);
  });

  it.each([
    [{ diskBytes: 1e9 }, { roomBytes: 2e9 }, 'less disk space than the job has needed'],
    [{ memoryMb: 8000 }, { memoryMb: 16_000 }, 'too little free memory'],
  ])('goes to a larger machine if %j was not enough', async (shortage, says, explanation) => {
    const at = await SponsorFixture.create();
    const small = await at.addProvenVolunteer('small');
    const { job } = await at.assigned(small);
    at.sponsor.gaveUp('small', job, 'it is too small', shortage);
    await waitForExplanation(at, job, explanation);
    const large = Object.assign(await at.addProvenVolunteer('large'), { says });
    await at.until(() => large.runs.get(job)?.attempt === 2);
  });

  it('stays paused there beyond its time limit, until another machine is idle', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await at.assigned(pc);
    pc.says = { pause: 'its owner is using it', paused: [{ job, attempt: 1 }] };
    at.report(pc);
    const later = at.clock.now() + 96 * 3_600_000;
    await at.until(() => at.clock.now() > later, 3_600_000);
    expect([at.recalled, at.node.jobs.local(job)?.reason]).toEqual([[], 'paused by the owner of the volunteer pc']);
    const laptop = await at.addProvenVolunteer('laptop');
    await at.until(() => laptop.runs.has(job) && !pc.runs.has(job));
  });

  it('outlasts a long pause and a restart of its sponsor', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await at.assigned(pc);
    pc.says = { pause: 'its owner is using it', paused: [{ job, attempt: 1 }] };
    at.report(pc);
    const later = at.clock.now() + 96 * 3_600_000;
    await at.until(() => at.clock.now() > later, 3_600_000);
    await at.crashAndRestart();
    await at.finishThere(pc, job, 'made');
    expect(await at.outcome(job)).toMatchObject({ state: 'ok', attempt: 1 });
  });

  it("is not lost to the reports of a copy of the volunteer's folder", async () => {
    const at = await SponsorFixture.create();
    const pc = Object.assign(await at.addProvenVolunteer('pc'), { says: { instance: 'original' } });
    await at.assigned(pc);
    const copy = { ...pc, runs: new Map(), says: { instance: 'copy' } };
    for (let left = 3; left > 0; left--) expect(() => at.report(copy)).toThrow('copy of its folder');
    expect(at.report(pc).obsolete).toEqual([]);
    at.sponsor.disconnected('pc');
    expect(at.report(copy).standing).toBe('active');
  });

  it('survives a crash of its sponsor', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await at.assigned(pc);
    await at.crashAndRestart();
    expect(at.report(pc).obsolete).toEqual([]);
    await at.finishThere(pc, job, 'made');
    expect(await at.outcome(job)).toMatchObject({ state: 'ok', attempt: 1 });
  });

  it('is recalled when it is cancelled or its account is erased', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc', 2);
    const [cancelled, erased] = [await at.assigned(pc), await at.assigned(pc)];
    await at.node.jobs.cancel(ANNA_ACCOUNT_ID, cancelled.job);
    expect((await at.outcome(cancelled.job)).state).toBe('deleted');
    await at.node.jobs.erase(ANNA_ACCOUNT_ID, async () => {}, AbortSignal.timeout(20_000));
    await at.until(() => pc.runs.size === 0);
    expect(at.recalled).toEqual([cancelled.job, erased.job]);
  });

  it("reports to the account's new home after a drain has moved the account", async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await at.assigned(pc);
    at.node.jobs.stopTaking();
    at.node.leases.set(ANNA_ACCOUNT_ID, undefined);
    await at.node.jobs.across.release(ANNA_ACCOUNT_ID);
    expect(at.node.jobs.running().map((one) => one.job)).toContain(job);
    await at.finishThere(pc, job, 'made');
    await at.until(() => at.node.jobs.undelivered === 1);
  });
});

describe("a volunteer's result", () => {
  const withOutput = (change: object) => (outcome: JobOutcome) =>
    ({ ...outcome, outputs: { out: { ...outcome.outputs.out, ...change } } }) as JobOutcome;
  const linked = { node: 'node-a', nodeName: 'Uppsala', uri: 'gxfiles://secret/a', size: 1, changedAt: 1 };

  it.each<[string, (outcome: JobOutcome) => JobOutcome]>([
    ['a failure', (outcome) => ({ ...outcome, state: 'error', exitCode: 1 })],
    ['a link to a file of the node', withOutput({ linked })],
    ['a datatype with shell syntax', withOutput({ extension: 'txt;id' })],
    ['a failed output', withOutput({ state: 'error' })],
    ['an output without a file', withOutput({ files: [], size: 0 })],
    ['a false size', withOutput({ size: 0 })],
    [
      'an undeclared output',
      (outcome) => ({ ...outcome, outputs: { ...outcome.outputs, more: outcome.outputs.out } }) as JobOutcome,
    ],
  ])('is discarded for %s, and the job runs at a node', async (_case, change) => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { job, output } = await at.assigned(pc);
    await at.finishThere(pc, job, 'theirs', change);
    await waitForExplanation(at, job, 'it has failed before');
    await at.finishHere(job, 'ours');
    expect([(await at.outcome(job)).metrics?.volunteer, String(await at.node.bytes(output))]).toEqual([
      undefined,
      'ours',
    ]);
  });

  it("cannot name another user's file that the node has", async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { blob, size } = await at.dataset("another user's secret");
    const { job } = await at.assigned(pc);
    await at.finishThere(pc, job, 'theirs', withOutput(toContent({ blob, size })));
    await at.until(() => pc.runs.get(job)?.attempt === 2 || at.node.jobs.local(job) === undefined);
    expect((await at.node.view()).get('job', job)?.outcome).toBeUndefined();
  });

  it('is checked if it is the first of a machine without a probe, and later results wait for that', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addVolunteer('pc', { slots: 2 });
    const [first, second] = [await at.assigned(pc), await at.assigned(pc)];
    await at.finishThere(pc, first.job, 'read /home/ada/work/blob');
    await at.finishThere(pc, second.job, 'two');
    expect(at.node.jobs.local(second.job)?.reason).toContain('waiting until this node has checked');
    await at.crashAndRestart();
    await at.finishHere(first.job, `read ${at.node.folder}/blob`);
    expect((await at.outcome(first.job)).metrics).toMatchObject({ volunteer: 'pc', volunteer_check: 'passed' });
    expect(await at.outcome(second.job)).toMatchObject({ attempt: 1, metrics: { volunteer_check: 'unchecked' } });
  });

  it('costs its machine the tool after three differences, and suspends it once another gets that tool right', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const earlier = await at.assigned(pc);
    await at.finishThere(pc, earlier.job, 'one');
    for (let left = 3; left > 0; left--) {
      const { output, verdict } = await at.playCheck(pc, ['ACGA', 'ACGA'], ['ACGT', 'ACGT']);
      expect([verdict, String(await at.node.bytes(output))]).toEqual(['inconclusive', 'ACGT']);
    }
    await at.until(() => at.sponsor.registry.get('pc')?.checks === 4);
    expect([at.sponsor.list(), at.warnings]).toMatchObject([[{ standing: 'active', barredTools: ['sh'] }], []]);
    const laptop = await at.addProvenVolunteer('laptop');
    await at.playCheck(laptop, ['ACGT'], ['ACGT']);
    expect(at.report(pc).standing).toBe('active');
    await at.playCheck(laptop, ['ACGT'], ['ACGT']);
    expect(at.report(pc)).toMatchObject({ standing: 'suspended', reason: expect.stringContaining('last in sh') });
    await at.until(() => at.warnings.length > 0);
    expect(at.warnings).toMatchObject([{ account: ANNA_ACCOUNT_ID, volunteer: 'pc', jobs: [earlier.job] }]);
  });

  it('is held back and then checked while a difference is unexplained, also after a crash', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc', 2);
    const [wrong, held] = [await at.assigned(pc), await at.assigned(pc)];
    at.draw = 0;
    await at.finishThere(pc, wrong.job, 'ACGA');
    at.draw = 0.5;
    await at.finishHere(wrong.job, 'ACGT');
    await waitUntilQueued(at, wrong.job);
    await at.crashAndRestart();
    await at.finishThere(pc, held.job, 'three');
    expect(at.node.jobs.local(held.job)?.reason).toContain('waiting until this node has checked');
    await at.finishHere(wrong.job, 'ACGT');
    await waitUntilQueued(at, held.job);
  });

  it("is no strike if the volunteer's repetition agrees with the node", async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    for (let left = 3; left > 0; left--) await at.playCheck(pc, ['b', 'a'], ['a', 'a']);
    await at.until(() => at.sponsor.registry.get('pc')?.checks === 4);
    expect(at.sponsor.list()).toMatchObject([{ standing: 'active', barredTools: [] }]);
  });

  it("may have its host's name, but only where the node's result has the node's", async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    expect((await at.playCheck(pc, ['on pc (pc)'], ['on galaxy (galaxy.example.org)'])).verdict).toBe('passed');
    expect((await at.playCheck(pc, ['on pc', 'on pc'], ['on chr1', 'on chr1'])).verdict).toBe('inconclusive');
  });

  it('is not excused for being empty, although its tool varies', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    await at.playCheck(pc, ['', ''], ['3', '4']);
    const { job } = await at.assigned(pc);
    await at.finishThere(pc, job, '');
    await waitUntilQueued(at, job);
  });

  it('is no longer repeated there once its job has ended and its input is deleted', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addVolunteer('pc');
    const { input, blob } = await at.dataset('abc');
    const { job } = await at.assigned(pc, input);
    await at.finishThere(pc, job, 'b');
    for (let left = 2; left > 0; left--) await at.finishHere(job, 'a');
    await at.outcome(job);
    await at.until(() => pc.runs.has(job));
    await at.node.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'dataset.updated', payload: { id: input, deleted: true } },
    ]);
    await at.until(() => at.recalled.includes(job) && !at.sponsor.mayRead('pc', blob), 1000);
  });

  it('says that it could not be checked if its tool varies', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    await at.playCheck(pc, ['1', '2'], ['3', '4']);
    const { job } = await at.assigned(pc);
    await at.finishThere(pc, job, '5');
    expect(describeVolunteerCheck((await at.outcome(job)).metrics)).toContain('could not be checked');
  });

  it('does not suspend its machine if an input was renamed before the check', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addVolunteer('pc');
    const { input } = await at.dataset('abc');
    const submission = {
      ...buildShellSubmission('name $in', { input }),
      state: { script: 'name $in', input: { src: 'hda', id: input } },
    };
    const [{ job = '' } = {}] = await at.node.jobs.submit(ANNA_ACCOUNT_ID, [submission]);
    await at.until(() => pc.runs.has(job));
    await at.node.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'dataset.updated', payload: { id: input, name: 'new' } }]);
    await at.finishThere(pc, job, 'in');
    await at.finishHere(job, 'new');
    expect((await at.outcome(job)).metrics?.volunteer_check).toBe('inconclusive');
    expect(at.sponsor.registry.get('pc')).toMatchObject({ standing: 'active', isCheckOwed: true });
  });

  it('does not suspend its machine if the tool varies', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addVolunteer('pc');
    const { job } = await at.assigned(pc);
    await at.finishThere(pc, job, 'random 1');
    await at.finishHere(job, 'random 2');
    await at.finishHere(job, 'random 3');
    expect((await at.outcome(job)).metrics?.volunteer_check).toBe('inconclusive');
    expect(at.sponsor.registry.get('pc')).toMatchObject({ standing: 'active', hasPassed: false });
  });

  it('is not used if its check is due and the account has moved', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addVolunteer('pc');
    const { job } = await at.assigned(pc);
    at.node.leases.set(ANNA_ACCOUNT_ID, undefined);
    await at.finishThere(pc, job, 'made');
    await at.until(() => at.givenUp.includes(job));
    expect(at.node.jobs.undelivered).toBe(0);
  });
});

describe('an invitation', () => {
  it('admits its number of machines until it expires or is withdrawn', async () => {
    const { sponsor, clock } = await SponsorFixture.create();
    const invite = () => sponsor.registry.invite({ machines: 2, expiresAt: clock.now() + 1000 });
    const [used, withdrawn, expired] = [await invite(), await invite(), await invite()];
    const names = await Promise.allSettled(
      ['a', 'a', 'b', 'c'].map((peer) => sponsor.enrol(peer, used.secret, 'pc', '1')),
    );
    expect(names.map((one) => (one.status === 'fulfilled' ? one.value : one.reason.code))).toEqual([
      'pc',
      'pc',
      'pc-2',
      'sponsor/bad-invitation',
    ]);
    await sponsor.registry.withdraw(withdrawn.id);
    await expect(sponsor.enrol('c', withdrawn.secret, 'pc', '1')).rejects.toThrow('withdrawn');
    clock.advance(1000);
    await expect(sponsor.enrol('c', expired.secret, 'pc', '1')).rejects.toThrow('expired');
    expect([sponsor.admits('a'), sponsor.admits('c')]).toEqual([true, false]);
  });

  it('is void after a restore, which also suspends the volunteers', async () => {
    const at = await SponsorFixture.create();
    const pc = await at.addProvenVolunteer('pc');
    const { secret } = await at.sponsor.registry.invite({ machines: 1, expiresAt: at.clock.now() + 60_000 });
    at.options.storeId = 'restored';
    await at.crashAndRestart();
    expect(at.report(pc)).toMatchObject({ standing: 'suspended', reason: expect.stringContaining('backup') });
    await expect(at.sponsor.enrol('other', secret, 'other', '1')).rejects.toThrow('backup');
  });
});
