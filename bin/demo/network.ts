/** Runs a coordinator and nodes as separate processes for the demo, each with its own folder and loopback address. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { probeBubblewrap } from '../../node/jobs/runners/bubblewrap.js';
import { getJobSearchPath } from '../../node/toolbox/requirements/job-path.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { getLoopbackAddress } from './loopback.js';
import {
  runProgramToExit,
  type SpawnedProgram,
  type SpawnedProgramReadyMessage,
  type SpawnProgramOptions,
  spawnProgram,
} from './processes.js';
import { rejectAfterTimeout } from './waits.js';

export interface DemoInstitution {
  name: string;
  at: string;
  /** The node's loopback address. Each node needs its own, because cookies are not separated by port. */
  address: string;
}

export const DEMO_INSTITUTIONS = {
  uppsala: { name: 'Uppsala University', at: '59.86,17.64', address: getLoopbackAddress(1, 11) },
  freiburg: { name: 'University of Freiburg', at: '47.99,7.85', address: getLoopbackAddress(1, 12) },
  melbourne: { name: 'University of Melbourne', at: '-37.81,144.96', address: getLoopbackAddress(1, 13) },
} as const satisfies Record<string, DemoInstitution>;

/** A fourth institution, which is a member of the demo network for one chapter only. */
export const BASEL_INSTITUTION: DemoInstitution = {
  name: 'University of Basel',
  at: '47.56,7.58',
  address: getLoopbackAddress(1, 15),
};

const LOGS = 'logs';

export const DEMO_COORDINATOR_ADDRESS = getLoopbackAddress(1, 1);
/** Client addresses that the coordinator's location table maps to Stockholm. */
export const DEMO_STOCKHOLM_CLIENT_SUBNET = {
  network: `${getLoopbackAddress(2, 0)}/24`,
  address: getLoopbackAddress(2, 1),
  at: '59.33,18.07',
};

export interface DemoOptions {
  folder: string;
  logLevel: string;
  /** HTTP port of every process, or 0 to pick free ports. */
  port: number;
  /** Whether nodes have their own public URLs. Without them, nodes are reachable only through the network's address. */
  publicUrls?: boolean;
  /** Extra command-line arguments for every node. */
  nodeArguments?: readonly string[];
  /** Runs processes on other machines. `launcher` returns the command prefix for a node id or `coordinator`. */
  machines?: { address: string; launcher(id: string): readonly string[] };
  coordinatorArguments?: readonly string[];
  /**
   * Returns the package folder to run a process from, given a node id or `coordinator`. Undefined means this package.
   */
  packageOf?(id: string): string | undefined;
}

/** The fields of `galaxy-node status --json` that the demo reads. */
export interface DemoNodeStatus {
  network: { registered: boolean; problem: string | null } | null;
  peers: { name: string; connected: boolean }[];
  copies: {
    accepted: { objects: number; bytes: number };
    atRisk: { objects: number; bytes: number };
    logEntriesAtRisk: number;
  };
  drain: { say: string | null } | null;
  jobs: { running: number };
  volunteers?: { connected: number; cores: number };
  addresses: string[];
  fetched: { asked: number; dht: number };
}

/** One line of `galaxy-coordinator peers`. */
export interface DemoPeerListEntry {
  name: string;
  peerId: string;
  state: string;
  presence: string;
  atRiskBytes: number;
  /** Number of accounts whose home is this node. */
  accounts: number;
}

export class RunningDemoNode {
  constructor(
    readonly place: DemoInstitution,
    readonly folder: string,
    readonly program: SpawnedProgram,
    readonly ready: SpawnedProgramReadyMessage,
  ) {}

  command(...args: string[]): Promise<Record<string, unknown>> {
    return runJsonCommand('galaxy-node', [...args, '--data', this.folder]);
  }

  /** Returns the same data as `galaxy-node status --json`, without spawning a process. */
  async status(): Promise<DemoNodeStatus> {
    return (await sendControlCommand(this.folder, 'status', {})) as DemoNodeStatus;
  }
}

