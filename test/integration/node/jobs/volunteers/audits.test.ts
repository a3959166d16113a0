/** What happens to a machine's accepted results once one of its results has differed repeatedly. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { getDeclaredRunOutputs } from '../../../../../node/jobs/dispatch/prepared-run.js';
import { ANNA_ACCOUNT_ID } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { OUTPUT_DETAILS, SponsorFixture } from './sponsor-fixture.js';

afterEach(() => SponsorFixture.removeAll());

/** A machine delivers these results unchecked, and then differs twice from two runs at the node. */
async function strikeAfter(...texts: string[]) {
  const at = await SponsorFixture.create();
  const pc = await at.addProvenVolunteer('pc');
  const accepted: { job: string; input: string }[] = [];
  for (const text of texts) {
    const { input } = await at.dataset('abc');
    const { job } = await at.assigned(pc, input);
    await at.finishThere(pc, job, text);
    await at.outcome(job);
    accepted.push({ job, input });
  }
  await at.playCheck(pc, ['wrong', 'wrong'], ['right', 'right']);
  await at.until(() => at.sponsor.list()[0]?.isAudited);
  return { at, accepted };
}

/** Frees a slot, ends each run in it with the next text, and returns the jobs whose owner was warned. */
async function finishAudit(at: SponsorFixture, write: () => string): Promise<string[]> {
  const { fake } = at.node;
  fake.grow(2);
  await at.until(() => {
    for (const { spec } of fake.runs.filter((run) => run.spec.attempt >= 1000)) {
      const [{ name = '', file = '' } = {}] = getDeclaredRunOutputs(spec);
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, write());
      fake.finish(spec.job, { outputs: [{ name, file, state: 'ok', ...OUTPUT_DETAILS }] });
    }
    const { audits, hasSuspectResults } = at.sponsor.registry.get('pc') ?? {};
    return audits?.length === 0 && !hasSuspectResults;
  }, 5000);
  return at.warnings.flatMap(({ jobs }) => jobs).sort();
}

it('warns of the results that differ or cannot be checked, and of no other, also after a crash', async () => {
  const { at, accepted } = await strikeAfter('wrong', 'right', 'right');
  const [wrong, , purged] = accepted;
  await at.node.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'dataset.purged', payload: { id: purged?.input ?? '' } }]);
  await at.crashAndRestart();
  expect(await finishAudit(at, () => 'right')).toEqual([wrong?.job, purged?.job].sort());
  expect(at.sponsor.list()).toMatchObject([{ standing: 'active', doubtedTools: ['sh'], isAudited: false }]);
});

it('warns nobody if further runs at the node show that the tool varies', async () => {
  const { at } = await strikeAfter('wrong');
  const texts = ['right', 'right', 'wrong'];
  expect(await finishAudit(at, () => texts.shift() ?? 'right')).toEqual([]);
  expect(at.sponsor.list()).toMatchObject([{ standing: 'active', doubtedTools: [] }]);
});

it('waits for a busy node, and warns nobody of a result that it then confirms', async () => {
  const { at } = await strikeAfter('right');
  const later = at.clock.monotonic() + 3 * 3_600_000;
  await at.until(() => at.clock.monotonic() > later, 600_000);
  expect(await finishAudit(at, () => 'right')).toEqual([]);
});

it('warns of a result for which no slot becomes free in a day', async () => {
  const { at, accepted } = await strikeAfter('right');
  await at.until(() => at.warnings.length > 0, 600_000);
  expect(at.warnings).toMatchObject([{ jobs: [accepted[0]?.job] }]);
});
