import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import type { NewNotification } from '../../../../../node/accounts/notifications/notifications.js';
import { buildWorkNotice } from '../../../../../node/data/notice.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { BlockageNotifier } from '../../../../../node/workflows/samples/blockage-notifier.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import { removeJobFixtures } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { TestStudy } from '../../../../fixtures/node/workflows/invocations/study.js';
import {
  buildStepConnections,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { eventually } from '../../../../support/stand-alone.js';

let toolbox: Toolbox;
let study: TestStudy;
let notifier: BlockageNotifier;
let sent: NewNotification[];
const clock = new ManualClock();

async function startNotifier(): Promise<void> {
  const { log, leases, jobs } = study.fixture;
  const send = async (account: string, notice: NewNotification) => {
    const { id = '', source } = notice;
    const draft = buildWorkNotice({ id, source, variant: 'info', publishedAt: 1, subject: '', text: '' });
    await log.append(account, () => [draft]);
    return sent.push(notice) > 0;
  };
  const { scheduler } = study.engine;
  const deps = { log, leases, jobs, scheduler, clock, logger: silentLogger };
  notifier = new BlockageNotifier({ ...deps, notifications: { send }, siteUrl: () => 'https://galaxy.example' });
  await notifier.start();
}

/** Lets time pass until the notifier has nothing left to check. */
async function settle(): Promise<void> {
  const isIdle = () => {
    clock.advance(60_000);
    return notifier.isIdle;
  };
  await eventually('the notifier is idle', isIdle);
}

async function restart(): Promise<void> {
  await notifier.stop();
  await study.engine.scheduler.stop();
  await study.fixture.close();
  await study.open();
  await startNotifier();
}

beforeAll(async () => {
  toolbox = await createCollectionToolbox();
});
beforeEach(async () => {
  sent = [];
  study = await TestStudy.create(toolbox);
  await startNotifier();
});
afterEach(async () => {
  await notifier.stop();
  await study.engine.scheduler.stop();
  await removeJobFixtures();
});
afterAll(removeCollectionTools);

const list = buildWorkflowStep('data_collection_input');
const combining = buildTestWorkflow(
  list,
  buildToolStep('double', { one: [0, 'output'] }),
  buildToolStep('all_of', { many: [1, 'out'] }),
);

it('notifies once nothing else runs, names the failed samples as text, and does not repeat that', async () => {
  const id = await study.start(combining, await study.add({ '[a](x)': 'bad', b: 'B', c: 'bad' }));
  await study.finish(2);
  await settle();
  expect(sent).toEqual([]);
  await study.finish(1);
  await study.untilState(id, 'blocked');
  await settle();
  const path = `/workflows/invocations/${id}/samples`;
  const advice = "You can replace a sample's files, run its job again, or continue without it.";
  expect(sent).toMatchObject([
    {
      content: {
        subject: 'The workflow "test" is blocked',
        message: `2 samples failed: \\[a\\](x), c. ${advice}\n\n[Open the samples](${path})`,
      },
      letter: {
        message: expect.stringContaining(`[a](x), c. ${advice}\n\nOpen the samples: https://galaxy.example${path}`),
      },
    },
  ]);
  await restart();
  await study.untilState(id, 'blocked');
  await settle();
  expect(sent).toHaveLength(1);
});

it('notifies after a restart that came first', async () => {
  const id = await study.start(combining, await study.add({ a: 'bad' }));
  await study.finish(1);
  await restart();
  await study.untilState(id, 'blocked');
  await settle();
  expect(sent).toMatchObject([{ content: { message: expect.stringContaining('1 sample failed: a.') } }]);
});

it('notifies of a review, and not of a success', async () => {
  const pause = buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'out'] }) });
  const samples = await study.add({ a: 'A' });
  const successful = await study.start(combining, samples);
  await study.finish(2);
  await study.untilState(successful, 'ok');
  const id = await study.start(buildTestWorkflow(...combining.steps.slice(0, 2), pause), samples);
  await study.finish(1);
  await study.untilState(id, 'blocked');
  await settle();
  expect(sent).toMatchObject([{ content: { message: expect.stringContaining('Your review is needed at step 3') } }]);
});
