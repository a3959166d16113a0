/** Every bundled tool gives the outputs that the last release recorded for it: their names, datatypes and bytes. */
import { join } from 'node:path';
import { afterAll, describe, expect } from 'vitest';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { RECORDED_RELEASES } from '../support/releases/interface.js';
import { reviewChanges } from '../support/replay/changes.js';
import { REPLAY_EXCEPTIONS } from '../support/replay/exceptions.js';
import { readRecordedToolRuns } from '../support/replay/records.js';
import { compareToolRun } from '../support/replay/replay.js';
import { playToolCases, type ToolRun } from '../support/replay/tool-player.js';

/** The external programs whose versions decide the recorded bytes, as Debian 12 has them. */
const RECORDED_PROGRAMS = {
  bcftools: '1.16',
  bedtools: '2.30.0',
  biom: '2.1.12',
  'bowtie-build': '1.3.1',
  bowtie2: '2.5.0',
  bwa: '0.7.17',
  datamash: '1.7',
  fastp: '0.23.2',
  fastqc: '0.11.9',
  minimap2: '2.24',
  obabel: '3.1.1',
  samtools: '1.16.1',
  seqtk: '1.3',
  tabix: '1.16',
};
const PROGRAM_ADVICE = `If a tool has not changed, check the version of the program in its command. The records were made with ${Object.entries(
  RECORDED_PROGRAMS,
)
  .map((entry) => entry.join(' '))
  .join(', ')}, and bigWig files with the zlib of Node.js 20`;

const it = itWithPrograms(...Object.keys(RECORDED_PROGRAMS));
const scratch = scratchFolder('galaxy-replay-');
let played: Promise<Map<string, ToolRun>> | undefined;

/** Cases are independent of each other, so each runs once for all the releases that recorded it. */
function playAllCases(): Promise<Map<string, ToolRun>> {
  const recorded = RECORDED_RELEASES.flatMap(readRecordedToolRuns);
  const cases = new Map(recorded.map(({ toolCase }) => [toolCase.text, toolCase]));
  const folder = join(scratch.path, 'node');
  return playToolCases([...cases.values()], { folder, release: RECORDED_RELEASES.at(-1) as string });
}

async function review(release: string) {
  played ??= playAllCases();
  const runs = await played;
  const changes = readRecordedToolRuns(release).flatMap((recorded) =>
    compareToolRun(recorded, runs.get(recorded.toolCase.text)?.result ?? null),
  );
  return { runs, ...reviewChanges(changes, REPLAY_EXCEPTIONS, { release, kind: 'toolCase' }) };
}

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.each(RECORDED_RELEASES)('the bundled tools of version %s', (release) => {
  it('keep the names, datatypes and bytes of their outputs', async () => {
    const { unexplained, runs } = await review(release);
    const lines = unexplained.map(({ step, change }) => `${step}: ${change}\n${runs.get(step)?.details}`);
    expect(lines, PROGRAM_ADVICE).toEqual([]);
  });

  it('need every exception that is listed for them', async () => {
    expect((await review(release)).unused).toEqual([]);
  });
});
