/** A cluster of Serf agents with the LAN profile. Membership events are parsed from their output. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { BenchProcess, findExecutableInPath } from '../transfer/programs.js';
import { type FailureDetectionCluster, LivenessObservations, type ObservedLiveness } from './cluster.js';

const EVENT = /EventMember(Join|Failed|Leave|Update|Reap): (\S+)/;
const SEEN: Record<string, ObservedLiveness> = {
  Join: 'alive',
  Update: 'alive',
  Failed: 'dead',
  Leave: 'left',
  Reap: 'dead',
};
const START_MS = 30_000;

export class SerfCluster implements FailureDetectionCluster {
  readonly sightings: LivenessObservations;
  readonly members: string[] = [];
  private readonly agents = new Map<string, BenchProcess>();

  constructor(signal: AbortSignal) {
    this.sightings = new LivenessObservations(signal);
  }

  static unavailable(): string | undefined {
    return findExecutableInPath('serf') === undefined ? 'serf is not installed' : undefined;
  }

  async start(count: number): Promise<void> {
    for (let index = 0; index < count; index++) {
      this.members.push(`serf-${index}`);
      await this.revive(`serf-${index}`);
    }
  }

  async crash(member: string): Promise<void> {
    this.agent(member).kill('SIGKILL');
    await this.agent(member).exited;
  }

  async leave(member: string): Promise<void> {
    this.agent(member).kill('SIGINT');
    await this.agent(member).exited;
  }

  async revive(member: string): Promise<void> {
    const index = this.members.indexOf(member);
    const address = (at: number) => `127.0.3.${at + 11}`;
    const args = ['agent', `-node=${member}`, '-profile=lan', `-bind=${address(index)}:7946`];
    args.push(`-rpc-addr=${address(index)}:7373`, '-log-level=info');
    const other = this.members.findIndex((name) => name !== member && this.agents.get(name)?.isRunning);
    if (other >= 0) args.push(`-join=${address(other)}:7946`);
    const child = spawn(findExecutableInPath('serf') as string, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    for (const output of [child.stdout, child.stderr]) {
      createInterface({ input: output }).on('line', (line) => {
        const [, event, about] = EVENT.exec(line) ?? [];
        const seen = SEEN[event ?? ''];
        if (seen !== undefined && about !== undefined) this.sightings.note(member, about, seen);
      });
    }
    const agent = new BenchProcess('serf', child, true);
    this.agents.set(member, agent);
    const others = this.members.filter((name) => name !== member && this.agents.get(name)?.isRunning);
    const begun = performance.now();
    // Also wait for the agent to report itself alive: it is then listening, and others can join it.
    await this.sightings.seenBy([member, ...others], member, ['alive'], begun, START_MS);
  }

  signal(member: string, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.agent(member).kill(signal);
  }

  async stop(): Promise<void> {
    for (const agent of this.agents.values()) agent.kill('SIGKILL');
    await Promise.all([...this.agents.values()].map((agent) => agent.exited));
  }

  private agent(member: string): BenchProcess {
    return this.agents.get(member) as BenchProcess;
  }
}
