/**
 * Runs one scenario twice, changing only what its owner keeps private. Whatever another user or a visitor gets must be
 * the same in both runs. A new route, derivation or collection operation fails a test here until the scenario covers it.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DATASET_DERIVATIONS, type DatasetDerivationKind } from '../../node/data/sharing/derivation.js';
import { COLLECTION_OPERATION_IDS } from '../../node/toolbox/operation-ids.js';
import { findDifferences } from '../support/privacy/differences.js';
import { readScenarioSteps, TwinRuns } from '../support/privacy/twin-runs.js';
import { parseReplayStep } from '../support/replay/steps.js';

/** Derivations that the scenario cannot contain, with the reason. */
const ABSENT_DERIVATIONS: Partial<Record<DatasetDerivationKind, string>> = {
  'second-run': 'needs a failover',
  'library-transfer': 'needs a network',
  'anonymous-takeover': 'starts from an account that can neither share nor restrict a dataset',
};

const steps = readScenarioSteps('owner');
const runs = new TwinRuns(getLoopbackAddress(4, 31));

beforeAll(async () => {
  await runs.start();
  await runs.prepare(steps);
  await runs.explore();
});

afterAll(() => runs.close());

it('other users and visitors get the same responses in both runs', () => {
  expect(runs.listLeaks()).toEqual([]);
});

it('every route is covered, by the walk or by a request in test/data/privacy', () => {
  expect(runs.listUncoveredRoutes()).toEqual([]);
});

it('every kind of derivation makes a dataset that differs for its owner', async () => {
  for (const kind of Object.keys(DATASET_DERIVATIONS).filter((one) => !(one in ABSENT_DERIVATIONS))) {
    const step = parseReplayStep(`owner GET /api/datasets/$hdaBy_${kind.replaceAll('-', '_')}`);
    expect(await findDifferences(await runs.play('owner', step)), kind).not.toEqual([]);
  }
});

it('the other user does reuse a result whose inputs are all published', async () => {
  for (const response of await runs.play('other', parseReplayStep('other GET /api/jobs/$jobReused')))
    expect(response.json()).toMatchObject({ state: 'ok', reused_from: { history_name: 'lesson' } });
});

it('every collection operation is run', () => {
  expect(COLLECTION_OPERATION_IDS.filter((id) => !steps.some(({ body }) => body?.includes(id)))).toEqual([]);
});

it('the other user does get the shared items, and the comparison sees into archives', async () => {
  const shared = ['datasets/$datasetQuoting', 'folders/$folderOpen/contents', 'short_term_storage/$downloadWhole'];
  shared.push('invocations/$invocationInner', 'invocations/steps/$stepBoth', 'short_term_storage/$downloadRunCrate');
  for (const path of [...shared, 'histories/$historyShared', 'pages/$pageOpen', 'workflows/$workflowOpen']) {
    expect(await runs.play('other', parseReplayStep(`other GET /api/${path}`)), path).toMatchObject([
      { status: 200 },
      { status: 200 },
    ]);
  }
  for (const path of ['short_term_storage/$downloadPrivate', 'dataset_collections/$collectionList/download']) {
    const differences = await findDifferences(await runs.play('owner', parseReplayStep(`owner GET /api/${path}`)));
    expect(differences.map(({ field }) => field)).toContainEqual(expect.stringMatching(/^body\..*\//));
  }
});
