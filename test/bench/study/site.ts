/** Starts the study's nodes, which isolate their jobs and have the trivial tools, and creates their users. */
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { DemoNetwork, type RunningDemoNode } from '../../../bin/demo/network.js';
import { killAllPrograms } from '../../../bin/demo/processes.js';
import { waitForIdleCpu } from '../grow/node-process.js';
import { GALAXY_ITEM } from '../server/account.js';
import { GalaxyClient } from '../server/client.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { pollUntilTrue } from '../transfer/programs.js';
import { buildStudyWrapper, STUDY_TOOLS } from './tools.js';

const SUBNET = 74;
const CONFIG = 'nodes.yml';
const SAFE_POLL_MS = 250;
const CHEAP_HASHING = { memoryKiB: 8, iterations: 1, parallelism: 1 };

/** That of every user. They are called user1, user2 and so on. */
export const STUDY_PASSWORD = 'a password for the bench';

export class StudySite {
  private readonly masterKey = `key-${randomBytes(24).toString('hex')}`;
  private readonly network: DemoNetwork;
  private hosts = 1;
  private users = 0;

  private constructor(
    readonly folder: string,
    readonly signal: AbortSignal,
  ) {
    const machines = { address: getLoopbackAddress(SUBNET, this.hosts), launcher: () => [] };
    const nodeArguments = ['--config', join(folder, CONFIG), '--set', 'jobs.isolation=required'];
    this.network = new DemoNetwork({ folder, machines, logLevel: 'info', port: 0, nodeArguments });
  }

  /** Runs `work` on a site without processes, and then removes all processes and files. */
  static async run<T>(signal: AbortSignal, work: (site: StudySite) => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-study-'));
    const interrupt = () => void killAllPrograms();
    signal.addEventListener('abort', interrupt);
    try {
      const site = new StudySite(folder, signal);
      const tools = join(folder, 'tools');
      await mkdir(tools);
      for (const tool of Object.values(STUDY_TOOLS))
        await writeFile(join(tools, `${tool.id}.xml`), buildStudyWrapper(tool));
      const config = { masterApiKey: site.masterKey, passwordHashing: CHEAP_HASHING, tools: { folders: [tools] } };
      await writeFile(join(folder, CONFIG), JSON.stringify(config), { mode: 0o600 });
      return await work(site);
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      signal.removeEventListener('abort', interrupt);
      await killAllPrograms();
      // A job that outlives its node may still be writing files.
      await rm(folder, { recursive: true, force: true, maxRetries: 5 });
    }
  }

  startNode(name: string): Promise<RunningDemoNode> {
    this.signal.throwIfAborted();
    return this.network.startNode(name, { name, at: '0,0', address: getLoopbackAddress(SUBNET, ++this.hosts) });
  }

  /** The node keeps its address, so its users' clients stay valid. */
  async restart({ program, place }: RunningDemoNode): Promise<RunningDemoNode> {
    await program.stop();
    this.signal.throwIfAborted();
    return this.network.startNode(place.name, place);
  }

  /** Starts a coordinator and two members. Returns the first member, and the process ids of the other two. */
  async startNetwork(): Promise<{ home: RunningDemoNode; holders: Record<string, number> }> {
    const coordinator = await this.network.startCoordinator();
    const [home, peer] = [await this.startNode('Home'), await this.startNode('Peer')];
    for (const node of [home, peer]) {
      await this.network.join(node.place.name);
      const isRegistered = async () => (await node.status()).network?.registered === true;
      await pollUntilTrue('the registration', isRegistered, BENCH_STEP_TIMEOUT_MS, SAFE_POLL_MS);
    }
    return { home, holders: { peer: peer.ready.pid, coordinator: coordinator.pid } };
  }

  /** Returns the client of a new user, whose home is the node. */
  async createUser({ ready: { url } }: RunningDemoNode): Promise<GalaxyClient> {
    const connect = (key: string) =>
      new GalaxyClient({ url, key, timeoutMs: BENCH_STEP_TIMEOUT_MS, signal: this.signal });
    const admin = connect(this.masterKey);
    const username = `user${++this.users}`;
    const account = { username, email: `${username}@example.org`, password: STUDY_PASSWORD };
    const { id } = await admin.post(GALAXY_ITEM, '/api/users', account);
    return connect(await admin.post(z.string(), `/api/users/${id}/api_key`, {}));
  }

  /** Waits until a member's data is safe, and until the node's main process is idle. */
  async settle(node: RunningDemoNode): Promise<void> {
    const isSafe = async () => {
      const { network, copies } = await node.status();
      return network === null || copies.atRisk.objects + copies.logEntriesAtRisk === 0;
    };
    await pollUntilTrue('replication of all data', isSafe, BENCH_STEP_TIMEOUT_MS, SAFE_POLL_MS);
    await waitForIdleCpu({ ...node.ready, signal: this.signal });
  }
}
