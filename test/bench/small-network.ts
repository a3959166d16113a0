/** A coordinator and a few nodes as processes, and one user who reaches them through the network's address alone. */
import { createHash, randomFillSync } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DEMO_COORDINATOR_ADDRESS, DemoNetwork, type RunningDemoNode } from '../../bin/demo/network.js';
import { killAllPrograms } from '../../bin/demo/processes.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { pollUntilTrue } from './transfer/programs.js';

export const MiB = 2 ** 20;
/** Timeout for one benchmark step, reached only if something is broken. */
export const BENCH_STEP_TIMEOUT_MS = 600_000;
const POLL_MS = 250;

export class SmallNetwork {
  readonly user = new SimulatedUser('', { timeoutMs: BENCH_STEP_TIMEOUT_MS });
  history = '';
  readonly network: DemoNetwork;

  private constructor(
    private readonly folder: string,
    private readonly signal: AbortSignal,
    launcher: readonly string[],
  ) {
    const machines = { address: DEMO_COORDINATOR_ADDRESS, launcher: () => launcher };
    this.network = new DemoNetwork({ folder, machines, logLevel: 'info', port: 0, publicUrls: false });
  }

  /** Runs `work` on a network whose only node is the user's home, then removes all processes and files. */
  static async run<T>(
    {
      signal,
      homeArguments = [],
      coordinatorArguments = [],
      launcher = [],
    }: { signal: AbortSignal; homeArguments?: string[]; coordinatorArguments?: string[]; launcher?: string[] },
    work: (network: SmallNetwork, home: RunningDemoNode) => Promise<T>,
  ): Promise<T> {
    signal.throwIfAborted();
    const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-network-'));
    const interrupt = () => void killAllPrograms();
    signal.addEventListener('abort', interrupt);
    try {
      const small = new SmallNetwork(folder, signal, launcher);
      await small.network.startCoordinator(coordinatorArguments);
      const home = await small.addNode('Home', homeArguments);
      small.user.base = small.network.networkUrl;
      await small.user.signUp('ada@example.org', 'ada', 'a password for the bench');
      small.history = (await small.user.currentHistory()).id;
      return await work(small, home);
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      signal.removeEventListener('abort', interrupt);
      await killAllPrograms();
      await rm(folder, { recursive: true, force: true });
    }
  }

  async addNode(name: string, more: string[] = []): Promise<RunningDemoNode> {
    this.signal.throwIfAborted();
    const address = `127.0.4.${this.network.nodes.size + 11}`;
    const node = await this.network.startNode(name, { name, at: '0,0', address }, more);
    await this.network.join(name);
    return node;
  }

  /** Uploads a dataset of random content, so that no other node already has the blob. */
  async upload(mib: number): Promise<{ id: string; sha256: string }> {
    const file = join(this.folder, 'random.bin');
    const hash = createHash('sha256');
    function* blocks() {
      for (let written = 0; written < mib; written++) {
        const block = randomFillSync(Buffer.allocUnsafe(MiB));
        hash.update(block);
        yield block;
      }
    }
    await writeFile(file, blocks(), { signal: this.signal });
    const { id } = await this.user.uploadFile(this.history, file, 'random.bin', { ext: 'binary' });
    await rm(file);
    const { state, misc_info } = await this.user.waitForDataset(id, BENCH_STEP_TIMEOUT_MS);
    if (state !== 'ok') throw new Error(`the upload finished in state ${state}: ${misc_info}`);
    return { id, sha256: hash.digest('hex') };
  }

  untilSafe(node: RunningDemoNode): Promise<void> {
    const isSafe = async () => {
      const { atRisk, logEntriesAtRisk } = (await node.status()).copies;
      return atRisk.objects + logEntriesAtRisk === 0;
    };
    return pollUntilTrue('replication of all data', isSafe, BENCH_STEP_TIMEOUT_MS, POLL_MS);
  }
}
