/** `galaxy-node genome` on one node, with data managers from a fake Tool Shed. Each test builds on the previous ones. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { findGenomeRows } from '../../node/commands/genome/plan.js';
import type { GenomeReport } from '../../node/commands/genome/report.js';
import { findJobProcessesUnderFolder } from '../../node/jobs/run-folder/process-sweep.js';
import { createDataTables } from '../../node/toolbox/data-tables/data-tables.js';
import { buildMapperWrapper, publishIndexManager, publishSequenceManager } from '../fixtures/genome-managers.js';
import { createTestAuthority, startImpersonatingProxy } from '../fixtures/node/remote/campus.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { FakeToolShed } from '../support/tool-shed.js';

const UNTIDY = '\uFEFF>one first\r\nACGT\r\n\r\nAC GT\r\n>two\r\nnnnn';
const TIDY = '>one first\nACGTACGT\n>two\nnnnn\n';
const scratch = scratchFolder('genome-');
const folder = join(scratch.path, 'node');
const workFolder = join(folder, 'cache/genome-install');
/** Jobs can read and write the genome's folder, so the tests steer them with files there. */
const steering = (name: string) => join(folder, 'tool-data/managed/genomes/phage', name);
const NOBODY = 65_534;
const canRunAsNobody =
  process.getuid?.() === 0 &&
  spawnSync(process.execPath, ['--version'], { uid: NOBODY, cwd: import.meta.dirname }).status === 0;
let shed: FakeToolShed;

function write(path: string, content: string | Buffer): string {
  fs.mkdirSync(dirname(path), { recursive: true });
  fs.writeFileSync(path, content);
  return path;
}

const installWords = (words: string[]) => ['genome', 'install', ...words, '--data', folder, '--shed', shed.url];
const addMapper = (id: string, table: string, filters?: string) =>
  write(join(folder, 'tools', `${id}.xml`), buildMapperWrapper(id, table, filters));
const rowsOf = (table: string, key: string) =>
  findGenomeRows(createDataTables({ folder: join(folder, 'tool-data') }), table, key);
const contentOf = (table: string, key: string) => fs.readFileSync(rowsOf(table, key)[0]?.path ?? '', 'utf8');

/** UCSC's name leads to the test's own proxy, which by default rejects it. */
async function getProxyVariables(site?: Parameters<typeof startImpersonatingProxy>[0]) {
  const variables = { https_proxy: await startImpersonatingProxy(site), no_proxy: '', NO_PROXY: '' };
  return { ...variables, ...(site && { NODE_EXTRA_CA_CERTS: site.authority }) };
}

async function install(...words: string[]) {
  return installWith(await getProxyVariables(), words);
}

async function installWith(environment: Record<string, string>, words: string[]) {
  const { code, stdout, stderr } = await runProgramToExit('galaxy-node', installWords([...words, '--json']), {
    environment,
  });
  const report = JSON.parse(stdout) as GenomeReport & { error?: { code: string } };
  const states = Object.fromEntries((report.steps ?? []).map(({ name, state }) => [name, state]));
  return { code, report, states, stderr, error: report.error?.code };
}

beforeAll(async () => {
  shed = await FakeToolShed.start();
  publishSequenceManager(shed);
  publishIndexManager(shed, 'bowtie2');
  publishIndexManager(shed, 'bwa', 'echo bwa $index_algorithm');
  const starValues = '$advanced_options.genomeSAindexNbases $advanced_options.genomeChrBinNbits';
  publishIndexManager(shed, 'star', `echo $auto_sa_index_nbases $auto_chr_bin_nbits ${starValues}`);
  publishIndexManager(shed, 'samtools', 'grep CapEff /proc/self/status');
  publishIndexManager(shed, 'bowtie', `test ! -e ${steering('fail')} || { echo the disk is on fire >&2; exit 3; }`);
  const wait = `touch ${steering('started')}; while test -e ${steering('wait')}; do sleep 0.1; done`;
  publishIndexManager(shed, 'hisat2', wait);
  publishIndexManager(shed, 'picard', `cat ${folder}/node.key ${folder}/galaxy-node.yml 2>/dev/null | wc -c`);
  await runProgramToExit('galaxy-node', ['init', '--data', folder]);
  addMapper('first_mapper', 'bowtie_indexes');
});
afterAll(async () => {
  await killAllPrograms();
  await shed.stop();
  scratch.remove();
});

