/** The survey of idle members against a real lender, whose rejections it must understand. */
import { afterEach, expect, it } from 'vitest';
import { formatIdleMembers } from '../../../../../node/commands/idle-members-text.js';
import {
  IdleMemberSurvey,
  type IdleMemberSurveyDeps,
  type IdleMemberSurveyOptions,
} from '../../../../../node/jobs/lending/idle-members.js';
import { toolErrors } from '../../../../../node/toolbox/errors.js';
import type { JobSlotAvailabilityRequest } from '../../../../../protocol/calls/lending.js';
import { findStorageRuleViolation } from '../../../../../protocol/placement/decisions.js';
import { LendingNodePair } from './pair.js';

afterEach(() => LendingNodePair.removeAll());

const CONSTANT_QUERY = { tool: 'upload1', toolVersion: '', files: [] };

/** One job waits at the home. The pair's own offloader may send it nowhere. */
async function createScene(prepare: (pair: LendingNodePair) => void = () => {}) {
  const pair = await LendingNodePair.create((pair) => {
    pair.maySendTo = [];
    prepare(pair);
  });
  const { job } = await pair.waiting();
  await pair.until(() => pair.home.fake.runs.length === 1 && pair.home.jobs.jobSide.queue.has(job));
  const queries: JobSlotAvailabilityRequest[] = [];
  const survey = (options: Partial<IdleMemberSurveyOptions> = {}, deps: Partial<IdleMemberSurveyDeps> = {}) =>
    new IdleMemberSurvey(
      {
        side: pair.home.jobs.jobSide,
        line: {
          slot: async (_peer, query) => {
            queries.push(query);
            return pair.lender.slot(pair.home.node, query);
          },
        },
        peers: { list: () => [pair.status] },
        whyNotPlaced: () => undefined,
        listAdvertisers: async () => [pair.status.peerId],
        listFreeSlots: async () => [],
        volunteerRules: undefined,
        ...deps,
      },
      { isOffloading: true, maySendTo: null, institution: 'Uppsala', version: '0.6.0', ...options },
    ).ofWaitingJobs();
  const listObstacles = async (...given: Parameters<typeof survey>) => (await survey(...given)).members[0]?.obstacles;
  return { pair, queries, survey, listObstacles };
}

it('a lender that would take the job has no obstacle, and is offered nothing', async () => {
  const { pair, survey } = await createScene();
  expect(await survey()).toMatchObject({
    waitingJobs: 1,
    members: [{ name: 'Lyon', freeSlots: 2, obstacles: [], acceptableJobs: 1 }],
  });
  expect(pair.offers).toEqual([]);
});

it("the coordinator's count of free slots outranks the last broadcast", async () => {
  const { pair, survey } = await createScene();
  const withFree = (free: number) => survey({}, { listFreeSlots: async () => [{ node: pair.status.peerId, free }] });
  expect((await withFree(1)).members).toMatchObject([{ freeSlots: 1 }]);
  expect((await withFree(0)).members).toEqual([]);
  const unanswered = await survey({}, { listFreeSlots: () => Promise.reject(new Error('unreachable')) });
  expect(unanswered).toMatchObject({ members: [{ freeSlots: 2 }], gaps: [expect.stringContaining('may be outdated')] });
});

it('a member hears nothing of a job that may not be sent there', async () => {
  const { queries, listObstacles } = await createScene();
  const owner = { institution: 'Uppsala', maySendTo: null, isLocalOnly: true };
  const node = { institution: 'Lyon', hasRegistered: true, isOrigin: false, mayHoldFrom: null, hosts: null };
  const placedBy = (rules: object) => ({ whyNotPlaced: () => findStorageRuleViolation({ ...owner, ...rules }, node) });
  expect(await listObstacles({ isOffloading: false })).toMatchObject([{ cause: 'offload-off' }]);
  expect(await listObstacles({ maySendTo: ['Oslo'] })).toMatchObject([
    { remedies: [{ at: 'here', command: `galaxy-node config set replication.maySendTo '["Oslo","Lyon"]'` }] },
  ]);
  expect(await listObstacles({}, placedBy({}))).toMatchObject([{ cause: 'local-only', jobs: 1 }]);
  expect(await listObstacles({}, placedBy({ isLocalOnly: false, maySendTo: [] }))).toMatchObject([
    { cause: 'placement', remedies: [{ at: 'owner' }] },
  ]);
  expect(queries).toEqual(Array(4).fill(CONSTANT_QUERY));
});

