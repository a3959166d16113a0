/** Measures exports to a WebDAV server against `rclone copy` of the same bytes, and the node's memory at two sizes. */
import { execFile } from 'node:child_process';
import { randomFillSync } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { killAllPrograms } from '../../bin/demo/processes.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { type FileServer, startWebDavServer } from '../support/file-servers/file-servers.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS, MiB } from './small-network.js';

export interface ExportBenchOptions {
  runs: number;
  largeMib: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

interface Scene {
  folder: string;
  server: FileServer<'webdav'>;
  user: SimulatedUser;
  pid: number;
}

const run = promisify(execFile);
const POLL_MS = 20;
const SMALL_SHARE = 4;

export async function benchExport(options: ExportBenchOptions): Promise<BenchResultRow[]> {
  if (process.platform !== 'linux') throw new Error('This benchmark reads memory use from /proc. Run it on Linux.');
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-export-'));
  await mkdir(join(folder, 'served'));
  const server = await startWebDavServer(join(folder, 'served'));
  try {
    const { url, user: login, password } = server.connection;
    const conf = join(folder, 'file_sources_conf.yml');
    await writeFile(
      conf,
      JSON.stringify([{ type: 'webdav', id: 'lab', label: 'Lab', url, login, password, writable: true }]),
    );
    const more = ['--set', `uploads.fileSourcesConf=${conf}`];
    const node = await startStandaloneTestNode({ folder: join(folder, 'node'), listen: '127.0.4.31', more });
    const { visitor: user } = await signUpTestUser(node.url, 'ada');
    user.apiKey = await user.api<string>(`/api/users/${(await user.whoAmI()).id}/api_key`, { method: 'POST' });
    const results = new BenchResults();
    for (const mib of [Math.ceil(options.largeMib / SMALL_SHARE), options.largeMib])
      await compare({ folder, server, user, pid: node.ready.pid }, mib, results, options);
    return results.medians();
  } finally {
    await killAllPrograms();
    await server.stop();
    await rm(folder, { recursive: true, force: true });
  }
}

async function compare(scene: Scene, mib: number, results: BenchResults, options: ExportBenchOptions): Promise<void> {
  const { folder, server, user, pid } = scene;
  const { say, signal } = options;
  say(`uploading ${mib} MiB`);
  const file = join(folder, 'random.bin');
  const block = Buffer.alloc(MiB);
  function* blocks() {
    for (let written = 0; written < mib; written++) yield randomFillSync(block);
  }
  await writeFile(file, blocks(), { signal, flush: true });
  const post = (path: string, json: object) => user.api<{ id: string }>(path, { method: 'POST', json });
  const history = (await post('/api/histories', { name: `${mib} MiB` })).id;
  const dataset = (await user.uploadFile(history, file, 'random', { ext: 'pod5' })).id;
  await user.waitForDataset(dataset, BENCH_STEP_TIMEOUT_MS);

  const untilState = async (path: string, wanted: string, failed: string) => {
    for (;;) {
      const response = await user.api<{ state: string }>(path);
      if (response.state === wanted) return;
      if (response.state === failed) throw new Error(`the export failed: ${JSON.stringify(response)}`);
      await sleep(systemClock, POLL_MS, signal);
    }
  };
  const archive = (format: string) => async (target: string) => {
    const sent = { target_uri: `gxfiles://lab/${target}/archive`, model_store_format: format };
    const { id } = await post(`/api/histories/${history}/write_store`, sent);
    await untilState(`/api/tasks/${id}/result`, 'SUCCESS', 'FAILURE');
    return 'archive';
  };
  const cases: Record<string, (target: string) => Promise<string>> = {
    'RO-Crate': archive('rocrate.zip'),
    'tar.gz': archive('tar.gz'),
    async export_remote(target) {
      const inputs = { 'export_type|infiles': [{ src: 'hda', id: dataset }], d_uri: `gxfiles://lab/${target}` };
      const { id } = await post('/api/histories', { name: 'logs' });
      await untilState(`/api/jobs/${(await user.runTool(id, 'export_remote', inputs)).jobs[0]?.id}`, 'ok', 'error');
      return 'random.pod5';
    },
  };
  const env = await getRcloneEnvironment(server);
  let count = 0;
  const time = async (work: (target: string) => Promise<string>) => {
    const target = `${mib}-${count++}`;
    const start = systemClock.monotonic();
    const name = await work(target);
    const seconds = (systemClock.monotonic() - start) / 1000;
    const { size } = await stat(join(server.folder, target, name));
    if (size < mib * MiB) throw new Error(`only ${size} bytes arrived`);
    await rm(join(server.folder, target), { recursive: true });
    return seconds;
  };
  for (let number = 1; number <= options.runs; number++) {
    say(`run ${number} of ${options.runs}`);
    for (const [name, work] of Object.entries(cases)) {
      const floor = await time((target) =>
        run('rclone', ['copy', file, `:webdav:${target}`], { env, signal }).then(() => 'random.bin'),
      );
      // Resets the peak of the process.
      writeFileSync(`/proc/${pid}/clear_refs`, '5');
      const seconds = await time(work);
      const peakKib = Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
      const add = (metric: string, value: number, unit: string) =>
        results.add({ case: `${name}, ${mib} MiB`, metric, value, unit });
      add('time', seconds, 's');
      add('rclone_copy', floor, 's');
      add('ratio', seconds / floor, 'ratio');
      add('rss_peak', (peakKib * 1024) / 1e6, 'MB');
    }
  }
}

async function getRcloneEnvironment({ connection }: Scene['server']): Promise<NodeJS.ProcessEnv> {
  const { stdout } = await run('rclone', ['obscure', connection.password ?? '']);
  return {
    PATH: process.env.PATH,
    RCLONE_CONFIG: '',
    RCLONE_WEBDAV_URL: connection.url,
    RCLONE_WEBDAV_USER: connection.user,
    RCLONE_WEBDAV_PASS: stdout.trim(),
  };
}
