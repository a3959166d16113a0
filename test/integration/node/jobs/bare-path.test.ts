/** Runs jobs at a real node whose PATH has no samtools, bcftools or tabix, as on a server that has only conda. */
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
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
  `@HD\tVN:1.6\tSO:coordinate\n@SQ\tSN:chrM\tLN:${Math.max(90, ...positions) + 1}\n${positions.map(read).join('')}`;
const LINKS = `ln -s '$input' in.bam && ln -s '$input.metadata.bam_index' in.bam.bai`;
const COMMANDS: Record<string, [format: string, command: string]> = {
  to_bam: ['bam', `${SAMTOOLS} view -b '$input'`],
  cut_bam: ['bam', `${SAMTOOLS} view -b '$input' | head -c -40`],
  // Like FreeBayes, it succeeds without reading anything if the index is missing.
  region: ['txt', `${LINKS} && ${SAMTOOLS} view in.bam chrM:1-20 | wc -l`],
  far: [
    'txt',
    `${LINKS} && cmp in.bam.bai '$input.metadata.bam_csi_index' && ${SAMTOOLS} view -c in.bam chrM:560000000`,
  ],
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
  const conda = join(scratch.path, 'conda');
  for (const version of ['1.9', '1.21', '0.1.19']) {
    const environment = join(conda, `envs/__samtools@${version}`);
    for (const part of ['bin', 'conda-meta']) mkdirSync(join(environment, part), { recursive: true });
    writeFileSync(join(environment, `conda-meta/samtools-${version}-0.json`), '{}');
    writeTellingSamtools(join(environment, 'bin'), version);
  }
  node = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(1, 96),
    more: ['--set', `tools.folders=${JSON.stringify([tools])}`, '--set', `tools.conda=${conda}`],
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
const getIndexPath = (id: string, name: string) => `/api/datasets/${id}/metadata_file?metadata_file=${name}`;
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
      misc_info: expect.stringContaining(
        `needs an index of dataset ${bam.hid}. This file has no index, because its records are not sorted`,
      ),
    });
    expect(await run('careful', bam)).toMatchObject({ state: 'ok', text: '2' });
    expect((await getDetails(bam.id)).misc_info).toMatch(/^This file has no index, because its records are not sorted/);
  },
);

itWithPrograms('samtools')('a long chromosome gets a CSI index, for wrappers, downloads and viewers', async () => {
  const bam = await run('to_bam', await paste(sam(5, 590_000_000)));
  expect(await run('far', bam)).toMatchObject({ state: 'ok', text: '1' });
  expect((await getDetails(bam.id)).meta_files).toMatchObject([{ file_type: 'bam_csi_index' }]);
  const { resource } = await user.visitor.api<{ resource: string }>('/api/display_applications/create_link', {
    method: 'POST',
    json: { dataset_id: bam.id, app_name: 'igv_bam', link_name: 'local_default' },
  });
  const viewed = new URL(new URL(resource).searchParams.get('index') ?? '').pathname;
  expect(viewed).toMatch(/\.bam\.csi$/);
  const downloads = ['bam_index', 'bam_csi_index'].map((name) => getIndexPath(bam.id, name));
  for (const path of [viewed, ...downloads])
    expect(gunzipSync((await user.visitor.fetch(path)).body).toString('latin1', 0, 4)).toBe('CSI\x01');
});

/** Writes a samtools whose index tells which one it is, and whether it could see the node's own files. */
function writeTellingSamtools(folder: string, name: string): void {
  const sees = `$([ -e '${join(scratch.path, 'node/node.yml')}' ] && echo unconfined || echo confined)`;
  writeFileSync(join(folder, 'samtools'), `#!/bin/sh\n[ -s "$2" ] && echo "${name} ${sees}" > "$3"\n`, { mode: 0o755 });
}

const readIndex = async (id: string) => String((await user.visitor.fetch(getIndexPath(id, 'bam_index'))).body);

itWithPrograms('samtools', 'bwrap')(
  "the newest samtools of conda's gets what the node declines, in a sandbox",
  async () => {
    const input = await paste(sam(5));
    expect(await readIndex((await run('cut_bam', input)).id)).toBe('1.21 confined\n');
  },
);

itWithPrograms('bwrap')('an upload is indexed in a sandbox too', async () => {
  const bin = join(scratch.path, 'bin');
  writeTellingSamtools(bin, 'path');
  onTestFinished(() => rmSync(join(bin, 'samtools')));
  const { id } = await user.visitor.paste(user.history, 'any', { ext: 'bam' });
  await eventually('the upload ends', async () => (await getDetails(id)).state === 'ok');
  expect(await readIndex(id)).toBe('path confined\n');
});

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
