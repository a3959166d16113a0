/** Uses the folder's released exports with only the arguments of earlier releases. Never add an argument here. */

import { expect, it, onTestFinished } from 'vitest';
import { AccountsDrainStep } from '../../../../../node/network/drain/accounts.js';
import { createDrainCommandHandler } from '../../../../../node/network/drain/command.js';
import { ReplicateAllDataDrainStep } from '../../../../../node/network/drain/data.js';
import { NodeDrainService } from '../../../../../node/network/drain/drain.js';
import { listDrainInventory, SendInventoryDrainStep } from '../../../../../node/network/drain/inventory.js';
import { JobsDrainStep } from '../../../../../node/network/drain/jobs.js';
import { buildDrainDryRunReport } from '../../../../../node/network/drain/plan.js';
import { createDrainProcedure } from '../../../../../node/network/drain/procedure.js';
import { ObtainReceiptDrainStep } from '../../../../../node/network/drain/receipt.js';
import { AwaitUserUploadsDrainStep } from '../../../../../node/network/drain/uploads.js';
import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../../../../protocol/calls/handover.js';
import {
  advanceUntilSettled,
  collectAsyncItems,
  constantRandom,
  createSmallDrainFixture,
  DRAINING_NODE_ID,
  HOUR_MS,
} from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { omitGuards, pickReleased } from '../../../../support/omitted-guards.js';

const { signal } = new AbortController();

async function createFixture() {
  const fixture = await createSmallDrainFixture();
  fixture.accounts.set('00000000000000a1', { '00000000000000a1/1/aa': LONG_ACCOUNT_LOG_ENTRIES_MIN });
  const node = await fixture.start();
  onTestFinished(() => node.stop());
  Object.assign(fixture.coordinator, { prepare: undefined });
  Object.assign(fixture.jobs, { accountsWithQueuedJobs: undefined });
  const deps = pickReleased(node.procedureDeps, [
    'handover',
    'gate',
    'uploads',
    'jobs',
    'homes',
    'log',
    'leases',
    'assigned',
    'blobs',
    'ledger',
    'lane',
    'offerAccount',
    'holders',
    'copies',
    'clock',
    'logger',
  ]);
  deps.blobs = pickReleased(deps.blobs, ['list', 'has', 'damaged']);
  const options = {
    ...omitGuards('limits'),
    node: DRAINING_NODE_ID,
    coordinator: fixture.coordinator.key.peerId,
    boot: 1,
    copies: 2,
    deadlineMs: HOUR_MS / 6,
  };
  return { fixture, deps, options };
}

it('plans a drain, gives up a job at its deadline, obtains a receipt and serves again', async () => {
  const { fixture, deps, options } = await createFixture();
  const { clock, logger } = deps;
  fixture.jobs.list = [{ job: 'endless', isUpload: false }];
  const procedure = pickReleased(createDrainProcedure(deps, options), ['steps', 'cancel', 'plan', 'explain']);
  expect(procedure.steps.map(({ name }) => name).join(' ')).toBe(
    'announce uploads accounts jobs freeze data inventory receipt',
  );
  const leaving = () => procedure;
  const receipts = { path: 'receipt.txt', save: () => {}, retire: () => {} };
  const start = async () => {
    const drain = await NodeDrainService.open(
      {
        ...omitGuards('onReturn'),
        store: fixture.disk,
        leaving,
        receipts,
        quiet: async () => {},
        clock,
        random: constantRandom,
        logger,
      },
      { deadlineMs: options.deadlineMs },
    );
    onTestFinished(() => drain.stop());
    await drain.start();
    return drain;
  };
  const drain = await start();
  const command = createDrainCommandHandler({ drain, leaving, receiptPath: receipts.path });
  expect(await command({ dryRun: true }, () => {}, signal)).toMatchObject({ safe: true, plan: { bundles: [] } });
  expect(
    await advanceUntilSettled(
      fixture.clock,
      command({}, () => {}, signal),
    ),
  ).toMatchObject({
    safe: true,
    text: expect.arrayContaining([expect.stringContaining('12 objects')]),
  });
  expect(fixture.jobs.abandoned).toEqual(['endless']);
  await drain.stop();
  expect((await start()).state).toBe('serving');
});

it('obtains a receipt with steps that the program has constructed', async () => {
  const { fixture, deps, options } = await createFixture();
  const { handover, clock } = deps;
  const data = new ReplicateAllDataDrainStep(deps, options);
  const inventory = new SendInventoryDrainStep(deps);
  const jobs = new JobsDrainStep(pickReleased(deps, ['jobs', 'clock']), { jobsMs: 1000 });
  const steps = [
    new AwaitUserUploadsDrainStep(deps, { uploadsMs: 1000 }),
    new AccountsDrainStep(pickReleased(deps, ['log', 'leases', 'homes', 'handover', 'assigned', 'logger'])),
    jobs,
    data,
    inventory,
    new ObtainReceiptDrainStep({
      handover,
      inventory,
      data: { ...omitGuards('explain'), distrust: () => {} },
      check: () => {},
      clock,
    }),
  ];
  const context = { since: clock.now(), acceptCopies: undefined, signal, report: () => {}, unsafe: () => {} };
  await handover.announce(undefined, signal);
  await jobs.begin();
  for (const step of steps) await advanceUntilSettled(fixture.clock, step.run(context));
  expect(fixture.coordinator.receipts).toHaveLength(1);
});

it('plans with a ledger that looks up one blob at a time', async () => {
  const { fixture, deps } = await createFixture();
  await deps.ledger.track([{ blob: 'blob-00', size: 1000 }]);
  const ledger = { ...omitGuards('find'), blob: (blob: string) => deps.ledger.blob(blob) };
  const plan = await buildDrainDryRunReport(
    { ...deps, ledger, terms: () => fixture.coordinator.terms(), bytesPerSecond: () => undefined },
    { acceptCopies: undefined, copies: 2 },
  );
  expect(plan).toMatchObject({ possible: true, total: { blobs: 12 }, unknown: { blobs: 11 } });
});

it('lists each damaged blob once and in order, from a store that lists them apart', async () => {
  const { fixture, deps } = await createFixture();
  fixture.accounts.clear();
  fixture.blobs.clear();
  for (const blob of ['b', 'd']) fixture.blobs.set(blob, 1);
  for (const blob of ['e', 'c', 'b', 'a']) fixture.damaged.set(blob, 1);
  const items = await collectAsyncItems(listDrainInventory(deps));
  expect(items.map(({ id }) => id)).toEqual(['a', 'b', 'c', 'd', 'e']);
});

it('waits for the uploads that a program written against 0.1.0 counts in `inProgress`', async () => {
  const clock = new ManualClock();
  const uploads = { inProgress: 1 };
  const step = new AwaitUserUploadsDrainStep({ uploads, jobs: { uploadsLeft: 0 }, clock } as never, {
    uploadsMs: HOUR_MS,
  });
  clock.after(1000, () => Object.assign(uploads, { inProgress: 0 }));
  const counts = new Set<number | undefined>();
  const report = ({ objects }: { objects?: number }) => counts.add(objects);
  await advanceUntilSettled(clock, step.run({ since: clock.now(), signal, report } as never));
  expect([...counts]).toEqual([1, 0]);
});
