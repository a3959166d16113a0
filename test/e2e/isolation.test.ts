/** Tests what a job that runs a user-supplied script can access, on a real node with default isolation. */

import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { findDataFoldersOfPeer } from '../../node/jobs/isolation/machine-paths.js';
import { findJobProcessesUnderFolder } from '../../node/jobs/run-folder/process-sweep.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import {
  buildNodeStartArguments,
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
  verifyTestUser,
} from '../support/stand-alone.js';
import { buildTarArchive } from '../support/tar.js';

const HOST = getLoopbackAddress(1, 161);
const SECRET = 'private-marker';
const MASTER_KEY = `${SECRET}-master-key`;
const AS_ADMIN = { headers: { 'x-api-key': MASTER_KEY } };
const WRAPPER = `<tool id="script" name="script" version="1" profile="23.0">
  <version_command>echo process $$</version_command>
  <command use_shared_home="true"><![CDATA[out='$out' genome='$genome.fields.path'; set --
    #for $one in $files
      '$one'
    #end for
    ; . '$file']]></command>
  <configfiles><configfile name="file">$text</configfile></configfiles>
  <inputs>
    <param name="text" type="text" area="true"><sanitizer sanitize="false"/></param>
    <param name="files" type="data" format="data" multiple="true" optional="true"/>
    <param name="genome" type="select"><options from_data_table="genomes"/></param>
  </inputs>
  <outputs><data name="out" format="txt"><discover_datasets pattern="__name__" directory="found"/></data></outputs>
</tool>`;

const scratch = scratchFolder();
const at = (path: string) => join(scratch.path, path);
const test = itWithPrograms('bwrap');
let node: StandaloneTestNode;
let visitor: SimulatedUser;
let history: string;

function put(path: string, text: string | Buffer = SECRET): string {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o700 });
  return at(path);
}

