/**
 * What must hold after each step, also while machines are down and lines are cut. It looks at the disks themselves, so
 * nothing that a node says can mislead it. It remembers where it found each thing, and looks there first.
 */
import { BLOB_CONTENT_NAMESPACE } from '../../protocol/blobs/blob-index.js';
import { LOG_NAMESPACE } from '../../protocol/log/namespaces.js';
import type { Chance } from './chance.js';
import { Broken } from './checks.js';
import type { Machine } from './machine.js';
import type { World } from './world.js';

/** A process of these worlds needs some dozens. More are a leak. */
const TIMERS_MAX = 500;
const COPIES = 2;

interface Kept {
  what: string;
  at?: Machine | undefined;
}

interface Damage {
  machine: Machine;
  whole: Buffer;
  since: number;
}

export class Watch {
  /** The first promise that was found broken. */
  broken: Broken | undefined;
  /** If set, a reported violation does not end the world, so that one run shows several. */
  keepsGoing = false;
  /** The first reported violation of each promise. */
  readonly findings = new Map<string, string>();
  /** What was on the disks that were lost since everything was last safe. Nodes may still count on them. */
  lost: Pick<Machine, 'hasRow' | 'hasBlob'>[] = [];
  /** Each blob is damaged once at most. */
  readonly damaged = new Map<string, Damage>();
  /** For each segment the row of its last entry that a user was told of. */
  private readonly entries = new Map<string, Kept & { row: string }>();
  /** Blobs that users have seen, with the datasets that need them. */
  private readonly blobs = new Map<string, Kept & { datasets: Set<string> }>();
  private isDue = false;

  constructor(private readonly world: Pick<World, 'machines' | 'time' | 'network'>) {}

  acknowledged(user: string, segment: string, row: string): void {
    this.entries.set(segment, { what: `the entry ${row} of ${user}`, row });
  }

  /** The account's entries may disappear. Its bytes are still watched. */
  erased(account: string): void {
    for (const [segment, { row }] of this.entries) if (row.startsWith(account)) this.entries.delete(segment);
  }

  seen(what: string, dataset: string, blob: string): void {
    const kept = this.blobs.get(blob) ?? { what: `the bytes of ${what}`, datasets: new Set() };
    this.blobs.set(blob, kept);
    kept.datasets.add(dataset);
  }

  purged(dataset: string, blob: string): void {
    const kept = this.blobs.get(blob);
    kept?.datasets.delete(dataset);
    if (kept?.datasets.size === 0) this.blobs.delete(blob);
  }

  report(broken: Broken): void {
    if (!this.findings.has(broken.promise)) this.findings.set(broken.promise, broken.what);
    if (!this.keepsGoing) this.broken ??= broken;
  }

  /** Waits for a check, and reports the promise that it finds broken. */
  async checking(check: Promise<void>): Promise<void> {
    try {
      await check;
    } catch (error) {
      if (!(error instanceof Broken)) throw error;
      this.report(error);
    }
  }

  calledSafe(node: Machine, what: string, blob: string, rows: readonly string[]): void {
    const others = [...this.world.machines.filter((one) => one !== node), ...this.lost];
    const having = [
      others.filter((one) => one.hasBlob(blob) || this.damaged.get(blob)?.machine === one),
      ...rows.map((row) => others.filter((one) => one.hasRow(LOG_NAMESPACE.entry, row))),
    ];
    const least = Math.min(...having.map(({ length }) => length));
    if (least >= COPIES) return;
    const said = `${node.name} calls ${what} safe, and ${least} others have all of it`;
    this.broken ??= new Broken('nothing called safe is lost with a machine', said, [node.name]);
  }

  /** The node has its receipt, and its disk is still there. */
  drained(node: Machine): void {
    const sole = this.missing(this.world.machines.filter((one) => one !== node));
    if (sole === undefined) return;
    this.broken ??= new Broken('a drained node holds nothing sole', `only ${node.name} has ${sole.what}`, [node.name]);
  }

  /** Blobs that the machine and two others have. */
  damageable(machine: Machine): string[] {
    const { machines } = this.world;
    return [...this.blobs.keys()].filter((blob) => {
      if (this.damaged.has(blob) || !machine.hasFile(blob)) return false;
      // After a power cut its file may be empty until the next start.
      if (!machine.isRunning && machine.hasRow(BLOB_CONTENT_NAMESPACE, blob)) return false;
      return machines.filter((one) => one.hasBlob(blob)).length > COPIES;
    });
  }

  damage(machine: Machine, blob: string, chance: Chance): void {
    this.damaged.set(blob, { machine, whole: machine.flipBit(blob, chance), since: this.world.time.now });
  }

  /** Whether its file of the blob is there and wrong. */
  isWrongAt(machine: Machine, blob: string): boolean {
    const whole = this.damaged.get(blob)?.whole;
    return whole !== undefined && machine.readBlob(blob)?.equals(whole) === false;
  }

  hasLastWholeCopy(machine: Machine): boolean {
    const others = this.world.machines.filter((one) => one !== machine);
    return [...this.damaged.keys()].some((blob) => !others.some((one) => this.isWholeAt(one, blob)));
  }

  /** A step is told while it happens, so the look waits for its end. */
  afterStep(): void {
    if (this.isDue) return;
    this.isDue = true;
    this.world.time.after(0, () => {
      this.isDue = false;
      this.broken ??= this.look();
    });
  }

  private look(): Broken | undefined {
    const { machines, network } = this.world;
    const lost = this.missing(machines);
    if (lost !== undefined) {
      const promise = 'row' in lost ? 'nothing acknowledged is lost' : 'no last good copy is deleted';
      return new Broken(promise, `no disk has ${lost.what}`, lost.at ? [lost.at.name] : []);
    }
    const leaking = machines.find(({ timers }) => timers > TIMERS_MAX);
    if (leaking) return new Broken('limits hold', `${leaking.name} has ${leaking.timers} timers`, [leaking.name]);
    return network.excess === undefined ? undefined : new Broken('limits hold', network.excess);
  }

  private missing(machines: readonly Machine[]): Kept | undefined {
    const isKept = (kept: Kept, has: (machine: Machine) => boolean) => {
      if (kept.at !== undefined && machines.includes(kept.at) && has(kept.at)) return true;
      const at = machines.find(has);
      kept.at = at ?? kept.at;
      return at !== undefined;
    };
    for (const kept of this.entries.values()) {
      if (!isKept(kept, (machine) => machine.hasRow(LOG_NAMESPACE.entry, kept.row))) return kept;
    }
    for (const [blob, kept] of this.blobs) if (!isKept(kept, (machine) => this.isWholeAt(machine, blob))) return kept;
    return undefined;
  }

  private isWholeAt(machine: Machine, blob: string): boolean {
    return machine.hasBlob(blob) && !this.isWrongAt(machine, blob);
  }
}
