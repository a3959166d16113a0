/** A coordinator and many nodes as processes with default options, and what their logs say about each other. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { DemoNetwork, type RunningDemoNode } from '../../../bin/demo/network.js';
import { killAllPrograms, type SpawnedProgram } from '../../../bin/demo/processes.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { startCpuCounter } from '../process-tree.js';
import { percentile } from '../rows.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { pollUntilTrue } from '../transfer/programs.js';

const POLL_MS = 1000;
const HOSTS_PER_SUBNET = 200;

export interface LivenessVerdicts {
  /** Times that the coordinator or a member declared a node dead. */
  deaths: number;
  /** Times that one of them suspected a node, or stopped sending users to it. */
  suspicions: number;
}

export class LargeNetwork {
  readonly demo: DemoNetwork;
  readonly ids: string[] = [];

  constructor(
    folder: string,
    readonly signal: AbortSignal,
    packageFolder?: string,
  ) {
    const packageOf = () => packageFolder;
    this.demo = new DemoNetwork({ folder, logLevel: 'info', port: 0, publicUrls: false, packageOf });
  }

  /** Runs `work` with this build, or the one in `packageFolder`. Then removes all processes and files. */
  static async run<T>(
    signal: AbortSignal,
    work: (network: LargeNetwork) => Promise<T>,
    packageFolder?: string,
  ): Promise<T> {
    signal.throwIfAborted();
    const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-network-'));
    const interrupt = () => void killAllPrograms();
    signal.addEventListener('abort', interrupt);
    try {
      return await work(new LargeNetwork(folder, signal, packageFolder));
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      signal.removeEventListener('abort', interrupt);
      await killAllPrograms();
      await rm(folder, { recursive: true, force: true, maxRetries: 5 });
    }
  }

  get programs(): SpawnedProgram[] {
    const nodes = [...this.demo.nodes.values()].map(({ program }) => program);
    return this.demo.coordinator === undefined ? nodes : [this.demo.coordinator, ...nodes];
  }

  /** Starts a node that is not a member yet. */
  async addNode(): Promise<string> {
    this.signal.throwIfAborted();
    const index = this.ids.length;
    const id = `Site-${index + 1}`;
    this.ids.push(id);
    const address = getLoopbackAddress(4 + Math.floor(index / HOSTS_PER_SUBNET), 11 + (index % HOSTS_PER_SUBNET));
    const at = `${((index * 17) % 110) - 45},${((index * 67) % 340) - 170}`;
    await this.demo.startNode(id, { name: id, at, address });
    return id;
  }

  /** Lets nodes join one after another. */
  async growTo(count: number): Promise<void> {
    if (this.demo.coordinator === undefined) await this.demo.startCoordinator();
    while (this.ids.length < count) await this.demo.join(await this.addNode());
  }

  restartNode(id: string): Promise<RunningDemoNode> {
    this.signal.throwIfAborted();
    return this.demo.startNode(id, this.demo.node(id).place);
  }

  /** Kills every program and starts them all at once. Returns when they were started, once all are ready. */
  async restartAll(): Promise<number> {
    await Promise.all(this.programs.map((program) => program.killGroup()));
    const startedAt = systemClock.monotonic();
    const starts = [
      this.demo.coordinator && this.demo.startCoordinator(),
      ...this.ids.map((id) => this.restartNode(id)),
    ];
    await Promise.all(starts);
    return startedAt;
  }

  untilServing(ids = [...this.demo.nodes.keys()]): Promise<void> {
    const doAllServe = async () => {
      this.signal.throwIfAborted();
      const peers = await this.demo.peers();
      const serving = peers.filter(({ state, presence }) => state === 'serving' && presence === 'alive');
      return ids.every((id) => serving.some(({ name }) => name === id));
    };
    return pollUntilTrue(
      `the registration of ${ids.length === 1 ? ids[0] : 'all nodes'}`,
      doAllServe,
      BENCH_STEP_TIMEOUT_MS,
      POLL_MS,
    );
  }

  /** Returns the CPU time of the median node and of the coordinator, in ms per second, with their child processes. */
  async measureCpu(ms: number): Promise<{ node: number; coordinator: number }> {
    const counters = this.programs.map(({ child }) => startCpuCounter([child.pid as number]));
    const since = systemClock.monotonic();
    await sleep(systemClock, ms, this.signal);
    const seconds = (systemClock.monotonic() - since) / 1000;
    const [coordinator = 0, ...nodes] = counters.map((read) => read() / seconds);
    return { node: percentile(nodes, 0.5), coordinator };
  }

  /** Counts the verdicts that the running programs have logged since their start. */
  countVerdicts(): LivenessVerdicts {
    const lines = this.programs.flatMap(({ errors }) => errors);
    const count = (pattern: RegExp) => lines.filter((line) => pattern.test(line)).length;
    return {
      deaths: count(/"(to|status)":"dead"/),
      suspicions: count(/"to":"suspect"|"status":"silent"/),
    };
  }
}
