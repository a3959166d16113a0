/** Measures the import and export of many small files by SFTP, against `rclone copy` and a direct upload of them. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import { killAllPrograms } from '../../bin/demo/processes.js';
import { NO_SHELL_VARIABLES } from '../../node/data/file-sources/rclone/rclone-settings.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { startOpenSshServer } from '../support/file-servers/file-servers.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export interface SmallFilesBenchOptions {
  runs: number;
  files: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

interface Scene {
  folder: string;
  server: Awaited<ReturnType<typeof startOpenSshServer>>;
  url: string;
}

const POLL_MS = 100;
const LONG_AGO = new Date('2020-01-01');

export async function benchSmallFiles(options: SmallFilesBenchOptions): Promise<BenchResultRow[]> {
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-small-files-'));
  const server = await startOpenSshServer(join(folder, 'served'), join(folder, 'keys'));
  try {
    const { host, port, user, privateKey: pkey } = server.connection;
    const conf = join(folder, 'file_sources_conf.yml');
    const source = { type: 'ssh', id: 'lab', host, port, user, pkey, path: server.folder, writable: true };
    writeFileSync(conf, JSON.stringify([source]));
    const more = ['--set', `uploads.fileSourcesConf=${conf}`];
    const { url } = await startStandaloneTestNode({ folder: join(folder, 'node'), listen: '127.0.4.32', more });
    const results = new BenchResults();
    for (let number = 1; number <= options.runs; number++) {
      options.say(`run ${number} of ${options.runs}`);
      const { logins, ...times } = await measure({ folder, server, url }, `run${number}`, options);
      const add = (metric: string, value: number, unit: string) =>
        results.add({ case: `${options.files} files by SFTP`, metric, value, unit });
      add('logins', logins, 'count');
      for (const [metric, seconds] of Object.entries(times)) add(metric, seconds, 's');
      add('share_of_target', (times.import + times.export) / (3 * times.rclone_copy + times.direct_upload), 'ratio');
    }
    return results.medians();
  } finally {
    await killAllPrograms();
    await server.stop();
    await rm(folder, { recursive: true, force: true });
  }
}

/** Each run has a new user, who has no open connection yet. */
async function measure({ folder, server, url }: Scene, name: string, { files, signal }: SmallFilesBenchOptions) {
  const { visitor: user } = await signUpTestUser(url, name);
  user.apiKey = await user.api<string>(`/api/users/${(await user.whoAmI()).id}/api_key`, { method: 'POST' });
  const createText = () => `${randomBytes(512).toString('hex')}\n`;
  const texts = Array.from({ length: files }, createText);
  mkdirSync(join(server.folder, name));
  for (const [index, text] of texts.entries()) {
    const file = join(server.folder, name, `${index}.txt`);
    writeFileSync(file, text);
    utimesSync(file, LONG_AGO, LONG_AGO);
  }
  const history = (await user.api<{ id: string }>('/api/histories', { method: 'POST', json: { name } })).id;
  const runJob = async (path: string, json: object) => {
    const request = { method: 'POST', json: { history_id: history, ...json } };
    const { outputs } = await user.api<{ outputs: { id: string }[] }>(path, request);
    for (;;) {
      const jobs = await user.api<{ state: string }[]>(`/api/jobs?history_id=${history}`);
      if (jobs.every(({ state }) => state === 'ok')) return outputs.map(({ id }) => ({ src: 'hda', id }));
      if (jobs.some(({ state }) => state === 'error')) throw new Error(`a job of ${path} failed`);
      await sleep(systemClock, POLL_MS, signal);
    }
  };
  const fetchAll = (describe: (index: number) => object) => {
    const elements = texts.map((_, index) => ({ ext: 'txt', ...describe(index) }));
    return runJob('/api/tools/fetch', { targets: [{ destination: { type: 'hdas' }, elements }] });
  };
  const { host, port, user: login } = server.connection;
  const remote = `:sftp,host=${host},port=${port},user=${login},key_file=${join(folder, 'keys/user')}:`;
  const env = { PATH: process.env.PATH, RCLONE_CONFIG: '', ...NO_SHELL_VARIABLES };
  const copy = (from: string, to: string) => promisify(execFile)('rclone', ['copy', from, to], { env, signal });

  const [copyIn] = await time(() => copy(remote + name, join(folder, name)));
  const [copyOut] = await time(() => copy(join(folder, name), `${remote}${name}-copied`));
  const [direct] = await time(() => fetchAll(() => ({ src: 'pasted', paste_content: createText() })));
  const loginsBefore = server.countLogins();
  const [imported, datasets] = await time(() =>
    fetchAll((index) => ({ src: 'url', url: `gxfiles://lab/${name}/${index}.txt` })),
  );
  const inputs = { 'export_type|infiles': datasets, d_uri: `gxfiles://lab/${name}-exported` };
  const [exported] = await time(() => runJob('/api/tools', { tool_id: 'export_remote', inputs }));
  const target = join(server.folder, `${name}-exported`);
  const arrived = readdirSync(target).map((file) => readFileSync(join(target, file), 'utf8'));
  if (!isDeepStrictEqual(arrived.sort(), texts.sort())) throw new Error('the exported files differ from the originals');
  const logins = server.countLogins() - loginsBefore;
  return { logins, import: imported, export: exported, rclone_copy: copyIn + copyOut, direct_upload: direct };
}

async function time<T>(work: () => Promise<T>): Promise<[seconds: number, result: T]> {
  const start = systemClock.monotonic();
  const result = await work();
  return [(systemClock.monotonic() - start) / 1000, result];
}