it('states the needs of the indexes that tools read, and changes nothing in a dry run or for bad input', async () => {
  const { report, states } = await install('hg38', '--dry-run');
  expect(states).toMatchObject({ sequence: 'planned', bowtie: 'planned' });
  expect(states).not.toHaveProperty('hisat2');
  expect(report.steps.find(({ name }) => name === 'bowtie')?.tools).toEqual(['first_mapper']);
  expect(report.needs.memoryBytes).toBeGreaterThan(4e9);
  const protein = write(join(scratch.path, 'protein.fa'), '>p\nMEEPQ\n');
  expect((await install('phage', '--from', protein)).error).toBe('genome/bad-fasta');
  expect((await install('phage')).error).toBe('genome/no-source');
  expect((await install('../phage', '--from', protein)).error).toBe('genome/bad-key');
  expect((await install('hg38', '--set', 'storage.minFreeBytes=1000000000000000')).error).toBe('genome/no-space');
  expect(shed.asked).toEqual([]);
  expect(fs.existsSync(join(folder, 'tool-data/managed'))).toBe(false);
});

it('installs an untidy genome from a URL on a stopped node without accounts, and goes on after a failed index', async () => {
  const server = createServer((_request, response) => response.end(gzipSync(UNTIDY)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/phage.fa.gz?token=secret`;
  write(steering('fail'), '');
  const { code, report, states, stderr } = await install(
    ...['phage', '--from', url, '--name', 'A phage (1)', '--indexes', 'bowtie,bowtie2'],
  ).finally(() => server.close());
  expect(states, JSON.stringify(report)).toEqual({ sequence: 'built', bowtie: 'failed', bowtie2: 'built' });
  expect(code).toBe(1);
  expect(report.steps[1]?.error?.message).toContain('the disk is on fire');
  expect(stderr).toMatch(/needs about .* of memory[\s\S]*\[1\/3\] sequence/);
  expect(stderr + JSON.stringify(report)).not.toContain('secret');
  expect(contentOf('all_fasta', 'phage')).toBe(TIDY);
  expect(contentOf('bowtie2_indexes', 'phage')).toBe(`bowtie2\n${TIDY}`);
  expect(rowsOf('__dbkeys__', 'phage')).toMatchObject([{ name: 'A phage (1)' }]);
  expect(rowsOf('bowtie_indexes', 'phage')).toEqual([]);
  // The rows must survive a move of the data folder.
  expect(fs.readFileSync(join(folder, 'tool-data/bowtie2_indexes.loc'), 'utf8')).not.toContain(folder);
});

it('accepts the same sequences again, and never replaces them with others', async () => {
  const from = (text: string) => ['phage', '--indexes', 'none', '--from', write(join(scratch.path, 'again.fa'), text)];
  expect(await install(...from('>one\nACGTAC\nGT\n>two\nnnnn\n'))).toMatchObject({ code: 0 });
  expect((await install(...from('>one\nACGTACGA\n>two\nnnnn\n'))).error).toBe('genome/other-content');
  const table = join(folder, 'tool-data/all_fasta.loc');
  fs.renameSync(table, `${table}.away`);
  expect((await install(...from('>other\nAAAA\n'))).error).toBe('genome/leftover-rows');
  fs.renameSync(`${table}.away`, table);
  expect(contentOf('all_fasta', 'phage')).toBe(TIDY);
});

it('resumes after an interruption and after a kill, and allows one installation at a time', async () => {
  fs.rmSync(steering('fail'));
  write(steering('wait'), '');
  const words = ['phage', '--indexes', 'bowtie,bowtie2,hisat2'];
  const startUntilWaiting = async () => {
    fs.rmSync(steering('started'), { force: true });
    const program = spawnProgram('galaxy-node', installWords(words));
    program.ready.catch(() => {});
    await eventually('the last index is being built', () => fs.existsSync(steering('started')));
    return program;
  };
  const interrupted = await startUntilWaiting();
  expect((await install(...words)).error).toBe('genome/busy');
  expect((await interrupted.stop('SIGINT')).code).toBe(130);
  await eventually('the job has ended', () => findJobProcessesUnderFolder(workFolder).length === 0);
  expect(fs.existsSync(workFolder)).toBe(false);

  await (await startUntilWaiting()).killGroup();
  expect(await install('phage', '--indexes', 'none')).toMatchObject({ code: 0 });
  await eventually("the killed command's job has ended", () => findJobProcessesUnderFolder(workFolder).length === 0);
  fs.rmSync(steering('wait'));
  const { states } = await install(...words);
  expect(states).toEqual({ sequence: 'present', bowtie: 'present', bowtie2: 'present', hisat2: 'built' });
});

itWithPrograms('bwrap')("hides the node's keys from a data manager", async () => {
  // Jobs have a temporary folder of their own, which would hide the test's data folder in any case.
  const settings = ['--set', 'jobs.isolation=required', '--set', `jobs.readable=["${scratch.path}"]`];
  const { report } = await install('phage', '--indexes', 'picard', ...settings);
  expect(report.steps[1]).toMatchObject({ state: 'built' });
  expect(contentOf('picard_indexes', 'phage')).toBe(`0\n${TIDY}`);
});

it.runIf(canRunAsNobody)("gives a data manager none of root's rights when root installs for another user", async () => {
  const other = scratchFolder('genome-owner-');
  onTestFinished(other.remove);
  fs.chownSync(other.path, NOBODY, NOBODY);
  await runProgramToExit('galaxy-node', ['init', '--data', other.path, '--set', 'jobs.isolation=off']);
  const words = ['genome', 'install', 'ce11', '--indexes', 'samtools', '--shed', shed.url, '--data', other.path];
  expect(await runProgramToExit('galaxy-node', words, { environment: await getProxyVariables() })).toMatchObject({
    code: 0,
  });
  const index = join(other.path, 'tool-data/managed/genomes/ce11/fasta_indexes/index');
  expect(fs.readFileSync(index, 'utf8')).toMatch(/^CapEff:\s0+\n/);
});

it("overrides the formulas of STAR's manager", async () => {
  expect(await install('phage', '--indexes', 'star')).toMatchObject({ code: 0 });
  expect(contentOf('rnastar_index2x_versioned', 'phage')).toBe(`false false 1 18\n${TIDY}`);
});

itWithPrograms('openssl')(
  'takes a genome from UCSC by HTTPS, and leaves an archive of chromosomes to FTP',
  async () => {
    const environment = await getProxyVariables({
      authority: createTestAuthority('hgdownload.soe.ucsc.edu'),
      listener: ({ url }, response) =>
        url === '/goldenPath/dm6/bigZips/dm6.fa.gz' ? response.end(gzipSync(UNTIDY)) : response.writeHead(404).end(),
    });
    for (const key of ['dm6', 'dm3'])
      expect(await installWith(environment, [key, '--indexes', 'none'])).toMatchObject({ code: 0 });
    expect([contentOf('all_fasta', 'dm6'), contentOf('all_fasta', 'dm3')]).toEqual([TIDY, '>ucsc_dm3\nACGT\n']);
  },
);

it('asks the data manager for a UCSC name where HTTPS is blocked, with the name that Galaxy lists', async () => {
  expect(await install('sacCer3', '--indexes', 'none')).toMatchObject({ code: 0 });
  expect(contentOf('all_fasta', 'sacCer3')).toBe('>ucsc_sacCer3\nACGT\n');
  expect(rowsOf('all_fasta', 'sacCer3')[0]?.name).toContain('S. cerevisiae');
});

it('tells users whom to ask, and gives a running node the index of a new mapper', async () => {
  addMapper('second_mapper', 'bwa_mem_indexes');
  addMapper('choosy_mapper', 'all_fasta', '<filter type="static_value" column="1" value="none"/>');
  const node = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 81) });
  const { visitor, history } = await signUpTestUser(node.url, 'user');
  const advice = /Ask the node's administrator .*galaxy-node genome install phage/;
  const form = await visitor.api<{ inputs: { help: string }[] }>(
    `/api/tools/second_mapper/build?history_id=${history}`,
  );
  expect(form.inputs[0]?.help).toMatch(advice);
  await expect(visitor.runTool(history, 'second_mapper', { genome: 'phage' })).rejects.toThrow(advice);
  await expect(visitor.runTool(history, 'choosy_mapper', {})).rejects.toThrow(/None of this node's genomes fits/);
  const listed = await runProgramToExit('galaxy-node', ['genome', 'list', '--json', '--data', folder]);
  expect(JSON.parse(listed.stdout).genomes[0]).toMatchObject({
    key: 'phage',
    missing: expect.arrayContaining(['bwa']),
  });

  expect(await install('phage')).toMatchObject({ code: 0, states: { bwa: 'built', bowtie: 'present' } });
  const { outputs } = await visitor.runTool(history, 'second_mapper', { genome: 'phage' });
  const { id } = await visitor.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
  expect((await visitor.fetch(`/api/datasets/${id}/display?to_ext=data`)).body.toString()).toBe(`bwa is\n${TIDY}`);
});
