/** The forms in which scripts ask a real node to run a tool, and what it reports about the job. */

import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { compressBgzfBlock } from '../../node/formats/datatypes/bgzf-reader.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, startStandaloneTestNode } from '../support/stand-alone.js';

const SPLIT = `<tool id="split" name="Split" version="1" profile="23.0">
  <stdio><regex match="depth (\\d+)" level="qc" description="Depth \\1"/><exit_code range="1:"/></stdio>
  <command>echo depth 30; echo a > a$code\\.part; echo b > b.more; exit $code</command>
  <inputs><param name="code" type="integer" value="0"/></inputs>
  <outputs><data name="log" format="txt"><discover_datasets pattern="(?P&lt;designation&gt;.+)[.]more" format="txt"/></data>
    <collection name="parts" type="list"><discover_datasets pattern="(?P&lt;name&gt;.+)[.]part" format="txt"/></collection>
  </outputs></tool>`;
const LABEL = `<tool id="label" name="Label" version="1" profile="23.0">
  <command>echo '$input.element_identifier' > '$out'; exit $code</command>
  <inputs><param name="input" type="data"/><param name="code" type="integer" value="0"/></inputs>
  <outputs><data name="out" format="txt"/></outputs></tool>`;
const CONVERTED = `<tool id="converted" name="Converted" version="1" profile="23.0">
  <command>cat '$input' > '$out'</command>
  <inputs><param name="input" type="data" format="interval,csv"/></inputs>
  <outputs><data name="out" format="txt"/></outputs></tool>`;
const INDEX = `<tool id="index" name="Index" version="1" profile="23.0">
  <command>if [ -f '$input.metadata.tabix_index' ]; then echo indexed; fi > '$out'</command>
  <inputs><param name="input" type="data"/></inputs>
  <outputs><data name="out" format="txt"/></outputs></tool>`;
const READ_BIGWIG = `
import json, sys, pyBigWig
f = pyBigWig.open(sys.argv[1])
print(json.dumps({c: [n, f.intervals(c)] for c, n in f.chroms().items()}))`;
const GREET = `class: GalaxyTool
id: greet
version: 1.0
command: echo '$tone.word' \\$(cat '$who') > '$out'
inputs:
  - {name: who, type: data}
  - name: tone
    type: conditional
    test: {name: formal, type: boolean}
    when: {true: {name: word, type: text, value: Dear}, false: [{name: word, type: select, options: [{value: Hi}]}]}
outputs: {out: {format: txt}}
`;
const scratch = scratchFolder();
const keys = { master: 'the-master-key-of-this-test', admin: '', user: '' };
let url: string;

async function api(path: string, body?: object, { key = keys.admin, method = body ? 'POST' : 'GET' } = {}) {
  const headers = { 'x-api-key': key, 'content-type': 'application/json' };
  const response = await fetch(`${url}/api/${path}`, { method, headers, ...(body && { body: JSON.stringify(body) }) });
  const text = await response.text();
  return path.endsWith('/display') ? text : JSON.parse(text);
}

async function newHistory(key = keys.admin) {
  const history_id = (await api('histories', {}, { key })).id;
  const run = async (tool_id: string, inputs: object = {}) => {
    const response = await api('tools', { tool_id, history_id, inputs }, { key });
    if (response.err_msg) return response;
    const job = await eventually('the job ends', async () => {
      const shown = await api(`jobs/${response.jobs[0].id}?full=true`);
      return ['ok', 'error'].includes(shown.state) && shown;
    });
    return { ...response, job, text: response.outputs[0] && (await api(`datasets/${response.outputs[0].id}/display`)) };
  };
  const paste = async (text: string) => ({
    src: 'hda',
    id: (await run('upload1', { 'files_0|url_paste': text })).outputs[0].id,
  });
  const upload = async (bytes: Buffer | string, file_type: string, dbkey = '?') => {
    const body = new FormData();
    const fields = { tool_id: 'upload1', history_id, inputs: JSON.stringify({ file_type, dbkey }) };
    for (const [name, value] of Object.entries(fields)) body.set(name, value);
    body.set('files_0|file_data', new Blob([Buffer.from(bytes)]), 'file');
    const response = await fetch(`${url}/api/tools`, { method: 'POST', headers: { 'x-api-key': key }, body });
    const { id } = JSON.parse(await response.text()).outputs[0];
    await eventually('the upload ends', async () => (await api(`datasets/${id}`)).state === 'ok');
    return { src: 'hda', id };
  };
  /** Runs a converter, and returns its output with the path of a downloaded copy. */
  const convert = async (tool: string, inputs: object) => {
    const { job, outputs } = await run(tool, inputs);
    expect(job.state, job.stderr).toBe('ok');
    const { id } = outputs[0];
    const response = await fetch(`${url}/api/datasets/${id}/display`, { headers: { 'x-api-key': key } });
    const file = join(scratch.path, id);
    writeFileSync(file, Buffer.from(await response.arrayBuffer()));
    return { dataset: { src: 'hda', id }, file };
  };
  const edit = (id: string, change: object) => api(`histories/${history_id}/contents/${id}`, change, { method: 'PUT' });
  return { history_id, run, paste, upload, convert, edit };
}

