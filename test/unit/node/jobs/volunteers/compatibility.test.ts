import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import {
  checkSponsorRelease,
  checkVolunteerRelease,
  VOLUNTEER_FEATURES,
} from '../../../../../node/jobs/volunteers/compatibility.js';
import { checkWorkDigest, matchVolunteerProgram } from '../../../../../node/jobs/volunteers/work-digest.js';
import { computeVolunteerToolDigest } from '../../../../../node/toolbox/tool-digest.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import type { LentJobAccountData } from '../../../../../protocol/calls/lending.js';
import { silentLogger as log } from '../../../../../protocol/runtime/logging/logger.js';
import { scratchFolder } from '../../../../support/processes.js';

const OTHER = { release: '99.0.0', features: VOLUNTEER_FEATURES };
const scratch = scratchFolder();
afterAll(() => scratch.remove());

function withRevised(name: string) {
  return { ...OTHER, features: [...VOLUNTEER_FEATURES.filter((one) => !one.startsWith(`${name}/`)), `${name}/999`] };
}

async function createMachine(name: string, ending = '') {
  const folder = join(scratch.path, name);
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    join(folder, 'map.xml'),
    `<tool id="map" name="map" version="1" profile="22.05">
      <command>'$__tool_directory__/run' '$input' '$genome.fields.path' > '$out' ${ending}</command>
      <inputs>
        <param name="input" type="data" format="txt"/>
        <param name="genome" type="select"><options from_data_table="genomes"/></param>
      </inputs>
      <outputs><data name="out" format="txt"/></outputs>
    </tool>`,
  );
  const columns = new Map(Object.entries({ value: 0, name: 0, path: 1 }));
  const genomes = { name: 'genomes', columns, rows: [['phix', `/${name}/phix.fa`]] };
  return {
    toolbox: await createToolbox({ datatypes: createDatatypes(), log }, { folders: [folder], bundled: false }),
    tables: { table: (table: string) => (table === 'genomes' ? genomes : undefined) },
    blobs: { has: () => true, path: (blob: string) => join(folder, 'blobs', blob) },
  };
}

function createJob(extension = 'bed', more: Partial<LentJobAccountData['job']> = {}) {
  const [input, out, id, history] = ['1'.repeat(16), '2'.repeat(16), '3'.repeat(16), '4'.repeat(16)];
  const dataset = { history, hid: 1, uuid: '', createdAt: 0, name: 'data', genomeBuild: '?', tags: [], metadata: {} };
  const details = { extension: 'txt', size: 1, peek: '', blurb: '', info: '', metadata: {} };
  const records: LentJobAccountData = {
    job: {
      ...{ id, history, tool: 'map', toolVersion: '1', createdAt: 0, outputs: { out } },
      params: { input: { values: [{ src: 'hda', id: input }] }, genome: 'phix' },
      inputs: { input: [{ kind: 'dataset', id: input }] },
      references: [{ table: 'genomes', key: 'phix' }],
      ...more,
    },
    datasets: [
      {
        ...{ ...dataset, id: input, extension: 'txt' },
        content: { ...details, state: 'ok', files: [{ role: 'primary', path: '', blob: 'reads', size: 1 }] },
      },
      { ...dataset, id: out, extension },
    ],
    collections: [],
  };
  return { account: '5'.repeat(16), records };
}

it('admits another release unless it differs in what every job needs', () => {
  expect(checkVolunteerRelease(withRevised('sniffing'), '0.7.0')).toBeUndefined();
  expect(checkVolunteerRelease(withRevised('unheard-of'), '0.7.0')).toBeUndefined();
  expect(checkVolunteerRelease(withRevised('run'), '0.7.0')).toContain('its owner must install');
  expect(checkVolunteerRelease({ release: '0.7.0' }, '0.7.0')).toBeDefined();
});

