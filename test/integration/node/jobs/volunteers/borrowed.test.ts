import { afterEach, describe, expect, it } from 'vitest';
import { UNKNOWN_OWNER_REASON } from '../../../../../node/jobs/rules/volunteer-consent.js';
import { getCheckedToolKey } from '../../../../../node/jobs/volunteers/registry.js';
import { BERT_ACCOUNT_ID } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { LendingNodePair } from '../lending/pair.js';
import { SponsorFixture } from './sponsor-fixture.js';

afterEach(() => SponsorFixture.removeAll());

/** Starts a lender whose own slots are taken, and which sponsors volunteers. */
async function startBusyLender() {
  const pair = await LendingNodePair.create();
  const at = await SponsorFixture.attach(pair.peer, pair.clock);
  at.sponsor.lender = pair.lender;
  pair.peer.fake.slotCount = 1;
  await pair.peer.submit('long', { account: BERT_ACCOUNT_ID });
  await pair.peer.fake.until(1);
  pair.volunteerCores = (kind) => at.sponsor.assigner.countLendableCores(kind);
  pair.setLenderStatus({ slots: 1, running: 1, spareCores: 1 });
  return { pair, at };
}

describe("another institution's job", () => {
  it("runs on the lender's volunteer, is checked there, and returns as the lender's outcome", async () => {
    const { pair, at } = await startBusyLender();
    const pc = await at.addVolunteer('pc');
    // One more difference is needed to prove the machine faulty.
    const machines = {
      other: { agreements: 2 },
      pc: { agreements: 0, doubt: { part: 'content', differences: 2, strikes: 2, agreementsOwed: 10 } },
    };
    await at.sponsor.registry.updateTool(getCheckedToolKey({ tool: 'sh', toolVersion: '1' }), async () => ({
      machines,
    }));
    const { job, output } = await pair.waiting();
    await at.until(() => pc.runs.has(job));
    await at.finishThere(pc, job, 'wrong');
    await at.finishHere(job, 'right');
    await at.until(() => pc.runs.has(job));
    await at.finishThere(pc, job, 'wrong');
    await at.finishHere(job, 'right');
    const metrics = { node: 'Lyon', volunteer: 'pc', volunteer_check: 'failed' };
    expect(await pair.outcome(job)).toMatchObject({ state: 'ok', executor: 'node-b', attempt: 1, metrics });
    expect([String(await pair.home.bytes(output)), at.report(pc).standing]).toEqual(['right', 'suspended']);
  });

  it('returns to its home if the volunteer vanishes', async () => {
    const { pair, at } = await startBusyLender();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await pair.waiting();
    await at.until(() => pc.runs.has(job));
    pc.isSilent = true;
    await at.until(() => pair.home.jobs.local(job)?.state === 'queued', 1000);
    expect(pair.givenBack).toEqual(['the volunteer pc has stopped responding']);
  });

  it('is not accepted for volunteers if the lender keeps its tool at nodes', async () => {
    const { pair, at } = await startBusyLender();
    pair.whyKept = 'the tool is kept';
    await at.addProvenVolunteer('pc');
    const { job } = await pair.waiting();
    await at.until(() => pair.home.jobs.lendingOf(job).join(' ').includes('Cannot use Lyon: it has no free slot'));
    expect(pair.offers).toEqual([]);
  });

  it('is not accepted for a volunteer that has rejected its tool', async () => {
    const { pair, at } = await startBusyLender();
    await at.addVolunteer('pc');
    at.probeRefusal = { of: 'tool', reason: 'it is installing the tool' };
    await pair.waiting();
    await at.until(() => pair.givenBack.length > 0);
    const { job } = await pair.waiting();
    await at.until(() => pair.offers.length > 1 || pair.home.jobs.lendingOf(job).join(' ').includes('no free slot'));
    expect(pair.offers).toHaveLength(1);
  });

  it('returns to its home if the lender has begun to keep its tool at nodes since accepting it', async () => {
    const { pair, at } = await startBusyLender();
    at.whyKept = 'the tool is kept';
    const pc = await at.addProvenVolunteer('pc');
    await pair.waiting();
    await at.until(() => pair.givenBack.length + pc.runs.size > 0);
    expect([pc.runs.size, at.recalled]).toEqual([0, []]);
  });

  it.each(['its owner has opted out', UNKNOWN_OWNER_REASON])(
    'does not reach a volunteer if, once its inputs have arrived, %s',
    async (reason) => {
      const { pair, at } = await startBusyLender();
      const pc = await at.addProvenVolunteer('pc');
      pair.beforeBlob = async () => {
        pair.whyNoVolunteers = reason;
      };
      await pair.waiting();
      await at.until(() => pair.givenBack.length + pc.runs.size > 0);
      expect([pc.runs.size, at.recalled]).toEqual([0, []]);
    },
  );

  it('is taken from the volunteer when consent is withdrawn, but not while it is only unknown', async () => {
    const { pair, at } = await startBusyLender();
    const pc = await at.addProvenVolunteer('pc');
    const { job } = await pair.waiting();
    await at.until(() => pc.runs.has(job));
    pair.whyNoVolunteers = UNKNOWN_OWNER_REASON;
    const later = pair.clock.now() + 90_000;
    await at.until(() => pair.clock.now() > later, 1000);
    expect(at.recalled).toEqual([]);
    pair.whyNoVolunteers = 'its owner has opted out';
    await at.until(() => pair.givenBack.length > 0, 1000);
    expect([pair.givenBack, at.recalled]).toEqual([['its home node does not allow volunteers to run it'], [job]]);
  });

  it("is not offered without its institution's consent", async () => {
    const { pair, at } = await startBusyLender();
    pair.whyNoVolunteers = 'its institution has not opted in';
    await at.addProvenVolunteer('pc');
    const { job } = await pair.waiting();
    await at.until(() => pair.home.jobs.lendingOf(job).join(' ').includes('Cannot use Lyon: it has no free slot'));
    expect(pair.offers).toEqual([]);
  });
});
