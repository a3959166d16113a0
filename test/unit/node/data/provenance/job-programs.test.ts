import { expect, it } from 'vitest';
import {
  describeRanSoftware,
  getRanSoftware,
  toOutcomeSoftware,
} from '../../../../../node/data/provenance/job-programs.js';
import type { JobOutcome } from '../../../../../protocol/account/entries.js';

const read = (outcome: Partial<JobOutcome>) => getRanSoftware({ outcome: outcome as JobOutcome });
const bwa = (more: object) => ({ programs: [{ name: 'bwa', version: '0.7', by: 'path', exact: false, ...more }] });

it.each([
  [{}, 'programs of unknown version'],
  [bwa({}), 'bwa of unknown version (installed on the machine)'],
  [bwa({ found: '0.8.1' }), 'bwa 0.8.1 (installed on the machine)'],
  [bwa({ by: 'conda', exact: true }), 'bwa 0.7 (from conda)'],
  [bwa({ by: 'conda', exact: true, found: '0.7.19' }), 'bwa 0.7.19 (from conda)'],
  [bwa({ by: 'environment' }), "bwa of unknown version (from the site's set-up)"],
  [
    bwa({ by: 'container', source: 'images.example/bwa:0.7.17--h5_1' }),
    'bwa 0.7.17 in the image images.example/bwa:0.7.17--h5_1',
  ],
  [bwa({ by: 'container', source: 'lab/all:2--x' }), 'bwa of unknown version in the image lab/all:2--x'],
  [
    { programs: [{ name: 'Map', by: 'container', source: 'lab/all:2', exact: true }] },
    'the programs in the image lab/all:2',
  ],
  [{ toolVersion: 'bwa 1\n\u001b built' }, 'programs whose version command printed "bwa 1 built"'],
])('describes %j as %s, also after an export and import', (outcome, text) => {
  const software = read(outcome);
  expect(describeRanSoftware(software)).toBe(text);
  expect(software && read(toOutcomeSoftware(software))).toEqual(software);
});