function flags(options: object = {}): string[] {
  const all = { 'tools.folders': [at('tools')], 'tools.dataTables': [at('tables/conf.xml')], ...options };
  return Object.entries(all).flatMap(([name, value]) => [
    '--set',
    `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  ]);
}

async function submit(text: string, files: string[] = []): Promise<string> {
  const inputs = files.length > 0 ? { text, files: { values: files.map((id) => ({ src: 'hda', id })) } } : { text };
  return (await visitor.runTool(history, 'script', inputs)).jobs[0]?.id ?? '';
}

function waitForJob(id: string) {
  type Job = Record<'id' | 'state' | 'stdout' | 'stderr' | 'command_line' | 'command_version', string>;
  return eventually('the job ends', async () => {
    const job = await visitor.api<Job>(`/api/jobs/${id}?full=true`);
    return ['ok', 'error'].includes(job.state) && job;
  });
}

const run = async (text: string, files?: string[]) => waitForJob(await submit(text, files));

async function upload(elements: object[]): Promise<string[]> {
  const json = { history_id: history, targets: [{ destination: { type: 'hdas' }, elements }] };
  const request = { method: 'POST', json, headers: { origin: node.url } };
  const { outputs } = await visitor.api<{ outputs: { id: string }[] }>('/api/tools/fetch', request);
  return outputs.map(({ id }) => id);
}

async function doctorFinding(folder: string): Promise<string | undefined> {
  const { stdout } = await runProgramToExit('galaxy-node', ['doctor', '--data', folder]);
  return stdout.split('\n').find((line) => line.includes('job isolation'));
}

beforeAll(() => {
  put('tools/script.xml', WRAPPER);
  const rows = put('tables/genomes.loc', `g\tg\t${at('source/genome')}\n`);
  const table = `<table name="genomes"><columns>value, name, path</columns><file path="${rows}"/></table>`;
  put('tables/conf.xml', `<tables>${table}</tables>`);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe('an isolated job', () => {
  // Use a symlink to the data folder with a path so long that the control socket must be created outside the folder.
  const data = at(`site/${'link'.repeat(20)}`);
  const start = (listen: string) =>
    startStandaloneTestNode({
      folder: data,
      listen,
      environment: {
        GALAXY_NODE_MASTER_API_KEY: MASTER_KEY,
        DOCKER_HOST: `unix://${at('engine.sock')}`,
        TMPDIR: scratch.path,
      },
      more: flags({
        'storage.sharedFolder': at('share'),
        'uploads.fileSources': [{ id: 'runs', label: 'Runs', folder: at('source'), linked: true }],
        'mail.passwordFile': at('marks/secrets/mail'),
        trustedProxies: ['127.0.0.1/32'],
        'jobs.hidden': [at('snapshots')],
        'jobs.readable': [at('source/public')],
        'jobs.writable': [at('source/drop'), at('marks')],
      }),
    });

  beforeAll(async () => {
    for (const path of ['source/other', 'marks/secrets/mail', 'snapshots/old', 'share/sibling/blob', `disk/${SECRET}`])
      put(path);
    for (const name of ['genome.bwt', 'linked', 'public/a', 'drop/a']) put(`source/${name}`, `${name}\n`);
    put('site/coordinator/folder.json', `{"peerId": "${SECRET}"}`);
    mkdirSync(at('data'));
    symlinkSync(at('data'), data);
    node = await start(HOST);
    put('data/marker');
    symlinkSync(at('disk'), at('data/moved'));
    ({ visitor, history } = await signUpTestUser(node.url, 'ada'));
    await verifyTestUser(at('data'), 'ada');
    await visitor.waitForDataset((await visitor.paste(history, SECRET)).id);
  });

  test('finds no private file of the node, and none in its backup', async () => {
    expect(await runProgramToExit('galaxy-node', ['backup', at('backup'), '--data', data])).toMatchObject({ code: 0 });
    put('elsewhere/unlisted');
    const visible = put('source/public/listed');
    const job = await run(
      `set +e; grep -rls 'private-[m]arker' ${scratch.path}; env | grep -c 'private-[m]arker'; ls ${data}/`,
    );
    expect(job).toMatchObject({ state: 'ok', stdout: `${visible}\n0\njobs\n` });
    expect(await doctorFinding(data)).toContain('Local jobs are isolated');
  });

  test('is told that a path outside the sandbox is why it has failed', async () => {
    const { stderr } = await run('cat /srv/site/database');
    expect(stderr).toContain('Jobs cannot see /srv/site/database');
  });

  test('finds neither the control socket nor that of a container engine', async () => {
    const engine = createServer().listen(at('engine.sock'));
    await once(engine, 'listening');
    const control = DataFolder.running(data)?.control;
    expect(control).toContain(at('galaxy-'));
    const job = await run(`test ! -S ${control}; test ! -S ${at('engine.sock')}`).finally(() => engine.close());
    expect(job.state).toBe('ok');
  });

  test('reads its inputs, its reference data and added paths, and can change none of them', async () => {
    const files = await upload([
      { src: 'pasted', paste_content: 'mine\n' },
      { src: 'url', url: 'gxfiles://runs/linked' },
    ]);
    const readable = `"$@" $genome.bwt ${at('source/public/a')}`;
    const folders = `${packageRoot()}/node/toolbox/tools ${at('tools')} ${data} ${at('source/drop')}`;
    const job = await run(
      `cat ${readable}; for f in ${readable} ${folders}; do test ! -w $f || echo $f; done; ! chmod u+w $1`,
      files,
    );
    expect(job).toMatchObject({ state: 'ok', stdout: `mine\nlinked\ngenome.bwt\npublic/a\n${at('source/drop')}\n` });
  });

  test('can change a copy that a program made with the mode of its input', async () => {
    const files = await upload([{ src: 'pasted', paste_content: 'mine\n' }]);
    const job = await run('env cp -p $1 copy; echo more >> copy; cat copy $1', files);
    expect(job).toMatchObject({ state: 'ok', stdout: 'mine\nmore\nmine\n' });
  });

  test('has no capabilities, inherited files or shared home, and cannot move a hidden path away', async () => {
    const job = await run(`grep -E 'SigIgn|CapEff' /proc/self/status; ls /proc/self/fd | xargs
      test $HOME = $_GALAXY_JOB_HOME_DIR; touch a; ln a $out; ! mv ${at('marks/secrets')} ${at('marks/renamed')}`);
    expect(job.stdout).toMatch(/^SigIgn:\s0+\nCapEff:\s0+\n0 1 2 3\n$/);
    expect(job).toMatchObject({ state: 'ok', command_version: 'process 2' });
  });

  test('has its own temporary folders and shared memory, which are on disk and removed with it', async () => {
    const files = ['/tmp', '/var/tmp', '/dev/shm'].map((folder) => `${folder}/${basename(scratch.path)}-note`);
    const first = await submit(`for f in ${files.join(' ')}; do echo first > $f; done; ipcmk -M 64 > /dev/null
      touch ${at('marks/written')}; until test -e ${at('marks/read')}; do sleep 0.05; done
      cat ${files.join(' ')}; stat -c %d . ${files.join(' ')} | uniq | wc -l`);
    await eventually('the job has written', () => existsSync(at('marks/written')));
    const second = await run(
      `for f in ${files.join(' ')}; do test ! -e $f; echo second > $f; done; sed 1d /proc/sysvipc/shm`,
    );
    put('marks/read', '');
    expect(second).toMatchObject({ state: 'ok', stdout: '' });
    expect(await waitForJob(first)).toMatchObject({ state: 'ok', stdout: 'first\nfirst\nfirst\n1\n' });
    expect(files.filter(existsSync)).toEqual([]);
    await eventually('its folder is removed', () => !existsSync(`${data}/jobs/${first}-1`));
  });

  itWithPrograms('bwrap', 'curl')('does not count as the proxy whose address it has', async () => {
    const url = `${node.url}/api/authenticate/baseauth`;
    const job = await run(`for n in $(seq 12); do
      curl -s --noproxy '*' -o /dev/null -w '%{http_code}\\n' -H "x-forwarded-for: 192.0.2.$n" -u nobody:wrong ${url}
      done | tail -n 1`);
    expect(job.stdout).toBe('429\n');
    const headers = { authorization: `Basic ${btoa('nobody:wrong')}`, 'x-forwarded-for': '192.0.2.99' };
    expect((await fetch(url, { headers })).status).toBe(401);
  });

  itWithPrograms('bwrap', 'java')(
    'gets no Java warning in its output when another job uses the same process id',
    async () => {
      const folder = '/tmp/hsperfdata_$(id -un)';
      const other = await submit(`mkdir -p ${folder}; for n in $(seq 20); do exec {file}>${folder}/$n; flock $file; done
        touch ${at('marks/locked')}; until test -e ${at('marks/unlock')}; do sleep 0.05; done`);
      await eventually('the other job holds the locks', () => existsSync(at('marks/locked')));
      const job = await run('java -version');
      put('marks/unlock', '');
      await waitForJob(other);
      expect(job).toMatchObject({ state: 'ok', stdout: '' });
    },
  );

  test('cannot make the node read, list or write a hidden file by leaving links', async () => {
    const names = '$out galaxy.json ../stdout ../stderr ../version.sh ../version.txt ../entry.sh';
    // A new handler has not cached the tool's version, so it runs the version command in this job's folder.
    await node.program.stop();
    node = await start(new URL(node.url).host);
    const job = await run(`ln -s ${at('disk')} found; for f in ${names}; do ln -sf ${data}/marker $f || :; done`);
    expect(job).toMatchObject({ state: 'error', command_version: 'process 2' });
    expect(JSON.stringify(job)).not.toContain(SECRET);
    expect(readFileSync(at('data/marker'), 'utf8')).toBe(SECRET);
    const listed = await run(`ln -s ${at('disk')} found`);
    expect(listed.state).toBe('error');
    expect(listed.stderr).toContain("The folder found links to a location outside the job's folder.");
  });

  test('with many inputs sees only those, is hidden from other jobs, and outlives the node', async () => {
    const files = await upload(Array.from({ length: 40 }, (_, n) => ({ src: 'pasted', paste_content: `${n}\n` })));
    const wait = `echo >> ${at('marks/starts')}; until test -e ${at('marks/go')}; do sleep 0.05; done`;
    const id = await submit(`${wait}; cat "$@" | wc -l; find ${at('share')} -type f | wc -l; ! chmod u+w $1`, files);
    await eventually('the job starts', () => existsSync(at('marks/starts')));
    const other = await run(`echo /proc/[0-9]*; ls ${data}/jobs`);
    expect(other.stdout).toBe(`/proc/1 /proc/2\n${other.id}-1\n`);
    const isStaged = () => readdirSync(at('share'), { recursive: true }).some((name) => name.includes(id));
    expect(isStaged()).toBe(true);
    await node.program.killGroup();
    node = await start(new URL(node.url).host);
    put('marks/go', '');
    expect(await waitForJob(id)).toMatchObject({ state: 'ok', stdout: '40\n40\n' });
    expect(readFileSync(at('marks/starts'), 'utf8')).toBe('\n');
    await eventually('the staged inputs are removed', () => !isStaged());
  });

  test('distinguishes an exit code from a signal', async () => {
    expect(await run('echo a > /dev/stderr; exit 139')).toMatchObject({ exit_code: 139, tool_stderr: 'a\n' });
    expect(await run('kill -TERM $$')).toMatchObject({
      exit_code: null,
      stderr: 'The tool was ended by signal SIGTERM.',
    });
  });

  test('has time to clean up when it is cancelled, and leaves no process', async () => {
    const id = await submit(
      `trap 'sleep 0.3; touch ${at('marks/cleaned')}' TERM; setsid sleep 100 & touch ${at('marks/waits')}; wait`,
    );
    await eventually('the job starts', () => existsSync(at('marks/waits')));
    await visitor.api(`/api/jobs/${id}`, { method: 'DELETE', json: {}, headers: { origin: node.url } });
    await eventually('its processes end', () => findJobProcessesUnderFolder(data).length === 0);
    expect(existsSync(at('marks/cleaned'))).toBe(true);
  });

  test('shows the paths of the node in its command line to administrators only', async () => {
    const job = await run(':', [(await visitor.paste(history, 'a')).id]);
    expect(job.command_line).toContain("out='[data]/jobs/");
    for (const folder of [data, at('share')]) expect(job.command_line).not.toContain(folder);
    expect(await (await fetch(`${node.url}/api/jobs/${job.id}`, AS_ADMIN)).text()).toContain(`out='${data}/jobs/`);
  });
});

