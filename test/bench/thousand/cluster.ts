/** Starts, kills and monitors the load test's processes: a coordinator and three nodes with one small tool. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DemoNetwork } from '../../../bin/demo/network.js';
import { killAllPrograms } from '../../../bin/demo/processes.js';
import { USAGE_STATS_COLLECT_DELAY_MS } from '../../../protocol/ops/usage/usage.js';
import { createTimeoutSignal, sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { listChildPidsByParent, readPeakMemoryBytes } from '../transfer/programs.js';

export const LOAD_TEST_NODE_NAMES = ['First', 'Second', 'Third'] as const;
export type LoadTestNodeName = (typeof LOAD_TEST_NODE_NAMES)[number];
export const LOAD_TEST_TOOL_ID = 'bench_mark';

/** The load test's tool. Every job writes different content, because identical outputs would be deduplicated. */
const WRAPPER = `<tool id="${LOAD_TEST_TOOL_ID}" name="Write a mark" version="1" profile="21.05">
  <command><![CDATA[echo '$mark' > '$out']]></command>
  <inputs><param name="mark" type="text" label="Mark"/></inputs>
  <outputs><data name="out" format="txt"/></outputs>
</tool>
`;
/** Minimal password hashing parameters. Users authenticate by API key, so hashing is not part of the measurement. */
const CHEAP_HASHING = { memoryKiB: 8, iterations: 1, parallelism: 1 };
/** Period after its start in which the coordinator reassigns no home nodes (`liveness.startGraceMs`). */
const START_GRACE_MS = 15_000;
const POLL_MS = 1000;
const USAGE_COLLECTION_MS = 4000;
const LOCK_MS_MAX = 60_000;
/** Configuration file shared by all nodes. The master API key cannot be passed on the command line. */
const CONFIG = 'nodes.yml';

export interface LoadTestSite {
  /** The address that the users send their requests to. */
  url: string;
  /** The nodes that become the users' homes, in turn. */
  homeUrls: readonly string[];
  masterKey: string;
}

export class LoadTestCluster {
  readonly masterKey = `key-${randomBytes(24).toString('hex')}`;
  private readonly network: DemoNetwork;
  private graceEnd = 0;
  private peakBytes = 0;

  private constructor(
    folder: string,
    private readonly signal: AbortSignal,
    packageFolder: string | undefined,
  ) {
    const nodeArguments = ['--config', join(folder, CONFIG)];
    const packageOf = () => packageFolder;
    this.network = new DemoNetwork({ folder, logLevel: 'info', port: 0, publicUrls: false, nodeArguments, packageOf });
  }

  /**
   * Runs `work` on a new cluster of this build, or of the one in `packageFolder`. Then removes all processes and files,
   * even after a failure.
   */
  static async run<T>(
    signal: AbortSignal,
    work: (cluster: LoadTestCluster) => Promise<T>,
    packageFolder?: string,
  ): Promise<T> {
    signal.throwIfAborted();
    const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-thousand-'));
    const interrupt = () => void killAllPrograms();
    signal.addEventListener('abort', interrupt);
    try {
      await mkdir(join(folder, 'tools'));
      await writeFile(join(folder, 'tools', `${LOAD_TEST_TOOL_ID}.xml`), WRAPPER);
      const cluster = new LoadTestCluster(folder, signal, packageFolder);
      const tools = { folders: [join(folder, 'tools')] };
      const config = { masterApiKey: cluster.masterKey, passwordHashing: CHEAP_HASHING, tools };
      await writeFile(join(folder, CONFIG), JSON.stringify(config), { mode: 0o600 });
      await cluster.network.startCoordinator();
      cluster.graceEnd = systemClock.monotonic() + START_GRACE_MS;
      for (const name of LOAD_TEST_NODE_NAMES) {
        await cluster.start(name);
        await cluster.network.join(name);
      }
      return await work(cluster);
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      signal.removeEventListener('abort', interrupt);
      await killAllPrograms();
      // Retry the removal, because a job that outlives its node may still be writing files.
      await rm(folder, { recursive: true, force: true, maxRetries: 5 });
    }
  }

  get url(): string {
    return this.network.networkUrl;
  }