export class DemoCommandFailedError extends Error {
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

/**
 * Runs a command with --json and returns the parsed output.
 * @throws `DemoCommandFailedError` with the command's error code
 */
export async function runJsonCommand(
  program: 'galaxy-node' | 'galaxy-coordinator',
  args: string[],
): Promise<Record<string, unknown>> {
  const { code, stdout, stderr } = await runProgramToExit(program, [...args, '--json']);
  const last = stdout.trim().split('\n').at(-1) ?? '';
  const answer = last.startsWith('{') ? (JSON.parse(last) as Record<string, unknown>) : {};
  const error = answer.error as { code: string; message: string } | undefined;
  if (error !== undefined) throw new DemoCommandFailedError(error.code, error.message);
  if (code !== 0 && last === '') throw new DemoCommandFailedError('exit', stderr.trim());
  return answer;
}

export class DemoNetwork {
  coordinator: SpawnedProgram | undefined;
  private announced: SpawnedProgramReadyMessage | undefined;
  networkUrl = '';
  readonly nodes = new Map<string, RunningDemoNode>();
  readonly volunteers = new Map<string, SpawnedProgram>();

  constructor(private readonly options: DemoOptions) {
    mkdirSync(join(options.folder, LOGS), { recursive: true });
  }

  /** Returns the spawn options of a process. Its log is written to the demo's data folder. */
  private runOptions(id: string): SpawnProgramOptions {
    const launcher = this.options.machines?.launcher(id) ?? [];
    const packageFolder = this.options.packageOf?.(id);
    return { logFile: join(this.options.folder, LOGS, `${id}.log`), launcher, packageFolder };
  }

  folderOf(name: string): string {
    return join(this.options.folder, name);
  }

  async startCoordinator(more: string[] = []): Promise<SpawnedProgramReadyMessage> {
    const port = this.networkUrl === '' ? this.options.port : Number(new URL(this.networkUrl).port);
    const address = this.options.machines?.address ?? DEMO_COORDINATOR_ADDRESS;
    const listen = (option: string) => `${option}=["/ip4/${address}/tcp/${this.coordinatorPorts[option] ?? 0}"]`;
    this.coordinator = spawnProgram(
      'galaxy-coordinator',
      [
        'start',
        '--init',
        '--json',
        ...['--data', this.folderOf('coordinator')],
        ...['--network', 'demo'],
        ...['--listen', `${address}:${port}`],
        ...['--log-level', this.options.logLevel],
        ...['--set', listen('lobby.listen'), '--set', listen('network.listen')],
        ...[
          '--set',
          `locations=${JSON.stringify({ [DEMO_STOCKHOLM_CLIENT_SUBNET.network]: DEMO_STOCKHOLM_CLIENT_SUBNET.at })}`,
        ],
        ...(this.options.coordinatorArguments ?? []),
        ...more,
      ],
      this.runOptions('coordinator'),
    );
    const ready = await this.coordinator.ready;
    this.announced = ready;
    this.networkUrl = String(ready.networkUrl);
    // Remember the ports, so that nodes find the coordinator again after a restart.
    this.coordinatorPorts['network.listen'] = portOf(ready.addresses[0]);
    this.coordinatorPorts['lobby.listen'] = portOf((ready.lobby as string[])[0]);
    return ready;
  }

  private readonly coordinatorPorts: Record<string, number> = {};
  private bubblewrap: ReturnType<typeof probeBubblewrap> | undefined;
  private readonly peerPorts = new Map<string, number>();

  invite(name: string, at: string | undefined, expires?: string): Promise<string> {
    return runJsonCommand('galaxy-coordinator', [
      'invite',
      ...['--data', this.folderOf('coordinator'), '--name', name],
      ...(at === undefined ? [] : [`--at=${at}`]),
      ...(expires === undefined ? [] : ['--expires', expires]),
    ]).then(({ line }) => String(line));
  }

  /** Returns the peers that `galaxy-coordinator peers --json` lists, without spawning a process. */
  async peers(): Promise<DemoPeerListEntry[]> {
    const listing = await sendControlCommand(this.folderOf('coordinator'), 'peers', {});
    return (listing as { peers: DemoPeerListEntry[] }).peers;
  }