it("the constant query reveals a lender's own choices", async () => {
  const { pair, listObstacles } = await createScene();
  pair.lenderOptions.mayHoldFrom = [];
  expect(await listObstacles()).toMatchObject([{ cause: 'placement', remedies: [{ at: 'member' }] }]);
  pair.lenderOptions.slots = 0;
  expect(await listObstacles()).toMatchObject([{ cause: 'lend-off' }]);
});

it('the node with the older release is told to upgrade', async () => {
  const { pair, listObstacles } = await createScene();
  const running = (version: string) => ({ peers: { list: () => [{ ...pair.status, version }] } });
  expect(await listObstacles({}, running('0.5.0'))).toMatchObject([{ cause: 'release', remedies: [{ at: 'member' }] }]);
  expect(await listObstacles({}, running('0.10.0'))).toMatchObject([{ cause: 'release', remedies: [{ at: 'here' }] }]);
});

it("a lender's missing programs, other copy and missing tool each get their remedy", async () => {
  const { pair, listObstacles } = await createScene();
  const { peer } = pair;
  const refuse = ({ id }: { id: string }) => {
    throw toolErrors('programs', { tool: id, missing: 'samtools 1.20' });
  };
  Object.assign(peer.jobs.jobSide, { programs: { refuse } });
  expect(await listObstacles()).toMatchObject([
    {
      cause: 'programs',
      reason: expect.stringMatching(/: samtools 1\.20 is not installed$/),
      remedies: [{ at: 'member', command: expect.stringContaining('galaxy-node tool programs ') }],
    },
  ]);
  const findTool = peer.toolbox.tool.bind(peer.toolbox);
  const edit = (...named: Parameters<typeof findTool>) => ({
    ...findTool(...named),
    file: 'sh.xml',
    source: '<tool/>',
  });
  Object.assign(peer.toolbox, { tool: edit });
  expect(await listObstacles()).toMatchObject([{ cause: 'tool', reason: expect.stringContaining('differ') }]);
  Object.assign(peer.toolbox, { tool: () => undefined });
  expect(await listObstacles()).toMatchObject([{ cause: 'tool', remedies: [{ at: 'here' }, { at: 'member' }] }]);
});

it('a member with too few cores is named, with and without offloading', async () => {
  const { listObstacles } = await createScene((pair) => {
    pair.home.options = { coresPerJob: 4 };
  });
  const shortfall = { cause: 'resources', reason: 'it would get 2 cores instead of 4' };
  expect(await listObstacles()).toMatchObject([shortfall]);
  expect(await listObstacles({ isOffloading: false })).toMatchObject([{ cause: 'offload-off' }, shortfall]);
});

it('a silent member and a silent coordinator delay the report only until its deadlines', async () => {
  const { pair, survey } = await createScene();
  const hang = (signal: AbortSignal) =>
    new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  let isDone = false;
  const report = survey(
    {},
    { line: { slot: (_peer, _query, signal) => hang(signal) }, listAdvertisers: (_need, signal) => hang(signal) },
  ).finally(() => {
    isDone = true;
  });
  await pair.until(() => isDone);
  expect(await report).toMatchObject({
    members: [{ obstacles: [{ cause: 'unreachable' }] }],
    gaps: [expect.stringContaining('coordinator')],
  });
});

it('fifty idle members and forty equal jobs cost two queries a member, and fit on a screen', async () => {
  const { pair, queries, survey } = await createScene();
  const input = await pair.dataset('abc');
  for (let count = 1; count < 40; count++) await pair.home.submit('cat $in', { input });
  await pair.until(() => pair.home.jobs.jobSide.queue.size === 40);
  const idle = Array.from({ length: 50 }, (_, n) => ({ ...pair.status, peerId: `node-${n}`, name: `Member ${n}` }));
  const peers = { list: () => [...idle, { ...pair.status, name: 'Busy', running: 2 }] };
  expect(await survey({}, { peers })).toMatchObject({ examinedJobs: 40, members: idle.map(() => ({})) });
  expect(queries).toHaveLength(100);

  const lines = formatIdleMembers(await survey({ isOffloading: false }, { peers }));
  expect(lines.length).toBeLessThan(24);
  for (const { name } of idle) expect(lines.join('\n')).toContain(`${name} (2)`);
  expect(lines).toContain('    It lacks sh 1 or its programs (40 jobs).');
});
