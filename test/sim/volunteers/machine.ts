/**
 * A simulated machine that runs a complete volunteer (node/app/volunteer.ts), except for its sandbox and control
 * socket. It starts with its sponsor's tools and genomes.
 */

import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createVolunteer, type GalaxyVolunteer } from '../../../node/app/volunteer.js';
import { PROBE_TEXT } from '../../../node/jobs/volunteers/probe-job.js';
import type { VolunteerRecord } from '../../../node/jobs/volunteers/registry.js';
import type { MachineReadings, VolunteerConditions } from '../../../node/volunteer/conditions.js';
import { readVolunteerEnrolment } from '../../../node/volunteer/folder.js';
import { createVolunteerOptions } from '../../../node/volunteer/options.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import type { P2pHostFactory } from '../../../protocol/runtime/p2p/create-host.js';
import { p2pHostErrors } from '../../../protocol/runtime/p2p/host-errors.js';
import type { NodeKey } from '../../../protocol/trust/identity.js';
import type { VolunteerInvitation } from '../../../protocol/trust/volunteer-invitation.js';
import { computeTextBlobId, SimExecutor } from '../executor.js';
import { type SimEnvironment, SimMachine, type SimProcess, SimUnavailableError } from '../machine.js';
import type { SimHost } from '../network.js';
import { initSimDataFolder, type NodeMachine } from '../node-machine.js';
import type { SimRandom } from '../random.js';
import { referenceDisk } from '../reference-disk.js';

/** Differs from a node's, so that the checks of results notice a volunteer's failure that reaches a user. */
const BROKEN_PROGRAM_EXIT_CODE = 126;
const DIAL_MS = 15_000;

export interface VolunteerSetup {
  cores?: number;
  conditions?: VolunteerConditions;
  /** Whether the machine flips a byte in every output. */
  lies?: boolean;
  /** Whether its lies spare probes, as those of one broken program do. */
  passesProbes?: boolean;
  /** The ids of the tools whose program does not start on this machine. */
  failingTools?: readonly string[];
}

/** An output with a flipped byte. */
export interface WrongOutput {
  job: string;
  blob: string;
  /** What the tool wrote. */
  rightText: string;
  at: number;
}

export class VolunteerMachine extends SimMachine {
  /** Can be set at any time. `setup.lies` tells whether the machine has lied from the start. */
  lies: boolean;
  /** Whether its lies are empty outputs, such as a missing program may cause. */
  isMute = false;
  /** What the machine reports about its power and use. */
  readings: MachineReadings = {};
  readonly wrongOutputs: WrongOutput[] = [];
  /** Fixed duration for jobs that start on this machine. Random if undefined. */
  runMs: number | undefined;
  /** Called when the volunteer exits by itself, because it has finished or its sponsor has rejected it. */
  onEnd: (problem: Error | undefined) => void = () => {};
  private volunteer: GalaxyVolunteer | undefined;

  constructor(
    name: string,
    readonly key: NodeKey,
    readonly sponsor: NodeMachine,
    private readonly invitation: VolunteerInvitation,
    world: SimEnvironment,
    chance: SimRandom,
    readonly setup: VolunteerSetup = {},
  ) {
    super(name, '', world, chance);
    this.lies = setup.lies ?? false;
    initSimDataFolder(this.folder, 'node', key, chance, { isVolunteer: true });
    const tables = join(sponsor.folder, 'tool-data');
    if (existsSync(tables)) cpSync(tables, join(this.folder, 'tool-data'), { recursive: true });
  }

  /** The volunteer's program. Throws unless it has finished starting. */
  get running(): GalaxyVolunteer {
    if (this.volunteer === undefined) throw new SimUnavailableError(`${this.name} is not running`);
    return this.volunteer;
  }

  get hasStarted(): boolean {
    return this.volunteer !== undefined;
  }

  /** What the sponsor knows of this machine. Undefined also while the sponsor is not serving. */
  get record(): VolunteerRecord | undefined {
    const { sponsor, key } = this;
    return sponsor.isServing ? sponsor.services.domain.volunteers.registry.get(key.peerId) : undefined;
  }

  /** Whether the machine has stored that its sponsor accepted the invitation. */
  get isEnrolled(): boolean {
    return readVolunteerEnrolment(DataFolder.open(this.folder, 'node')) !== undefined;
  }

