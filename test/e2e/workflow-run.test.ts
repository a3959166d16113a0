/**
 * `galaxy-node workflow`: runs workflows like those in Galaxy's training material on the phage data and compares every
 * output byte. Also tests the command's error handling.
 */

import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { localInputFileSystem, planWorkflowInputs } from '../../bin/node-commands/workflow/inputs.js';
import type { CliWorkflowProgressReporter, CliWorkflowRunResult } from '../../bin/node-commands/workflow/reporter.js';
import { runWorkflow } from '../../bin/node-commands/workflow/run.js';
import { readWorkflow } from '../../node/workflows/read.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { takeOwnPort } from '../support/own-port.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const WORKFLOWS = join(packageRoot(), 'test/data/workflows');
const DATA = join(packageRoot(), 'node/toolbox/tools/test-data');
const PUBLIC_URL = `http://${getLoopbackAddress(3, 31)}:1`;
const data = (name: string) => join(DATA, name);
const genome = `genome=${data('lambda.fa')}`;
const pair = [`forward reads=${data('reads_1.fastq.gz')}`, `reverse reads=${data('reads_2.fastq.gz')}`];
const few = [`samples=${data('few_1.fastq')}`, `samples=${data('few_2.fastq')}`];

const KINDS: [name: string, programs: string[], inputs: string[]][] = [
  ['quality_control', ['fastqc', 'fastp'], [`reads=${data('reads_1.fastq.gz')}`]],
  ['mapping', ['bwa', 'samtools'], [...pair, genome]],
  ['variant_calling', ['fastp', 'bwa', 'samtools', 'bcftools'], [...pair, genome, 'mapping quality=30']],
  ['collections', ['bwa', 'samtools'], [...few, genome]],
  ['paired_collections', ['fastp', 'bwa', 'samtools'], [...few, genome]],
  ['subworkflow', ['seqtk', 'minimap2', 'samtools'], [...pair, genome]],
  ['conditional', ['seqtk'], [`reads=${data('few_1.fastq')}`]],
  ['intervals', ['bedtools', 'datamash'], [`genes=${data('genes.bed')}`, `marks=${data('marks.bed')}`]],
  ['parameters', [], [`table=${data('table.tabular')}`, 'lines=2']],
  ['consensus', ['bcftools', 'samtools', 'seqtk'], [`alignments=${data('one.bam')}`, genome]],
];

const scratch = scratchFolder();
const folder = join(scratch.path, 'node');
let url: string;
let visitor: SimulatedUser;