it('neither side works with a release before the oldest supported one, whatever its features', () => {
  const check = (release: string) => checkVolunteerRelease({ release, features: VOLUNTEER_FEATURES }, '0.7.0');
  expect(check('0.5.0')).toContain('upgrade it to 0.6.0, or directly to 0.7.0');
  expect(check('0.6.0')).toBeUndefined();
  expect(checkSponsorRelease('0.5.0')).toContain('must upgrade that node');
  expect(checkSponsorRelease(undefined)).toContain('an unknown release');
  expect(checkSponsorRelease('0.6.0')).toBeUndefined();
});

it.each([
  ['sniffing', 'bed', '', true],
  ['sniffing', 'auto', '', false],
  ['datatype-table', 'auto', '', false],
  ['metadata:bam', 'bed', '', true],
  ['metadata:tabular', 'bed', '', false],
  ['metadata:fasta', 'fasta.gz', '', false],
  ['metadata:bam', 'bed', '2> galaxy.json', false],
  ['compressed', 'fasta', '', true],
  ['compressed', 'fasta.gz', '', false],
  ['discovery', 'bed', '', true],
  ['discovery', 'bed', '2> galaxy.json', false],
  ['wrappers', 'bed', '', false],
  ['program-checks', 'bed', '&amp;&amp; sync', true],
  ['program-checks', 'bed', '| cat', false],
  ['program-checks', 'bed', '&amp;&amp; sync; sync', false],
])('with another revision of %s, a job that writes %s %s is sent: %s', async (feature, extension, ending, isSent) => {
  const sponsor = await createMachine('features', ending);
  const { refusal } = await matchVolunteerProgram(sponsor, withRevised(feature), createJob(extension));
  expect(refusal?.reason).toEqual(isSent ? undefined : expect.stringContaining(`"${feature}"`));
});

it("sends a job with a site's datatype only to a release that reads it", async () => {
  const [sponsor, job] = [await createMachine('site'), createJob('plate')];
  const older = { ...OTHER, features: VOLUNTEER_FEATURES.filter((one) => !one.startsWith('site-datatypes/')) };
  expect((await matchVolunteerProgram(sponsor, older, job)).refusal).toBeUndefined();
  job.records.datatypes = [{ extension: 'plate', parent: 'tabular' }];
  expect((await matchVolunteerProgram(sponsor, older, job)).refusal?.reason).toContain('site-datatypes');
});

it('accepts the same work in other folders, but not another command or a dropped field', async () => {
  const [sponsor, volunteer] = [await createMachine('sponsor'), await createMachine('volunteer (1)')];
  const job = createJob('bed', { validates: true });
  const { workDigest } = await matchVolunteerProgram(sponsor, OTHER, job);
  expect(await checkWorkDigest(volunteer, { ...job, workDigest })).toBeUndefined();
  expect(await checkWorkDigest(volunteer, { ...createJob(), workDigest })).toMatchObject({ of: 'tool' });
  expect(await checkWorkDigest(await createMachine('older', '-x'), { ...job, workDigest })).toBeDefined();
});

it('accepts a job whose inputs it has not fetched yet', async () => {
  const sponsor = await createMachine('sponsor');
  const { workDigest } = await matchVolunteerProgram(sponsor, OTHER, createJob());
  const blobs = { has: () => false, path: () => expect.unreachable('a missing blob has no path') };
  expect(await checkWorkDigest({ ...sponsor, blobs }, { ...createJob(), workDigest })).toBeUndefined();
});

// If either changes, volunteers of earlier releases get no jobs at all.
it('computes the digests of 0.5.0 for an ordinary tool and job', async () => {
  const { workDigest } = await matchVolunteerProgram(await createMachine('sponsor'), OTHER, createJob());
  expect(workDigest).toMatchInlineSnapshot(`"sBqfgAaZEru61jWMBoUPOZaZRi1BFGgPOpYFurBpklY"`);
  expect(computeVolunteerToolDigest({ file: '', source: '<tool/>' })).toMatchInlineSnapshot(`"DUsH0SPjGy86bIIDqsUwHN"`);
});