  get site(): LoadTestSite {
    const homeUrls = LOAD_TEST_NODE_NAMES.map((name) => this.network.node(name).ready.url);
    return { url: this.url, homeUrls, masterKey: this.masterKey };
  }

  /** The process ids of the coordinator and the members. */
  get pids(): number[] {
    const { network } = this;
    return [network.coordinatorReady.pid, ...LOAD_TEST_NODE_NAMES.map((name) => network.node(name).ready.pid)];
  }

  /** Starts a node with the members' configuration that does not join the network. */
  async startStandalone(): Promise<{ site: LoadTestSite; pid: number }> {
    const { ready } = await this.network.startNode('Alone', { name: 'Alone', at: '0,0', address: '127.0.4.10' });
    return { site: { url: ready.url, homeUrls: [ready.url], masterKey: this.masterKey }, pid: ready.pid };
  }

  /** Starts a node, reusing its data folder if it ran before. */
  async start(name: LoadTestNodeName): Promise<void> {
    this.signal.throwIfAborted();
    await this.network.startNode(name, {
      name,
      at: '0,0',
      address: `127.0.4.${LOAD_TEST_NODE_NAMES.indexOf(name) + 11}`,
    });
  }

  /** Stops the coordinator and returns its data folder. */
  async stopCoordinator(): Promise<string> {
    await this.network.coordinator?.stop();
    return this.network.folderOf('coordinator');
  }

  /** Kills the node and its handlers with SIGKILL. */
  async kill(name: LoadTestNodeName): Promise<void> {
    const { program, ready } = this.network.node(name);
    this.peakBytes = Math.max(this.peakBytes, readPeakMemoryBytes(ready.pid));
    await program.killGroup();
  }

  /** Highest peak memory among the node processes killed so far. */
  get rssBytes(): number {
    return this.peakBytes;
  }

  killHandler(name: LoadTestNodeName): void {
    const handler = listChildPidsByParent().get(this.network.node(name).ready.pid)?.find(isHandler);
    if (handler === undefined) throw new Error(`no handler of ${name} was found in /proc, which this case needs`);
    process.kill(handler, 'SIGKILL');
  }

  /** Sets the administrator's job lock on every node, and waits until no job runs. */
  async lockJobs(): Promise<void> {
    const headers = { 'x-api-key': this.masterKey, 'content-type': 'application/json' };
    const signal = createTimeoutSignal(LOCK_MS_MAX, this.signal);
    for (const url of this.site.homeUrls) {
      const response = await fetch(`${url}/api/job_lock`, { method: 'PUT', headers, body: '{"active":true}', signal });
      if (!response.ok) throw new Error(`the job lock was rejected: ${await response.text()}`);
    }
    for (const name of LOAD_TEST_NODE_NAMES) {
      while ((await this.network.node(name).status()).jobs.running > 0) await sleep(systemClock, POLL_MS, signal);
    }
  }

  /** Waits until the usage rows of the last change are written, which are part of a job's cost. */
  untilUsageIsCollected(): Promise<void> {
    return sleep(systemClock, USAGE_STATS_COLLECT_DELAY_MS + USAGE_COLLECTION_MS, this.signal);
  }

  untilHomesMayMove(): Promise<void> {
    return sleep(systemClock, Math.max(0, this.graceEnd - systemClock.monotonic()), this.signal);
  }

  /** Waits until all nodes are registered and their logs are fully replicated. Returns false on timeout. */
  async settle(withinMs: number, { includesFiles = false } = {}): Promise<boolean> {
    const end = systemClock.monotonic() + withinMs;
    while (systemClock.monotonic() < end) {
      const statuses = await Promise.all(LOAD_TEST_NODE_NAMES.map((name) => this.network.node(name).status()));
      const isSettled = statuses.every(
        ({ network, copies }) =>
          network?.registered && copies.logEntriesAtRisk === 0 && !(includesFiles && copies.atRisk.objects > 0),
      );
      if (isSettled) return true;
      await sleep(systemClock, POLL_MS, this.signal);
    }
    return false;
  }
}

function isHandler(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('handler-main');
  } catch {
    // The process has exited.
    return false;
  }
}
