/**
 * Checks the invariants that must hold after every step, even during crashes and partitions. Inspects the disks
 * directly instead of trusting the nodes, and caches where each item was last found.
 */
import { SMALL_BLOB_CONTENT_DB_NAMESPACE } from '../../protocol/blobs/blob-index.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../protocol/log/namespaces.js';
import { InvariantViolation } from './checks.js';
import type { SimMachine } from './machine.js';
import type { SimRandom } from './random.js';
import type { SimCluster } from './world.js';

/** Number of pending timers above which a process counts as leaking. A few dozen are normal. */
const TIMERS_MAX = 500;
const COPIES = 2;

interface TrackedItem {
  what: string;
  at?: SimMachine | undefined;
}

interface Damage {
  machine: SimMachine;
  whole: Buffer;
  since: number;
}

export class InvariantMonitor {
  /** The first invariant violation found. */
  broken: InvariantViolation | undefined;
  /** Whether the simulation continues after a reported violation, so that one run can show several. */
  keepsGoing = false;
  /** The first reported violation of each invariant. */
  readonly findings = new Map<string, string>();
  /** Snapshots of the disks lost since all data was last safe. Nodes may still count these as holders. */
  lost: Pick<SimMachine, 'hasRow' | 'hasBlob'>[] = [];
  /** Deliberately corrupted blobs, by id. Each blob is corrupted at most once. */
  readonly damaged = new Map<string, Damage>();
  /** Store key of the last acknowledged entry of each segment. */
  private readonly entries = new Map<string, TrackedItem & { row: string }>();
  /** Blobs that users have seen, with the datasets that need them. */
  private readonly blobs = new Map<string, TrackedItem & { datasets: Set<string> }>();
  private isDue = false;

  constructor(private readonly world: Pick<SimCluster, 'machines' | 'volunteers' | 'time' | 'network'>) {}

  acknowledged(user: string, segment: string, row: string): void {
    this.entries.set(segment, { what: `the entry ${row} of ${user}`, row });
  }

  /** Stops monitoring an erased account's log entries. Its blobs are still monitored. */
  erased(account: string): void {
    for (const [segment, { row }] of this.entries) if (row.startsWith(account)) this.entries.delete(segment);
  }

  seen(what: string, dataset: string, blob: string): void {
    const item = this.blobs.get(blob) ?? { what: `the content of ${what}`, datasets: new Set() };
    this.blobs.set(blob, item);
    item.datasets.add(dataset);
  }

  purged(dataset: string, blob: string): void {
    const item = this.blobs.get(blob);
    item?.datasets.delete(dataset);
    if (item?.datasets.size === 0) this.blobs.delete(blob);
  }

  report(broken: InvariantViolation): void {
    if (!this.findings.has(broken.promise)) this.findings.set(broken.promise, broken.what);
    if (!this.keepsGoing) this.broken ??= broken;
  }

  /** Awaits a check, and reports any invariant violation that it throws. */
  async checking(check: Promise<void>): Promise<void> {
    try {
      await check;
    } catch (error) {
      if (!(error instanceof InvariantViolation)) throw error;
      this.report(error);
    }
  }

  calledSafe(node: SimMachine, what: string, blob: string, rows: readonly string[]): void {
    const others = [...this.world.machines.filter((one) => one !== node), ...this.lost];
    const having = [
      others.filter((one) => one.hasBlob(blob) || this.damaged.get(blob)?.machine === one),
      ...rows.map((row) => others.filter((one) => one.hasRow(ACCOUNT_LOG_DB_NAMESPACES.entry, row))),
    ];
    const least = Math.min(...having.map(({ length }) => length));
    if (least >= COPIES) return;
    const message = `${node.name} reports ${what} as safe, but only ${least} other machines have a full copy`;
    this.broken ??= new InvariantViolation('nothing called safe is lost with a machine', message, [node.name]);
  }

  /** Checks that a node with a drain receipt holds no data that others lack. Call it before the disk is wiped. */
  drained(node: SimMachine): void {
    const sole = this.findMissing(this.world.machines.filter((one) => one !== node));
    if (sole === undefined) return;
    this.broken ??= new InvariantViolation('a drained node holds no last copy', `only ${node.name} has ${sole.what}`, [
      node.name,
    ]);
  }

  /** Returns the blobs that may be corrupted on the machine, because at least two other machines have them. */
  damageable(machine: SimMachine): string[] {
    const { machines } = this.world;
    return [...this.blobs.keys()].filter((blob) => {
      if (this.damaged.has(blob) || !machine.hasFile(blob)) return false;
      // After a power failure, a small blob's file may be empty until the next start.
      if (!machine.isRunning && machine.hasRow(SMALL_BLOB_CONTENT_DB_NAMESPACE, blob)) return false;
      return machines.filter((one) => one.hasBlob(blob)).length > COPIES;
    });
  }

  damage(machine: SimMachine, blob: string, chance: SimRandom): void {
    this.damaged.set(blob, { machine, whole: machine.flipBit(blob, chance), since: this.world.time.now });
  }

  /** Whether the machine has a corrupt copy of the blob. */
  isWrongAt(machine: SimMachine, blob: string): boolean {
    const whole = this.damaged.get(blob)?.whole;
    return whole !== undefined && machine.readBlob(blob)?.equals(whole) === false;
  }

  hasLastWholeCopy(machine: SimMachine): boolean {
    const others = this.world.machines.filter((one) => one !== machine);
    return [...this.damaged.keys()].some((blob) => !others.some((one) => this.isIntactAt(one, blob)));
  }

  /** Schedules a check. It is deferred because a step is traced while still in progress. */
  afterStep(): void {
    if (this.isDue) return;
    this.isDue = true;
    this.world.time.after(0, () => {
      this.isDue = false;
      this.broken ??= this.findViolation();
    });
  }

  private findViolation(): InvariantViolation | undefined {
    const { machines, volunteers, network } = this.world;
    const lost = this.findMissing(machines);
    if (lost !== undefined) {
      const promise = 'row' in lost ? 'nothing acknowledged is lost' : 'no last good copy is deleted';
      return new InvariantViolation(promise, `no disk has ${lost.what}`, lost.at ? [lost.at.name] : []);
    }
    const leaking = [...machines, ...volunteers.machines].find(({ timers }) => timers > TIMERS_MAX);
    if (leaking)
      return new InvariantViolation('limits hold', `${leaking.name} has ${leaking.timers} timers`, [leaking.name]);
    return network.excess === undefined ? undefined : new InvariantViolation('limits hold', network.excess);
  }

  private findMissing(machines: readonly SimMachine[]): TrackedItem | undefined {
    const isKept = (item: TrackedItem, has: (machine: SimMachine) => boolean) => {
      if (item.at !== undefined && machines.includes(item.at) && has(item.at)) return true;
      const at = machines.find(has);
      item.at = at ?? item.at;
      return at !== undefined;
    };
    for (const item of this.entries.values()) {
      if (!isKept(item, (machine) => machine.hasRow(ACCOUNT_LOG_DB_NAMESPACES.entry, item.row))) return item;
    }
    for (const [blob, item] of this.blobs) if (!isKept(item, (machine) => this.isIntactAt(machine, blob))) return item;
    return undefined;
  }

  private isIntactAt(machine: SimMachine, blob: string): boolean {
    return machine.hasBlob(blob) && !this.isWrongAt(machine, blob);
  }
}