const readSample = (name: string) => readFileSync(join(packageRoot(), 'node/toolbox/tools/test-data', name));

beforeAll(async () => {
  const [folder, tools] = [join(scratch.path, 'node'), join(scratch.path, 'tools')];
  mkdirSync(tools);
  writeFileSync(join(tools, 'split.xml'), SPLIT);
  writeFileSync(join(tools, 'label.xml'), LABEL);
  writeFileSync(join(tools, 'converted.xml'), CONVERTED);
  writeFileSync(join(tools, 'index.xml'), INDEX);
  writeFileSync(join(tools, 'greet.yml'), GREET);
  const environment = { GALAXY_NODE_MASTER_API_KEY: keys.master, GALAXY_NODE_TOOLS_FOLDERS: JSON.stringify([tools]) };
  ({ url } = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 187), environment }));
  for (const username of ['admin', 'user'] as const) {
    const user = { email: `${username}@example.org`, username, admin: username === 'admin', password: 'a password' };
    const { id } = (await sendControlCommand(folder, 'user-create', user)) as { id: string };
    keys[username] = await api(`users/${id}/api_key`, {}, { key: keys.master });
  }
});
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('reports the matched rules and the elements of a failed job, until a rerun replaces them', async () => {
  const { run } = await newHistory();
  const failed = await run('split', { code: 7 });
  expect(failed.job.job_messages).toMatchObject([
    { type: 'exit_code', exit_code: 7, error_level: 3 },
    { type: 'regex', desc: 'QC: Depth 30', match: 'depth 30', stream: 'stdout', error_level: 1.1 },
  ]);
  const parts = () => api(`dataset_collections/${failed.output_collections[0].id}`);
  expect(await parts()).toMatchObject({
    populated_state: 'failed',
    elements: [{ element_identifier: 'a7', object: { state: 'error' } }],
  });
  const { job } = await run('split', { rerun_remap_job_id: failed.job.id });
  expect(await parts()).toMatchObject({
    populated_state: 'ok',
    elements: [{ element_identifier: 'a0', object: { state: 'ok' } }],
  });
  expect(await api(`jobs/${job.id}/outputs`)).toMatchObject(
    ['log', 'parts', '__new_primary_file_log|b__'].map((name) => ({ name })),
  );
});

it('numbers the elements of a collection operation before their collection', async () => {
  const { run, paste } = await newHistory();
  const input = await paste('a');
  const zipped = await run('__ZIP_COLLECTION__', { input_forward: input, input_reverse: input });
  expect(zipped.output_collections).toMatchObject([{ hid: 4, elements: [2, 3].map((hid) => ({ object: { hid } })) }]);
});

it('runs an older YAML tool, and reuses its job if the inputs ask for that', async () => {
  const { run, paste } = await newHistory();
  const inputs = { who: await paste('Ana'), 'tone|formal': true };
  const first = await run('greet', inputs);
  expect(first).toMatchObject({ text: 'Dear Ana\n', job: { tool_version: '1.0' } });
  expect((await run('greet', { ...inputs, use_cached_job: true })).job.copied_from_job_id).toBe(first.job.id);
});

itWithPrograms('bwrap')('takes a Cheetah command as a dynamic tool, but not as a user-defined one', async () => {
  const representation = { class: 'GalaxyTool', command: "echo hi > '$out'", outputs: { out: { format: 'txt' } } };
  const { uuid } = await api('dynamic_tools', { representation: JSON.stringify(representation) });
  expect((await (await newHistory(keys.user)).run(uuid)).text).toBe('hi\n');
  expect((await api('unprivileged_tools', { src: 'representation', representation })).err_msg).toContain('class');
});