beforeAll(async () => {
  // The node reports only its public URL, so choose the port here.
  const listen = `${getLoopbackAddress(3, 31)}:${takeOwnPort()}`;
  url = `http://${listen}`;
  await startStandaloneTestNode({ folder, listen, more: ['--set', `publicUrl=${PUBLIC_URL}`] });
  ({ visitor } = await signUpTestUser(url, 'ada'));
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

const quiet: CliWorkflowProgressReporter = { say: () => {}, bar: () => ({ update: () => {}, end: () => {} }) };

async function run(name: string, given: string[], output: string): Promise<CliWorkflowRunResult> {
  const file = readdirSync(WORKFLOWS).find((one) => one.startsWith(`${name}.`)) ?? name;
  const definition = readWorkflow(readFileSync(join(WORKFLOWS, file), 'utf8'));
  const inputs = planWorkflowInputs(definition, given, localInputFileSystem);
  const request = { definition, inputs, output, user: undefined, history: undefined };
  return runWorkflow(folder, request, quiet, AbortSignal.timeout(PROCESS_HANG_MS));
}

/** Returns the text of every file under a folder, by relative path. */
function textsIn(path: string): Record<string, string> {
  const files = readdirSync(path, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map((file) => join(file.parentPath, file.name)).sort();
  return Object.fromEntries(paths.map((file) => [file.slice(path.length + 1), readFileSync(file, 'utf8')]));
}

describe.concurrent('a training-style workflow produces the expected outputs', () => {
  for (const [name, programs, given] of KINDS) {
    itWithPrograms(...programs)(name.replaceAll('_', ' '), async (test) => {
      const output = join(scratch.path, name);
      const { ok, state, problems } = await run(name, given, output);
      test.expect({ ok, state, problems }).toEqual({ ok: true, state: 'completed', problems: [] });
      test.expect(textsIn(output)).toEqual(textsIn(join(WORKFLOWS, 'expected', name)));
    });
  }
});

describe('galaxy-node workflow', () => {
  const file = join(WORKFLOWS, 'parameters.gxwf.yml');
  const table = `table=${data('table.tabular')}`;
  const command = (...args: string[]) => runProgramToExit('galaxy-node', ['workflow', ...args, '--data', folder]);
  const written = (name: string, text: string): string => {
    writeFileSync(join(scratch.path, name), text);
    return join(scratch.path, name);
  };
  const tool = (id: string, more = '') =>
    `class: GalaxyWorkflow\nlabel: one step\ninputs: {table: File}\nsteps:\n  only:\n    tool_id: ${id}\n${more}`;

  it('runs a file, prints the output paths, and reuses the stored workflow for the same file', async () => {
    const results = [];
    for (const output of ['first', 'second']) {
      const args = ['--input', table, '--input', 'lines=2', '--output', join(scratch.path, output), '--json'];
      const { code, stdout } = await command('run', file, ...args);
      const result = JSON.parse(stdout) as CliWorkflowRunResult;
      expect({ code, ok: result.ok }).toEqual({ code: 0, ok: true });
      expect(result.outputs).toMatchObject([
        { output: 'selected', file: join(scratch.path, output, 'selected.tabular') },
      ]);
      expect(result.url).toBe(`${PUBLIC_URL}/workflows/invocations/${result.invocation}`);
      results.push(result);
    }
    expect(results[1]?.workflow).toBe(results[0]?.workflow);
    const again = await command('run', file, '--input', table, '--output', join(scratch.path, 'first'));
    expect(again).toMatchObject({ code: 1, stdout: '' });
    expect(again.stderr).toContain(`The output folder ${join(scratch.path, 'first')} is not empty.`);
  });

  itWithPrograms('tabix', 'bgzip')(
    'uploads files with the given datatype, and tabix files get their index',
    async () => {
      const rows = {
        'bed_tabix.gz': (at: number) => `chr1\t${at}\t${at + 5}\n`,
        'gff_tabix.gz': (at: number) => `chr1\t.\tgene\t${at}\t${at + 5}\t.\t+\t.\tg\n`,
        'juicer_medium_tabix.gz': (at: number) => `r\t0\tchr1\t${at}\t1\t0\tchr2\t7\t2\t40\t40\n`,
      };
      const args = Object.entries(rows).flatMap(([type, row]) => {
        const path = join(scratch.path, type);
        writeFileSync(path, execFileSync('bgzip', { input: row(10) + row(500) }));
        return ['--input', `${type}=${path}`, '--datatype', `${type}=${type}`];
      });
      const inputs = '{bed_tabix.gz: File, gff_tabix.gz: File, juicer_medium_tabix.gz: collection}';
      const workflow = written('typed.yml', `class: GalaxyWorkflow\nlabel: typed\ninputs: ${inputs}\nsteps: {}\n`);
      const { history } = JSON.parse(
        (await command('run', workflow, ...args, '--json')).stdout,
      ) as CliWorkflowRunResult;
      const datasets = await visitor.api<{ id: string; extension?: string }[]>(`/api/histories/${history}/contents`);
      for (const [type, row] of Object.entries(rows)) {
        const id = datasets.find(({ extension }) => extension === type)?.id;
        const index = await visitor.fetch(`/api/datasets/${id}/metadata_file?metadata_file=tabix_index`);
        writeFileSync(join(scratch.path, `${type}.tbi`), index.body);
        expect(execFileSync('tabix', [join(scratch.path, type), 'chr1:400-600']).toString()).toBe(row(500));
      }
    },
  );

  it('gives the empty files of a collection the datatype of the others', async () => {
    const paths = { 'a.fq.gz': gzipSync(''), 'b.fq': '', 'c.fq.gz': gzipSync('@r\nACGT\n+\n#5II\n') };
    for (const [name, content] of Object.entries(paths)) writeFileSync(join(scratch.path, name), content);
    const args = Object.keys(paths).flatMap((name) => ['--input', `samples=${join(scratch.path, name)}`]);
    const workflow = written('e.yml', 'class: GalaxyWorkflow\nlabel: e\ninputs: {samples: collection}\nsteps: {}\n');
    const { history } = JSON.parse((await command('run', workflow, ...args, '--json')).stdout) as CliWorkflowRunResult;
    const contents = await visitor.api<{ id: string }[]>(`/api/histories/${history}/contents`);
    expect(await visitor.api(`/api/dataset_collections/${contents.at(-1)?.id}`)).toMatchObject({
      elements: [
        { element_identifier: 'a', object: { file_ext: 'fastqsanger.gz' } },
        { element_identifier: 'b', object: { file_ext: 'fastqsanger' } },
        { element_identifier: 'c', object: { file_ext: 'fastqsanger.gz' } },
      ],
    });
  });

  it("lists a workflow's inputs and missing tools", async () => {
    const known = await command('check', file);
    expect(known.code).toBe(0);
    expect(known.stdout).toContain('--input "pattern=…"  text; by default ".", optional');
    const unknown = written('unknown.yml', tool('no_such_tool'));
    expect(await command('check', unknown, '--json')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('"missing":["no_such_tool"]'),
    });
    const refused = await command('run', unknown, '--input', table);
    expect(refused.code).toBe(1);
    expect(refused.stderr).toMatch(/^Tools of this workflow are not installed on the node: no_such_tool\. [^\n]*$/);
  });

  it('says that a data table must be defined before it can get a row', async () => {
    mkdirSync(join(folder, 'tools/classify'), { recursive: true });
    writeFileSync(
      join(folder, 'tools/classify/classify.xml'),
      `<tool id="classify" name="Classify" version="1"><command>true</command><inputs>
        <param name="taxa" type="select"><options from_data_table="taxa"/></param>
      </inputs><outputs><data name="out" format="txt"/></outputs></tool>`,
    );
    const { stdout } = await command('check', written('taxa.yml', tool('classify')));
    expect(stdout).toContain('there is no data table taxa. Define it in tool-data/tool_data_table_conf.xml');
  });

  it('rejects invalid input in one line, and creates no history', async () => {
    const histories = () => visitor.api<object[]>('/api/histories');
    const before = await histories();
    const wrong = await command('run', file, '--input', `tabel=${data('table.tabular')}`);
    expect(wrong.code).toBe(1);
    expect(wrong.stderr).toMatch(/^The workflow has no input "tabel"; it has "table", "pattern", "lines"\. [^\n]*$/);
    const broken = await command('run', written('broken.ga', '{"steps": '), '--input', table);
    expect(broken.code).toBe(1);
    expect(broken.stderr).toMatch(/^This is not a valid workflow: [^\n]*$/);
    expect(await histories()).toHaveLength(before.length);
  });

  it('finds an invalid stored value before anything is uploaded, and can replace it with the default', async () => {
    const stored = written(
      'stored.yml',
      tool('Show beginning1', '    in: {input: table}\n    state: {lineNum: many}\n'),
    );
    const histories = () => visitor.api<object[]>('/api/histories');
    const before = await histories();
    const problem = expect.stringMatching(/cannot be run: step 2 .* has an invalid value for .*lineNum/);
    expect(await command('check', stored)).toMatchObject({ code: 1, stdout: problem });
    expect(await command('run', stored, '--input', table)).toMatchObject({ code: 1, stderr: problem });
    expect(await histories()).toHaveLength(before.length);
    const corrected = await command('run', stored, '--input', table, '--allow-tool-state-corrections');
    expect(corrected).toMatchObject({ code: 0, stderr: expect.stringMatching(/by defaults: step 2 .*lineNum/) });
  });

  it("exits with 1 when a job fails, and prints the job's error", async () => {
    const state = '    in: {input: table}\n    state: {cond: "c1 ==== 2"}\n';
    const { code, stdout } = await command('run', written('failing.yml', tool('Filter1', state)), '--input', table);
    expect(code).toBe(1);
    expect(stdout).toMatch(/^The workflow did not succeed/);
    expect(stdout).toContain('step 2, Filter1, failed: ');
  });

  it('gives the files their genome build, and names the samples that have no result', async () => {
    const steps = 'steps: {only: {tool_id: Filter1, in: {input: samples}, state: {cond: "c1 ==== 2"}}}';
    const mapped = written('mapped.yml', `class: GalaxyWorkflow\nlabel: m\ninputs: {samples: collection}\n${steps}\n`);
    const given = ['--input', `samples=${written('Müller 1.tabular', 'a\t1\n')}`, '--dbkey', 'samples=hg38'];
    const { stdout } = await command('run', mapped, ...given, '--output', join(scratch.path, 'mapped'));
    expect(stdout).toContain('out_file1 / Müller 1: not written, because its state is error');
    const { history_id } = await visitor.api<{ history_id: string }>(`/api${/\/invocations\/\w+/.exec(stdout)}`);
    const [input] = await visitor.api<object[]>(`/api/histories/${history_id}/contents?details=all`);
    expect(input).toMatchObject({ name: 'Müller 1.tabular', genome_build: 'hg38' });
  });

  it('cancels the invocation when it is interrupted', async () => {
    const state = '    in: {input1: table}\n    state: {sleep_time: 600}\n';
    const sleeping = written('sleeping.yml', tool('cat_data_and_sleep', state));
    const running = spawnProgram('galaxy-node', ['workflow', 'run', sleeping, '--input', table, '--data', folder]);
    type Invocation = { id: string; state: string; create_time: string };
    const [invocation] = await eventually('its job runs', async () => {
      const found = await visitor.api<Invocation[]>('/api/invocations?include_terminal=true&limit=1');
      const jobs = await visitor.api<{ states: object }>(`/api/invocations/${found[0]?.id}/jobs_summary`);
      return 'running' in jobs.states && found;
    });
    expect(await running.stop('SIGINT')).toMatchObject({ code: 130 });
    expect(running.errors.at(-1)).toMatch(/^Interrupted\. The workflow run was cancelled/);
    const id = invocation?.id;
    expect(await visitor.api(`/api/invocations/${id}`)).toMatchObject({ state: 'cancelled' });
    await eventually('its job has ended', async () => {
      const { states } = await visitor.api<{ states: object }>(`/api/invocations/${id}/jobs_summary`);
      return 'deleted' in states && !('running' in states);
    });
  });
});