  /** Starts or restarts a node. A new node is standalone until `join` makes it a member. */
  async startNode(id: string, place: DemoInstitution, more: string[] = []): Promise<RunningDemoNode> {
    const before = this.nodes.get(id);
    const port = before === undefined ? this.options.port : new URL(before.ready.url).port;
    const peerPort = this.peerPorts.get(id) ?? 0;
    const folder = this.folderOf(id);
    this.bubblewrap ??= probeBubblewrap(getJobSearchPath());
    const hasSandbox = 'program' in (await this.bubblewrap);
    const program = spawnProgram(
      'galaxy-node',
      [
        'start',
        '--init',
        '--json',
        ...['--data', folder, '--name', place.name],
        ...['--listen', `${place.address}:${port}`],
        ...(this.options.publicUrls === false ? [] : ['--public-url', 'listen']),
        ...['--log-level', this.options.logLevel],
        ...['--set', `network.listen=["/ip4/${place.address}/tcp/${peerPort}"]`],
        // The demo has no mail server, and its visitors register without an invitation.
        ...['--set', 'allowRegistration=true'],
        // Members run installed tools only in a sandbox, but these nodes run nothing except the demo's own.
        ...(hasSandbox ? [] : ['--set', 'jobs.isolation=off']),
        ...(this.options.nodeArguments ?? []),
        ...more,
      ],
      this.runOptions(id),
    );
    const ready = await program.ready;
    const node = new RunningDemoNode(place, folder, program, ready);
    this.nodes.set(id, node);
    return node;
  }

  /** Starts a volunteer, and resolves once its sponsor has responded. */
  async startVolunteer(name: string, invitation: string, cores: number): Promise<void> {
    const limits = ['--cores', String(cores), '--no-only-on-mains'];
    const program = spawnProgram(
      'galaxy-node',
      ['volunteer', '--json', '--yes', '--data', this.folderOf(name), '--name', name, ...limits],
      { ...this.runOptions(name), input: `${invitation}\n` },
    );
    this.volunteers.set(name, program);
    await program.ready;
  }

  async join(id: string): Promise<Record<string, unknown>> {
    const node = this.node(id);
    const line = await this.invite(node.place.name, node.place.at);
    const joined = await node.command('join', line);
    // Remember the port, so that peers find the node again after a restart.
    const { addresses } = await node.status();
    this.peerPorts.set(id, portOf(addresses[0]));
    return joined;
  }

  get coordinatorReady(): SpawnedProgramReadyMessage {
    if (this.announced === undefined) throw new Error('the coordinator was never started');
    return this.announced;
  }

  /** Forgets a node that has left permanently, so that its id can be reused. */
  forget(id: string): void {
    this.nodes.delete(id);
    this.peerPorts.delete(id);
  }

  /** Stops a node gracefully and removes it from `nodes`. */
  async stopNode(id: string): Promise<void> {
    const node = this.nodes.get(id);
    if (node === undefined) return;
    await node.program.stop();
    this.nodes.delete(id);
  }

  /**
   * Gracefully stops the volunteers and nodes, then the coordinator. Processes that miss the deadline are left to
   * `killAllPrograms`.
   */
  async stop(withinMs: number): Promise<void> {
    const programs = [...this.nodes.values()].map(({ program }) => program);
    const leaving = [...this.volunteers.values()].map((program) => program.stop('SIGTERM'));
    const orderly = Promise.all([...leaving, ...programs.map((program) => program.stop())]).then(() =>
      this.coordinator?.stop(),
    );
    await rejectAfterTimeout(orderly, withinMs, 'the processes did not stop').catch(() => {});
  }

  node(id: string): RunningDemoNode {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  /** Returns the node that serves the URL, with its id. */
  nodeAt(url: string): [string, RunningDemoNode] {
    const { host } = new URL(url);
    for (const [id, node] of this.nodes) if (new URL(node.ready.url).host === host) return [id, node];
    throw new Error(`no node serves ${url}`);
  }
}

function portOf(address: string | undefined): number {
  return Number(/\/tcp\/(\d+)/.exec(address ?? '')?.[1] ?? 0);
}
