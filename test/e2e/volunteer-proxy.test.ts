/**
 * A volunteer with an empty folder, in a network namespace whose only way out is an HTTPS proxy. It installs a wrapper,
 * a genome and the programs that are hidden from it, and runs the variant-calling workflow.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type NetConnectOpts, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { createServer as createTlsServer } from 'node:tls';
import { gunzipSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { addDataTableRow } from '../../node/toolbox/data-tables/data-table-row.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import {
  createTestAuthority,
  createTestFolder,
  startServerBehindProxy,
  startTinyproxy,
} from '../fixtures/node/remote/campus.js';
import { addCachedCondaPackages, addCondaPackage } from '../support/conda-channel.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { NamespaceNetwork } from '../support/machines/machines.js';
import { killAllPrograms, runProgramToExit, spawnProgram } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const PACKAGES = process.env.GALAXY_TEST_CONDA_PACKAGES ?? '';
/** The 10,000 pairs of reads in Debian's package bowtie2-examples. */
const READS = '/usr/share/doc/bowtie2/examples/reads';
const PROGRAMS = ['tinyproxy', 'openssl', 'micromamba', 'bwrap', 'fastp', 'bwa', 'samtools', 'bcftools', 'datamash'];
const STEPS = ['fastp', 'bwa_mem', 'samtools_view', 'bcftools_mpileup', 'bcftools_call', 'Grep1', 'Cut1'];
const CHECKED = /ran on the volunteer desk.*The result was checked/;
const TOOLS = {
  // A command with the user's address stays at the node.
  'block.xml': `<tool id="block" name="block" version="1" profile="23.0">
    <command>sleep 600; echo '$__user_email__' > '$out'</command><outputs><data name="out" format="txt"/></outputs></tool>`,
  'length.xml': `<tool id="length" name="length" version="1" profile="23.0">
    <requirements><requirement type="package" version="1.9">datamash</requirement></requirements>
    <command>sh '$__tool_directory__/length.sh' '$genome.fields.path' > '$out'</command>
    <inputs><param name="genome" type="select"><options from_data_table="all_fasta"/></param></inputs>
    <outputs><data name="out" format="txt"/></outputs></tool>`,
  'length.sh': `grep -v '>' "$1" | tr -d '\\n' | wc -c | datamash sum 1\n`,
};
/** Runs in the volunteer's namespace, and offers the proxy there. A Unix socket is not bound to a namespace. */
const FORWARDER = `const net = require('net');
net.createServer((inner) => require('stream').pipeline(inner, net.connect(process.argv[1]), inner, () => {}))
  .listen(3128, '127.0.0.1', () => console.log('ready'));`;

const forwardTo = (target: NetConnectOpts) => (socket: Socket) => pipeline(socket, connect(target), socket, () => {});

async function untilListening(server: Server): Promise<AddressInfo> {
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server.address() as AddressInfo;
}

/** Creates the volunteer's machine, on which the `hidden` programs do not exist. */
async function createDesk(folder: string, hidden: string[]) {
  const proxy = new URL((await startTinyproxy()).url);
  const machines = new NamespaceNetwork(folder);
  onTestFinished(() => machines.remove());
  machines.add('desk');
  const socket = join(folder, 'proxy.sock');
  await untilListening(createServer(forwardTo({ host: proxy.hostname, port: Number(proxy.port) })).listen(socket));
  const [program = '', ...args] = [...machines.launcher('desk'), process.execPath, '-e', FORWARDER, socket];
  const forwarder = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void forwarder.kill('SIGKILL'));
  await once(forwarder.stdout, 'data');
  const hide = hidden.map((name) => `mount --bind /dev/null '${programPath(name)}' && `).join('');
  proxy.host = '127.0.0.1:3128';
  const launcher = [...machines.launcher('desk'), 'unshare', '--mount', 'sh', '-c', `${hide}exec "$@"`, '-'];
  return { launcher, proxyUrl: proxy.href };
}

const skipReason = NamespaceNetwork.whyNot();
const isComplete = PACKAGES !== '' && existsSync(READS) && PROGRAMS.every(programPath);