  /** Returns the path and the content of every file in the data folder. */
  listFiles(): string[] {
    return readdirSync(this.folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
      .map((path) => `${path}\n${readFileSync(path, 'latin1')}`);
  }

  async start(): Promise<void> {
    const process = await this.begin();
    const { cores = 2, failingTools } = this.setup;
    const surroundings = this.surroundings(process);
    const options = createVolunteerOptions({
      name: this.name,
      cores,
      ...this.setup.conditions,
      'storage.minFreeBytes': 0,
      'tools.folders': this.sponsor.toolFolders,
    });
    const creating = createVolunteer(
      {
        options,
        folder: DataFolder.open(this.folder, 'node'),
        ...(!this.isEnrolled && { invitation: this.invitation }),
      },
      {
        ...surroundings,
        bundledTools: false,
        referenceDisk,
        machine: { size: { cores: 8, memoryMb: 2 ** 16 }, read: async () => this.readings },
        createHost: this.withWebSocket(surroundings.createHost, process),
        createControl: () => ({}),
        createExecutor: (_deps, { slots }) =>
          new SimExecutor(
            { clock: process.clock, chance: this.chance },
            {
              slots,
              runMs: () => this.runMs,
              failingTools: new Set(failingTools),
              brokenExitCode: BROKEN_PROGRAM_EXIT_CODE,
              distort: (job, text) => (this.lies ? this.falsify(job, text) : text),
            },
          ),
      },
    );
    const volunteer = await process.answer(creating);
    await process.answer(volunteer.start());
    this.volunteer = volunteer;
    const exit = (problem?: Error) => {
      if (process.isGone) return;
      this.end(true);
      this.onEnd(problem);
    };
    volunteer.done.then(() => exit(), exit);
  }

  /** Simulates SIGTERM: the volunteer returns its jobs and exits, which calls `onEnd`. */
  async stop(): Promise<void> {
    const { process, running } = this;
    await process?.answer(running.stop()).catch((error: unknown) => {
      if (!process.isGone) throw error;
    });
  }

  /** Simulates a suspended machine: no timer fires and no message passes. Returns the function that wakes it. */
  freeze(): () => void {
    const thaw = this.process?.clock.freeze();
    const reconnect = this.cutOff();
    return () => {
      reconnect();
      thaw?.();
    };
  }

  /** Partitions the machine from its sponsor. Returns the function that heals the partition. */
  cutOff(direction: 'both' | 'outgoing' | 'incoming' = 'both'): () => void {
    const { network } = this.world;
    const [own, sponsor] = [this.name, this.sponsor.name];
    if (direction !== 'incoming') network.cut(own, sponsor);
    if (direction !== 'outgoing') network.cut(sponsor, own);
    return () => {
      network.mend(own, sponsor);
      network.mend(sponsor, own);
    };
  }

  protected override end(notifiesPeers: boolean): void {
    super.end(notifiesPeers);
    this.volunteer = undefined;
  }

  private falsify(job: string, rightText: string): string {
    if (this.setup.passesProbes && rightText === PROBE_TEXT) return rightText;
    const bytes = Buffer.from(rightText);
    const at = this.chance.int(0, bytes.length);
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    const text = this.isMute ? '' : bytes.toString();
    this.wrongOutputs.push({ job, blob: computeTextBlobId(text), rightText, at: this.world.time.now });
    return text;
  }

  /** Replaces the dial, because the sponsor's host for volunteers listens nowhere: its web server hands it sockets. */
  private withWebSocket(createHost: P2pHostFactory, { clock }: SimProcess): P2pHostFactory {
    const { name, sponsor, world } = this;
    const { network } = world;
    return async (...given) => {
      const host = (await createHost(...given)) as SimHost;
      host.connect = async (peer, _addresses, signal) => {
        const unreachable = (reason: string) => p2pHostErrors('unreachable', { peer, reason });
        await sleep(clock, 4 * network.delay(), signal);
        if (!network.passes(name, sponsor.name) || !network.passes(sponsor.name, name)) {
          await sleep(clock, DIAL_MS, signal);
          throw unreachable('the connection timed out');
        }
        if (!sponsor.isServing) throw unreachable('the connection was refused');
        const { volunteers, volunteerHost } = sponsor.services.domain;
        if (!volunteers.admits(host.peerId)) throw p2pHostErrors('refused', { peer });
        network.join(host, (await volunteerHost.open()) as SimHost);
      };
      return host;
    };
  }
}
