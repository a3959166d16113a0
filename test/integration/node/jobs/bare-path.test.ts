/** Runs jobs at a real node whose PATH has no samtools, bcftools or tabix, as on a server that has only conda. */
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../../../bin/demo/loopback.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms, programPath } from '../../../support/programs.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../../../support/stand-alone.js';

const SAMTOOLS = programPath('samtools');
const read = (position: number) => `r${position}\t0\tchrM\t${position}\t9\t2M\t*\t0\t0\tAC\tII\n`;
const sam = (...positions: number[]) =>
  `@HD\tVN:1.6\tSO:coordinate\n@SQ\tSN:chrM\tLN:90\n${positions.map(read).join('')}`;
const LINKS = `ln -s '$input' in.bam && ln -s '$input.metadata.bam_index' in.bam.bai`;
const COMMANDS: Record<string, [format: string, command: string]> = {
  to_bam: ['bam', `${SAMTOOLS} view -b '$input'`],
  // Like FreeBayes, it succeeds without reading anything if the index is missing.
  region: ['txt', `${LINKS} && ${SAMTOOLS} view in.bam chrM:1-20 | wc -l`],
  careful: ['txt', `\n#if $input.metadata.bam_index\n${LINKS} &&\n#end if\n${SAMTOOLS} view -c '$input'`],
  piped: ['txt', `cat '$input' | perl /nowhere/one-per-line.pl | wc -l`],
  listed: ['txt', `echo "\\$(absent-helper)" >&2 && wc -l < '$input'`],
};

const scratch = scratchFolder();
let node: StandaloneTestNode;
let user: Awaited<ReturnType<typeof signUpTestUser>>;

beforeAll(async () => {
  const [bin, tools] = [join(scratch.path, 'bin'), join(scratch.path, 'tools')];
  for (const folder of [bin, tools]) mkdirSync(folder);
  for (const name of readdirSync('/usr/bin'))
    if (!['samtools', 'bcftools', 'tabix'].includes(name)) symlinkSync(join('/usr/bin', name), join(bin, name));
  for (const [id, [format, command]] of Object.entries(COMMANDS))
    writeFileSync(
      join(tools, `${id}.xml`),
      `<tool id="${id}" name="${id}" version="1" profile="23.0"><command><![CDATA[${command} > '$out']]></command>
      <inputs><param name="input" type="data" format="data"/></inputs>
      <outputs><data name="out" format="${format}"/></outputs></tool>`,
    );
  node = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(1, 96),
    more: ['--set', `tools.folders=${JSON.stringify([tools])}`],
    environment: { PATH: bin },
  });
  user = await signUpTestUser(node.url, 'ada');
});

afterAll(async () => {
  await node.program.stop();
  scratch.remove();
});

interface Details {
  id: string;
  hid: number;
  state: string;
  misc_info: string;
  meta_files: { file_type: string }[];
}

const getDetails = (id: string) => user.visitor.api<Details>(`/api/datasets/${id}`);
const paste = (text: string) => user.visitor.paste(user.history, text, { ext: 'sam' });

async function run(tool: string, { id }: { id: string }) {
  const { outputs } = await user.visitor.runTool(user.history, tool, { input: { src: 'hda', id } });
  const details = await eventually('the job ends', async () => {
    const now = await getDetails(outputs[0]?.id ?? '');
    return ['ok', 'error'].includes(now.state) && now;
  });
  const response = await user.visitor.fetch(`/api/datasets/${details.id}/display?to_ext=data`);
  return { ...details, text: String(response.body).trim() };
}

itWithPrograms('samtools')("a tool's BAM gets an index, with which the next tool finds its reads", async () => {
  const bam = await run('to_bam', await paste(sam(5, 10, 60)));
  await eventually('the index is listed', async () => (await getDetails(bam.id)).meta_files.length > 0);
  expect(await run('region', bam)).toMatchObject({ state: 'ok', text: '2' });
});

itWithPrograms('samtools')(
  'a BAM that cannot be indexed fails only a wrapper that does not test for that',
  async () => {
    const bam = await run('to_bam', await paste(sam(60, 5)));
    expect(await run('region', bam)).toMatchObject({
      state: 'error',
      misc_info: expect.stringContaining(`needs an index of dataset ${bam.hid}`),
    });
    expect(await run('careful', bam)).toMatchObject({ state: 'ok', text: '2' });
  },
);

itWithPrograms('perl')('a missing script or program fails its job, also before the last command', async () => {
  const input = await paste(sam(5));
  expect(await run('piped', input)).toMatchObject({
    state: 'error',
    misc_info: expect.stringContaining('one-per-line.pl could not be started'),
  });
  expect(await run('listed', input)).toMatchObject({
    state: 'error',
    misc_info: expect.stringContaining('could not be started'),
  });
});