it.skipIf(skipReason !== undefined || (!isComplete && process.env.CI !== 'true'))(
  `a volunteer behind a proxy installs what it lacks, and calls the same 87 variants${skipReason ? ` (${skipReason})` : ''}`,
  { timeout: 6 * PROCESS_HANG_MS },
  async () => {
    const [folder, authority] = [createTestFolder(), createTestAuthority()];
    onTestFinished(killAllPrograms);
    const at = (path: string) => join(folder, path);
    mkdirSync(at('tools'));
    for (const [name, text] of Object.entries(TOOLS)) writeFileSync(at(`tools/${name}`), text);
    writeFileSync(at('lambda.fa'), gunzipSync(readFileSync(join(packageRoot(), 'test/data/lambda_virus.fa.gz'))));

    // Conda-forge has no fastp, so the channel gets this machine's.
    const [, version = ''] = execFileSync('sh', ['-c', 'fastp --version 2>&1'], { encoding: 'utf8' }).trim().split(' ');
    addCachedCondaPackages(at('channel'), PACKAGES);
    addCondaPackage(at('channel'), 'fastp', version, { 'bin/fastp': readFileSync(programPath('fastp') ?? '') });
    const site = await startServerBehindProxy(authority, ({ url = '' }, response) => {
      if (existsSync(at(url))) createReadStream(at(url)).pipe(response);
      else response.writeHead(404).end();
    });
    const options = [
      `tools.folders=["${at('tools')}"]`,
      'jobs.slots=1',
      'volunteers.checkEvery=1',
      `tools.condaChannels=["${site}/channel"]`,
    ];
    const more = options.flatMap((option) => ['--set', option]);
    const node = await startStandaloneTestNode({ folder: at('node'), listen: getLoopbackAddress(1, 167), more });
    const local = ['--set', `tools.folders=["${at('tools')}"]`, '--set', `tools.condaChannels=["${at('channel')}"]`];
    await runProgramToExit('galaxy-node', ['tool', 'programs', 'length', '--data', at('node'), ...local]);
    await addDataTableRow(at('node/tool-data'), 'all_fasta', { value: 'lambda', path: at('lambda.fa') });
    const [pem, { hostname, port }] = [readFileSync(authority), new URL(node.url)];
    const front = createTlsServer({ key: pem, cert: pem }, forwardTo({ host: hostname, port: Number(port) }));
    const url = `https://127.0.0.1:${(await untilListening(front.listen(0, '127.0.0.1'))).port}`;
    const pool = async (...args: string[]) =>
      JSON.parse((await runProgramToExit('galaxy-node', ['pool', ...args, '--json', '--data', at('node')])).stdout);

    const { launcher, proxyUrl } = await createDesk(folder, ['fastp', 'datamash']);
    const flags = ['--yes', '--json', '--data', at('desk'), '--name', 'desk', '--memory', '8G', '--no-only-on-mains'];
    const volunteer = spawnProgram('galaxy-node', ['volunteer', ...flags], {
      launcher,
      environment: { HTTPS_PROXY: proxyUrl, NODE_EXTRA_CA_CERTS: authority },
      input: (await pool('invite', '--url', url)).invitation,
    });
    await volunteer.ready;

    const { visitor: user, history } = await signUpTestUser(node.url, 'ada');
    const send = <T>(method: string, path: string, json?: object) =>
      user.api<T>(path, { method, headers: { origin: node.url }, ...(json && { json }) });
    const inputs: Record<string, object> = {};
    for (const [label, file, ext] of [
      ['forward reads', join(READS, 'reads_1.fq.gz'), 'fastqsanger.gz'],
      ['reverse reads', join(READS, 'reads_2.fq.gz'), 'fastqsanger.gz'],
      ['genome', at('lambda.fa'), 'fasta'],
    ] as const) {
      const { id } = await user.uploadFile(history, file, label, { ext });
      await user.waitForDataset(id, PROCESS_HANG_MS);
      inputs[label] = { src: 'hda', id };
    }

    type Job = { id: string; tool_id: string; state: string; place: string; outputs: Record<string, { id: string }> };
    const waitForJob = (states: string[], isWanted: (job: Job) => boolean) =>
      eventually(`a job is ${states.join(' or ')}`, async () => {
        const job = (await user.api<Job[]>('/api/jobs')).find(isWanted);
        if (job === undefined || !states.includes(job.state))
          throw new Error(`${job?.tool_id} is ${job?.state}\n${volunteer.errors.join('\n')}`);
        return { ...(await user.api<Job>(`/api/jobs/${job.id}?full=true`)), state: job.state };
      });
    const block = async () => (await user.runTool(history, 'block', {})).jobs[0]?.id ?? '';
    let blocker = await block();
    await waitForJob(['running'], ({ id }) => id === blocker);
    /** Lets the node's only slot check the volunteer's result, and nothing else. Returns the job's first output. */
    const follow = async (tool: string) => {
      const hasRun = () => volunteer.errors.some((line) => line.startsWith(`A job of ${tool} finished`));
      const isWanted = ({ tool_id }: Job) => tool_id === tool;
      // A check takes a second run if the first one differs.
      while ((await waitForJob(['queued', 'ok'], (job) => isWanted(job) && hasRun())).state !== 'ok') {
        const previous = blocker;
        blocker = await block();
        await send('DELETE', `/api/jobs/${previous}`);
        await waitForJob(['running'], ({ id }) => id === blocker);
      }
      const { place, outputs } = await waitForJob(['ok'], isWanted);
      expect(place, tool).toMatch(CHECKED);
      return String((await user.fetch(`/api/datasets/${Object.values(outputs)[0]?.id}/display`)).body);
    };

    await user.runTool(history, 'length', { genome: 'lambda' });
    expect(await follow('length')).toBe('48502\n');

    const workflow = parse(readFileSync(join(packageRoot(), 'test/data/workflows/variant_calling.gxwf.yml'), 'utf8'));
    const { id } = await send<{ id: string }>('POST', '/api/workflows', { workflow });
    await send('POST', `/api/workflows/${id}/invocations`, { history_id: history, inputs, inputs_by: 'name' });
    for (const tool of STEPS.slice(0, -1)) await follow(tool);
    const table = await follow('Cut1');
    // The programs give as many when they are run by hand.
    expect(table.split('\n').filter((line) => line.startsWith('gi|'))).toHaveLength(87);
    expect(readdirSync(at('desk/conda/envs')).sort()).toEqual(['__datamash@1.9', `__fastp@${version}`]);
    expect((await pool('status')).volunteers).toMatchObject([{ standing: 'active', jobs: 8, checks: 8 }]);
    await send('DELETE', `/api/jobs/${blocker}`);
  },
);