it('rejects an older YAML tool whose cases are a list, instead of dropping them', async () => {
  const inputs = [{ name: 'c', type: 'conditional', test: { name: 't', type: 'boolean' }, when: [{ value: true }] }];
  const representation = { class: 'GalaxyTool', command: 'true', inputs };
  expect((await api('dynamic_tools', { representation })).err_msg).toContain('"when" must map');
});

it('lists converters for scripts, but not in the tool panel', async () => {
  expect(JSON.stringify(await api('tools?in_panel=false'))).toContain('CONVERTER_fasta_to_fai');
  expect(JSON.stringify(await api('tools'))).not.toContain('CONVERTER_fasta_to_fai');
});

it('detects the metadata of an uploaded HDF5 file', async () => {
  const { upload } = await newHistory();
  const { id } = await upload(readFileSync(join(packageRoot(), 'test/data/hdf5/groups.h5ad')), 'h5ad');
  expect(await api(`datasets/${id}`)).toMatchObject({ metadata_shape: [3, 2], metadata_obsm_layers: ['X_pca'] });
});

it('converts a compressed alignment for the genome build that it has now', async () => {
  const { run, upload, edit } = await newHistory();
  const input = await upload(gzipSync(readSample('blocks.maf')), 'maf.gz', 'lambda');
  expect((await run('converted', { input })).text).toContain('chr1\t10\t14\t+');
  await edit(input.id, { genome_build: 'lambda2' });
  expect((await run('converted', { input })).text).toBe('#chrom\tstart\tend\tstrand\nchr1\t45\t50\t-\n');
});

it('converts a binary table for a bundled tool that reads text', async () => {
  const { run, upload } = await newHistory();
  const input = await upload(readSample('types.parquet'), 'parquet');
  const [titles] = String(readSample('expected/types.csv')).split('\n');
  expect((await run('Show beginning1', { input })).text.split('\n')[0]).toBe(titles);
});

it('gives a job no tabix index if the stored one is for other columns and cannot be rebuilt', async () => {
  const { run, upload, edit } = await newHistory();
  const blocks = ['c\t1\t2\t30\t40\nc\t3\t4\t10\t20\n', ''].map((text) => compressBgzfBlock(Buffer.from(text)));
  const input = await upload(Buffer.concat(blocks), 'binary');
  await edit(input.id, { datatype: 'bed_tabix.gz' });
  expect((await run('index', { input })).text).toBe('indexed\n');
  // The lines are not sorted by the columns of GFF.
  await edit(input.id, { datatype: 'gff_tabix.gz' });
  expect(await run('index', { input })).toMatchObject({ job: { state: 'ok' }, text: '' });
});

itWithPrograms('bedtools', 'samtools')('converts alignments to their coverage, also without reads', async () => {
  const { upload, convert } = await newHistory();
  const cover = async (...reads: [start: number, cigar: string][]) => {
    const lines = reads.map(([start, cigar]) => `r\t0\tc\t${start}\t60\t${cigar}\t*\t0\t0\t*\t*\n`);
    const input = await upload(`@SQ\tSN:c\tLN:100\n${lines.join('')}`, 'sam');
    const { file } = await convert('CONVERTER_bam_to_bigwig_0', { input });
    return JSON.parse(execFileSync('/usr/bin/python3', ['-c', READ_BIGWIG, file], { encoding: 'utf8' }));
  };
  const coverage = [
    [0, 5, 1],
    [5, 10, 2],
    [30, 35, 1],
  ];
  expect(await cover([6, '5M20N5M'], [1, '10M'])).toEqual({ c: [100, coverage] });
  expect(await cover()).toEqual({ c: [100, null] });
});

itWithPrograms('biom')('converts a BIOM table to HDF5 and back', async () => {
  const { upload, convert } = await newHistory();
  const input = await upload(readSample('otus.biom1'), 'biom1');
  const { dataset } = await convert('CONVERTER_biom', { input, __target_datatype__: 'biom2' });
  expect(await api(`datasets/${dataset.id}`)).toMatchObject({ metadata_shape: [1, 2], metadata_nnz: 1 });
  const { file } = await convert('CONVERTER_biom', { input: dataset, __target_datatype__: 'biom1' });
  expect(JSON.parse(readFileSync(file, 'utf8'))).toMatchObject({
    rows: [{ id: 'Otu1' }],
    columns: [{ id: 'a' }, { id: 'b' }],
    data: [[0, 1, 7]],
  });
});

