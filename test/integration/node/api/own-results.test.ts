/** The job cache of a real node takes a user's own result only if a new run would give the same. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../../../bin/demo/loopback.js';
import { sendControlCommand } from '../../../../protocol/runtime/control.js';
import { scratchFolder } from '../../../support/processes.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../../../support/stand-alone.js';

const OUT = '<data name="out" format="txt"/>';
const PARTS = '<collection name="parts" type="list"><discover_datasets pattern="__name__" directory="p"/></collection>';
const TOOLS: Record<string, [command: string, outputs: string]> = {
  copy: ["cat '$input' > '$out'", OUT],
  measure: ["measure > '$out'", OUT],
  draw: ["echo \\$RANDOM > '$out'", OUT],
  split: ["mkdir p && cp '$input' p/one && touch '$out'", OUT + PARTS],
};

const scratch = scratchFolder();
const at = (path: string) => join(scratch.path, path);
let node: StandaloneTestNode;
let user: Awaited<ReturnType<typeof signUpTestUser>>;

function write(path: string, text: string): void {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o755 });
}

function install(version: string): void {
  rmSync(at('programs'), { recursive: true, force: true });
  write(`programs/conda-meta/measure-${version}-0.json`, '{}');
  write('programs/bin/measure', `#!/bin/sh\necho ${version}\n`);
}

beforeAll(async () => {
  install('1.0');
  for (const [id, [command, outputs]] of Object.entries(TOOLS))
    write(
      `tools/${id}.xml`,
      `<tool id="${id}" name="${id}" version="1" profile="23.0"><command><![CDATA[${command}]]></command>
      <inputs><param name="input" type="data" format="data"/></inputs><outputs>${outputs}</outputs></tool>`,
    );
  node = await startStandaloneTestNode({
    folder: at('node'),
    listen: getLoopbackAddress(1, 97),
    more: ['--set', `tools.folders=${JSON.stringify([at('tools')])}`],
    environment: { PATH: `${at('programs/bin')}:${process.env.PATH}` },
  });
  user = await signUpTestUser(node.url, 'ada');
});

afterAll(async () => {
  await node.program.stop();
  scratch.remove();
});

interface Job {
  id: string;
  state: string;
  place: string;
  copied_from_job_id: string | null;
  not_reused?: { code: string }[];
  outputs: { out: { id: string } };
  output_collections: { parts: { id: string } };
}

const paste = (text: string) => user.visitor.paste(user.history, text, { ext: 'txt' });
const setOption = (name: string, value: unknown) => sendControlCommand(at('node'), 'option', { name, value });

async function run(tool: string, { id }: { id: string }): Promise<Job> {
  const { jobs } = await user.visitor.runTool(user.history, tool, { input: { src: 'hda', id }, use_cached_job: true });
  return eventually('the job succeeds', async () => {
    const job = await user.visitor.api<Job>(`/api/jobs/${jobs[0]?.id}`);
    return job.state === 'ok' && job;
  });
}

it('reuses each step of a chain although the names differ, and says so in the Info', async () => {
  const input = await paste('chain\n');
  const play = async () => run('split', (await run('copy', input)).outputs.out);
  const [first, second] = [await play(), await play()];
  expect([first.copied_from_job_id, second.copied_from_job_id]).toEqual([null, first.id]);
  expect(await user.visitor.api(`/api/datasets/${second.outputs.out.id}`)).toMatchObject({
    misc_info: expect.stringContaining('job cache'),
  });
  expect(await user.visitor.api(`/api/dataset_collections/${second.output_collections.parts.id}`)).toMatchObject({
    elements: [{ element_identifier: 'one', object: { state: 'ok', file_size: 6 } }],
  });
});

it('keeps a private result private when it is taken for another upload', async () => {
  const { id } = (await run('copy', await paste('private\n'))).outputs.out;
  await user.visitor.api(`/api/datasets/${id}/permissions`, { method: 'PUT', json: { action: 'make_private' } });
  const second = await run('copy', await paste('private\n'));
  expect(second.copied_from_job_id).not.toBeNull();
  expect(await user.visitor.api(`/api/datasets/${second.outputs.out.id}`)).toMatchObject({
    permissions: { access: [expect.any(String)] },
  });
});

it('keeps a private discovered dataset private too', async () => {
  const input = await paste('discovered\n');
  const findPart = async () => {
    const { id } = (await run('split', input)).output_collections.parts;
    const parts = await user.visitor.api<{ elements: { object: { id: string } }[] }>(`/api/dataset_collections/${id}`);
    return `/api/datasets/${parts.elements[0]?.object.id}`;
  };
  await user.visitor.api(`${await findPart()}/permissions`, { method: 'PUT', json: { action: 'make_private' } });
  expect(await user.visitor.api(await findPart())).toMatchObject({ permissions: { access: [expect.any(String)] } });
});

it('runs a job again after its program was upgraded, and tells its owner why', async () => {
  const input = await paste('measured\n');
  const first = await run('measure', input);
  expect((await run('measure', input)).copied_from_job_id).toBe(first.id);
  install('1.1');
  expect(await run('measure', input)).toMatchObject({
    copied_from_job_id: null,
    not_reused: [{ code: 'other-programs' }],
    place: expect.stringContaining('other versions of the programs'),
  });
});

it('reuses a tool that looks random only if that version is declared, and never an excluded one', async () => {
  const input = await paste('drawn\n');
  await run('draw', input);
  await setOption('reuse.repeatableTools', ['draw/2']);
  const second = await run('draw', input);
  expect(second).toMatchObject({ copied_from_job_id: null, not_reused: [{ code: 'random' }] });
  await setOption('reuse.repeatableTools', ['draw/1']);
  expect((await run('draw', input)).copied_from_job_id).toBe(second.id);
  await setOption('reuse.excludedTools', ['draw']);
  expect(await run('draw', input)).toMatchObject({ copied_from_job_id: null, not_reused: [{ code: 'excluded' }] });
});
