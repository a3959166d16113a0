/** Tests that a volunteer of an earlier release gets only jobs that have the same result there as in this version. */
import { realpathSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import {
  checkJobFeatures,
  checkVolunteerRelease,
  type JobFeatureNeeds,
} from '../../../../../node/jobs/volunteers/compatibility.js';
import { listLineage } from '../../../../../node/jobs/volunteers/work-digest.js';
import { packageRoot, packageVersion } from '../../../../../protocol/runtime/package.js';
import { scratchFolder } from '../../../../support/processes.js';
import { itWithPrograms } from '../../../../support/programs.js';
import { RECORDED_RELEASES } from '../../../../support/releases/interface.js';
import { hasRecord, readRecordedVolunteer } from '../../../../support/replay/records.js';
import { VOLUNTEER_CASES, type VolunteerCase } from '../../../../support/replay/volunteer-cases.js';
import { VolunteerCasePlayer } from '../../../../support/replay/volunteer-player.js';

const ADVICE =
  'A volunteer of that release gives another result. Raise the narrowest revision in node/jobs/volunteers/compatibility.ts';

const it = itWithPrograms('samtools', 'bcftools');
const scratch = scratchFolder();
let player: VolunteerCasePlayer;

beforeAll(async () => {
  player = await VolunteerCasePlayer.start(packageRoot(), realpathSync(scratch.path));
});

afterAll(async () => {
  await player?.stop();
  scratch.remove();
});

function getNeeds({ output = {}, list, isWrapper, providedMetadata }: VolunteerCase): JobFeatureNeeds {
  const { extension = 'txt', discover } = output;
  const isDecidedByRun = extension === 'auto' || providedMetadata !== undefined || list?.pattern.includes('<ext>');
  return {
    isBundled: !isWrapper,
    hasDiscovery: (list ?? discover ?? providedMetadata) !== undefined,
    datatypes: isDecidedByRun ? 'any' : listLineage(extension),
  };
}

describe.each(RECORDED_RELEASES.filter((one) => hasRecord(one, 'volunteer.tsv')))('a volunteer of %s', (release) => {
  const { features, results } = readRecordedVolunteer(release);
  const volunteer = { release, features };

  for (const [name, recorded] of results) {
    it(`has the same result, or does not get the job, when ${name}`, async () => {
      const volunteerCase = VOLUNTEER_CASES.get(name);
      if (volunteerCase === undefined) throw new Error('A recorded case must not be removed or renamed.');
      const refusal =
        checkVolunteerRelease(volunteer, packageVersion()) ?? checkJobFeatures(volunteer, getNeeds(volunteerCase));
      if (refusal === undefined) expect(await player.play(volunteerCase), ADVICE).toEqual(recorded);
    });
  }
});