itWithPrograms('bcftools')('decompresses and compresses BCF without changing its records', async () => {
  const { upload, convert } = await newHistory();
  const tool = 'CONVERTER_bcf_uncompressed_to_bcf';
  const original = readSample('likelihoods.bcf');
  const plain = await convert(tool, { input1: await upload(original, 'bcf'), __target_datatype__: 'bcf_uncompressed' });
  const packed = readFileSync((await convert(tool, { input1: plain.dataset, __target_datatype__: 'bcf' })).file);
  expect(readFileSync(plain.file).toString('latin1', 0, 3)).toBe('BCF');
  expect(packed.toString('hex', 0, 2)).toBe('1f8b');
  const listRecords = (input: Buffer) => execFileSync('bcftools', ['view', '-H'], { input, encoding: 'utf8' });
  expect(listRecords(packed)).toBe(listRecords(original));
});

it('does not pick a required input from the history', async () => {
  const { run, paste } = await newHistory();
  for (const inputs of [{}, { input: await paste('Ana') }])
    expect((await run('greet', inputs)).err_data).toHaveProperty('who');
});

it('runs a tool on a copy of a library dataset, and keeps no copy if the run is refused', async () => {
  const { root_folder_id: folder } = await api('libraries', { name: 'Names' });
  const { id } = await api(`folders/${folder}/contents`, { from_hda_id: (await (await newHistory()).paste('Ana')).id });
  const inputs = { who: { values: [{ src: 'ldda', id }] } };
  expect((await api('tools/greet/build', { inputs })).state_inputs).toMatchObject(inputs);
  const { history_id, run } = await newHistory();
  expect((await run('greet', { ...inputs, 'tone|word': 'Yo' })).err_data).toHaveProperty(['tone|word']);
  expect(await api(`histories/${history_id}/contents?deleted=false`)).toEqual([]);
  const result = await (await newHistory()).run('greet', inputs);
  expect(result).toMatchObject({ text: 'Hi Ana\n', outputs: [{ hid: 2 }] });
});

it('builds a form for the history and values in the query', async () => {
  const { history_id } = await newHistory();
  await newHistory();
  expect(await api(`tools/split/build?history_id=${history_id}&code=5`, {})).toMatchObject({
    history_id,
    state_inputs: { code: '5' },
  });
});

it("lists a history's jobs for others once it is published, and lets administrators search by runner", async () => {
  const { history_id, paste } = await newHistory();
  await paste('a');
  const count = async (query: string, key = keys.admin) =>
    (await api(`jobs?history_id=${history_id}&${query}`, undefined, { key })).length;
  expect(await count('', keys.user)).toBe(0);
  await api(`histories/${history_id}/publish`, {}, { method: 'PUT' });
  expect(await count('', keys.user)).toBe(1);
  expect([
    await count('search=runner:local'),
    await count('search=r:slurm'),
    await count('tool_id_like=up%25d1'),
  ]).toEqual([1, 0, 1]);
});

it('never maps over a collection as if it were empty because its elements are not known', async () => {
  const { history_id, run } = await newHistory();
  const split = () => api('tools', { tool_id: 'split', history_id, inputs: {} });
  await api('job_lock', { active: true }, { method: 'PUT' });
  const [cancelled, queued] = [await split(), await split()];
  await api(`jobs/${cancelled.jobs[0].id}`, {}, { method: 'DELETE' });
  const label = ({ output_collections: [{ id }] }: typeof queued) => run('label', { input: { src: 'hdca', id } });
  const waiting = label(queued);
  const refused = await label(cancelled).finally(() => api('job_lock', { active: false }, { method: 'PUT' }));
  expect(refused.err_msg).toContain('is incomplete');
  expect((await waiting).text).toBe('a0\n');
});

it('keeps the element identifier when a mapped job is rerun, and offers its hidden input in the form', async () => {
  const { run, paste } = await newHistory();
  const list = (await run('__BUILD_LIST__', { 'datasets_0|input': await paste('a') })).output_collections[0];
  const { job } = await run('label', { input: { src: 'hdca', id: list.id }, code: 1 });
  const form = await api(`jobs/${job.id}/build_for_rerun`);
  expect(form.inputs[0].options.hda).toMatchObject([{ hid: 1 }, { hid: 2, keep: true }]);
  expect((await run('label', { ...form.state_inputs, code: 0 })).text).toBe('0\n');
  expect((await run('label', { input: job.inputs.input, rerun_remap_job_id: job.id })).text).toBe('0\n');
});