describe('a node on which bubblewrap does not work', () => {
  const WARNING = /Jobs are not isolated .* bubblewrap does not work on this machine \(no namespaces\)/;
  const environment = { PATH: `${at('broken')}:${process.env.PATH}`, GALAXY_NODE_MASTER_API_KEY: MASTER_KEY };
  const folder = at('plain');
  let output: string[];

  beforeAll(async () => {
    put('broken/bwrap', '#!/bin/sh\necho no namespaces >&2; exit 1\n');
    const args = buildNodeStartArguments({ folder, listen: HOST, more: flags() }).filter((word) => word !== '--json');
    ({ output } = spawnProgram('galaxy-node', args, { environment }));
    const url = await eventually('the node starts', () => /Galaxy is at (\S+)/.exec(output.join('\n'))?.[1]);
    ({ visitor, history } = await signUpTestUser(url, 'ada'));
  });

  itWithPrograms()('runs jobs, and warns in its start message, in doctor and on its page', async () => {
    expect(await run('echo ran')).toMatchObject({ state: 'ok', stdout: 'ran\n' });
    expect(output.join('\n')).toMatch(WARNING);
    expect(await doctorFinding(folder)).toMatch(WARNING);
    expect(JSON.stringify(await visitor.api('/api/node/admin', AS_ADMIN))).toMatch(WARNING);
  });

  itWithPrograms()('keeps a stored file from a tool that edits its input, and accepts a link to it', async () => {
    const content = 'chr1\n'.repeat(20_000);
    const { id } = await visitor.paste(history, content);
    const job = await run('chmod u+w $1; echo more >> $1; sed -i s/chr// $1; tail -n 2 $1; ln -s $1 $out', [id]);
    expect(job).toMatchObject({ state: 'ok', stdout: '1\nmore\n' });
    expect((await run('wc -c < $1', [id])).stdout).toBe(`${content.length}\n`);
  });

  itWithPrograms('bwa', 'samtools')('follows no link in an index for bwa_mem', async () => {
    const target = put('index.ann');
    const members = ['amb', 'bwt', 'pac', 'sa'].map((part) => ({ path: `reference.fa.${part}`, text: 'x' }));
    const archive = put(
      'index.tar',
      buildTarArchive([...members, { path: 'reference.fa.ann', type: '2', link: target }]),
    );
    const index = await visitor.uploadFile(history, archive, 'index.tar', { ext: 'tar' });
    const reads = await visitor.paste(history, '@r\nACGT\n+\nIIII\n', { ext: 'fastqsanger' });
    const { jobs } = await visitor.runTool(history, 'bwa_mem', {
      'reference_source|reference_source_selector': 'index',
      'reference_source|index_file': { src: 'hda', id: index.id },
      'fastq_input|fastq_input_selector': 'single',
      'fastq_input|fastq_input1': { src: 'hda', id: reads.id },
    });
    expect((await waitForJob(jobs[0]?.id ?? '')).stderr).toContain('The chosen dataset is not an index');
  });

  itWithPrograms()('runs only bundled tools once a request has come through a proxy', async () => {
    await visitor.api('/api/version', { headers: { 'x-forwarded-for': '192.0.2.1' } });
    const stderr = expect.stringMatching(/only in a sandbox, but .*no namespaces.*isolation\.md/);
    expect(await run('echo ran')).toMatchObject({ state: 'error', stdout: '', stderr });
    const input = { src: 'hda', id: (await visitor.paste(history, 'a\n')).id };
    const { jobs } = await visitor.runTool(history, 'cat1', { input1: input });
    expect((await waitForJob(jobs[0]?.id ?? '')).state).toBe('ok');
    expect(await doctorFinding(folder)).toContain('Only bundled tools and containers run');
  });

  itWithPrograms()('fails jobs if isolation is required', async () => {
    const more = flags({ 'jobs.isolation': 'required' });
    const { url } = await startStandaloneTestNode({ folder: at('strict'), listen: HOST, more, environment });
    ({ visitor, history } = await signUpTestUser(url, 'ada'));
    const stderr = expect.stringContaining('This node runs the tool only in a sandbox');
    expect(await run('echo ran')).toMatchObject({ state: 'error', stdout: '', stderr });
  });
});

test('the folder of a running coordinator is found by its peer id', async () => {
  const args = ['start', '--init', '--json', '--network', 'test', '--data', at('hub'), '--listen', `${HOST}:0`];
  const ports = ['network.listen', 'lobby.listen'].flatMap((name) => ['--set', `${name}=["/ip4/${HOST}/tcp/0"]`]);
  const { peerId } = await spawnProgram('galaxy-coordinator', [...args, ...ports]).ready;
  expect(await findDataFoldersOfPeer(peerId)).toEqual([at('hub')]);
});
