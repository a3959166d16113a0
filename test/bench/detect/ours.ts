/** A cluster of node processes with a coordinator. Each node's view of its peers is polled several times a second. */

import { availableParallelism } from 'node:os';
import { DemoNetwork } from '../../../bin/demo/network.js';
import { killAllPrograms } from '../../../bin/demo/processes.js';
import { type Cancel, sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { pollUntilTrue } from '../transfer/programs.js';
import { type FailureDetectionCluster, LivenessObservations } from './cluster.js';

const POLL_MS = 100;
const START_MS = 120_000;

interface Status {
  network: { registered: boolean } | null;
  peers: { name: string; kind: string; liveness: 'alive' | 'suspect' | 'dead' | 'left' | null }[];
}

export class GalaxyNodeCluster implements FailureDetectionCluster {
  readonly sightings: LivenessObservations;
  readonly members: string[] = [];
  private readonly network: DemoNetwork;
  private readonly registered = new Map<string, boolean>();
  private readonly watched = new Map<string, Cancel>();

  constructor(
    folder: string,
    private readonly interrupted: AbortSignal,
  ) {
    this.sightings = new LivenessObservations(interrupted);
    const nodeArguments = ['--set', 'jobs.slots=1'];
    this.network = new DemoNetwork({ folder, logLevel: 'info', port: 0, publicUrls: false, nodeArguments });
  }

  async start(count: number): Promise<void> {
    await this.network.startCoordinator();
    this.members.push(...Array.from({ length: count }, (_, index) => `Institution ${index}`));
    const startSlots = new Semaphore(availableParallelism());
    const starts = this.members.map((name, index) =>
      startSlots.run(async () => {
        this.interrupted.throwIfAborted();
        await this.network.startNode(name, { name, at: '0,0', address: `127.0.4.${index + 11}` });
        await this.network.join(name);
      }),
    );
    // Let every start settle first, so that after a failure no node is still starting during the cleanup.
    await Promise.allSettled(starts);
    await Promise.all(starts);
    for (const name of this.members) this.watch(name);
    await this.settled();
  }

  /** Kills the coordinator and waits until all nodes have noticed. */
  async endCoordinator(): Promise<void> {
    await this.network.coordinator?.killGroup();
    await pollUntilTrue(
      "detection of the coordinator's failure",
      async () => this.running.every((name) => !this.registered.get(name)),
      START_MS,
    );
    await this.settled();
  }

  async crash(member: string): Promise<void> {
    this.unwatch(member);
    await this.network.node(member).program.killGroup();
  }

  async leave(member: string): Promise<void> {
    this.unwatch(member);
    await this.network.node(member).program.stop();
  }

  async revive(member: string): Promise<void> {
    await this.network.startNode(member, this.network.node(member).place);
    this.watch(member);
    await this.settled();
  }

  signal(member: string, signal: 'SIGSTOP' | 'SIGCONT'): void {
    process.kill(-(this.network.node(member).program.child.pid as number), signal);
  }

  async stop(): Promise<void> {
    for (const member of this.members) this.unwatch(member);
    await killAllPrograms();
  }

  private get running(): string[] {
    return [...this.watched.keys()];
  }

  private async settled(): Promise<void> {
    const begun = systemClock.monotonic();
    for (const about of this.running) {
      const others = this.running.filter((name) => name !== about);
      await this.sightings.seenBy(others, about, ['alive'], begun, START_MS);
    }
  }

  private watch(member: string): void {
    let isOver = false;
    this.watched.set(member, () => {
      isOver = true;
    });
    const poll = async () => {
      while (!isOver) {
        // A suspended node responds late; the request to a killed node fails.
        const status = (await this.network
          .node(member)
          .status()
          .catch(() => undefined)) as Status | undefined;
        if (isOver) return;
        if (status !== undefined) this.note(member, status);
        await sleep(systemClock, POLL_MS);
      }
    };
    void poll();
  }

  private note(by: string, { network, peers }: Status): void {
    this.registered.set(by, network?.registered ?? false);
    for (const { name, kind, liveness } of peers) {
      if (kind !== 'node' || liveness === null) continue;
      this.sightings.note(by, name, liveness === 'suspect' ? 'alive' : liveness);
    }
  }

  private unwatch(member: string): void {
    this.watched.get(member)?.();
    this.watched.delete(member);
  }
}
