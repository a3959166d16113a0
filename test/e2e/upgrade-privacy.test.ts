/** Runs the owner's part of the privacy scenario (privacy-twins.test.ts) on 0.3.0, and the readers' after an upgrade. */
import { afterAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { findDifferences } from '../support/privacy/differences.js';
import { readScenarioSteps, TwinRuns } from '../support/privacy/twin-runs.js';
import { parseReplayStep } from '../support/replay/steps.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';

/** A request for each kind of leak that 0.3.0 has. */
const LEAKING_PATHS = [
  'datasets/$hdaBy_deferred_download/display',
  'datasets/$datasetSigned',
  'libraries/datasets/$shelvedQuoting',
  'dataset_collections/$collectionList',
  'pages/$pageOpen/revisions/$revisionDraft',
  'folders/$folderDeleted',
];

const runs = new TwinRuns(getLoopbackAddress(4, 32));

afterAll(() => runs.close());

it.skipIf(!hasRelease('0.3.0') && process.env.CI !== 'true')(
  'data folders of 0.3.0 no longer show what that release revealed (needs its commit in the clone)',
  async () => {
    const steps = readScenarioSteps('owner');
    await runs.start(ensureReleaseBuilt('0.3.0'));
    await runs.prepare(steps.filter(({ since }) => since === undefined));
    for (const path of LEAKING_PATHS) {
      const responses = await runs.play('anonymous', parseReplayStep(`anonymous GET /api/${path}`));
      expect.soft(await findDifferences(responses), path).not.toEqual([]);
    }
    await runs.start();
    await runs.prepare(steps.filter(({ since }) => since !== undefined));
    await runs.explore();
    expect(runs.listLeaks()).toEqual([]);
  },
);
