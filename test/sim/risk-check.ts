/**
 * Compares what the nodes and the coordinator report as at risk or lost with what is on the disks. The network must be
 * quiet, but may have nodes that are paused, down or revoked.
 */
import { getConfirmedFailureDomains } from '../../node/network/replication/ledger.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../protocol/log/namespaces.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { addAmounts } from '../../protocol/risk/amount.js';
import type { RiskFinding, RiskState } from '../../protocol/risk/assessment.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { InvariantViolation } from './checks.js';
import type { SimMachine } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { SimUser } from './user.js';
import type { SimCluster } from './world.js';

const NOTHING_LEFT_OUT = 'nothing at risk is left out';
const NOTHING_TWICE = 'nothing at risk is counted twice';

const QUIET_MS = 20_000;

export async function checkRiskReports(world: SimCluster): Promise<void> {
  const disks = new Disks(world);
  for (const node of world.nodes) {
    checkOnlyCopies(disks, node);
    if (!disks.isReachable(node)) continue;
    await checkShare(disks, node);
    await checkUsersAreTold(disks, node);
  }
}

/**
 * Leaves a user's changes and a file on her home only, and checks the reports before and after her account has moved.
 * The network is not repaired afterwards, so this ends a run.
 */
export async function strandAndCheck(world: SimCluster, users: readonly SimUser[], kills: boolean): Promise<void> {
  const homeOf = ({ account = '' }: SimUser) => world.nodes.find((node) => node.isHomeOf(account));
  const user = users.find((one) => one.account !== undefined && !one.isLocalOnly && homeOf(one));
  const home = user && homeOf(user);
  const next = world.nodes.find((node) => node !== home && node.isServing);
  if (user === undefined || home === undefined || next === undefined) return;
  // Quotas and placement rules may reject a step, and the reports must be right either way.
  const attempt = (work: Promise<unknown>) =>
    world.until(work.catch((error: unknown) => (isDomainError(error) ? undefined : Promise.reject(error))));
  world.trace.step(`${home.name} pauses replication, and ${kills ? 'is killed' : 'hands a user over'}`);
  await world.until(home.command('option', { name: 'replication.paused', value: true }));
  await attempt(user.newHistory().then(() => user.upload([...user.memory.histories.keys()].at(-1) as string)));
  await world.pass(QUIET_MS);
  await checkRiskReports(world);
  if (kills) home.kill();
  await world.pass(5000);
  await attempt(world.coordinator.running.rehome({ login: user.name }, next.key.peerId));
  await world.pass(QUIET_MS);
  await checkRiskReports(world);
}

/** The coordinator and the node itself must name everything that only this node has, and revoking it must ask. */
function checkOnlyCopies(disks: Disks, node: NodeMachine): void {
  const files = disks.listOnlyFiles(node);
  const truth = {
    changes: [...disks.countOnlyChanges(node).values()].reduce((sum, count) => sum + count, 0),
    objects: files.length,
    bytes: files.reduce((sum, blob) => sum + (node.readBlob(blob)?.length ?? 0), 0),
  };
  if (truth.changes + truth.objects === 0) return;
  const isRevoked = disks.isRevoked(node);
  const state: RiskState = isRevoked ? 'lost' : node.isRunning ? 'only-copy' : 'unavailable';
  const reports: Record<string, RiskFinding[]> = { 'the coordinator': disks.rowOf(node)?.risk.findings ?? [] };
  if (state === 'only-copy') reports['the node'] = node.services.status.report({ admin: true }).risk.findings;
  for (const [reporter, findings] of Object.entries(reports)) {
    const said = addAmounts(...findings.filter((one) => one.state === state).map(({ amount }) => amount));
    if (said.changes >= truth.changes && said.objects >= truth.objects && said.bytes >= truth.bytes) continue;
    const what = `only ${node.name} has ${JSON.stringify(truth)}, but ${reporter} reports ${JSON.stringify(said)} as ${state}`;
    throw new InvariantViolation(NOTHING_LEFT_OUT, what, [node.name]);
  }
  if (!isRevoked && !disks.world.coordinator.running.previewRevocation(node.key.peerId).needsConfirmation)
    throw new InvariantViolation(NOTHING_LEFT_OUT, `${node.name} can be revoked without confirmation`, [node.name]);
}

/** A running node's row must count neither the files of other homes nor those that only an absent node has. */
async function checkShare(disks: Disks, node: NodeMachine): Promise<void> {
  const { ledger, replication } = node.parts;
  const { copies } = replication.status();
  const domainOf = replication.blobDomains();
  const needs = disks.listNeeds(node);
  let bytesMax = 0;
  for (const [blob, tracked] of await disks.world.until(Array.fromAsync(ledger.tracked()))) {
    const accounts = [...(needs.get(blob) ?? [])];
    const hasMoved = accounts.length > 0 && accounts.every((account) => disks.hasMovedFrom(node, account));
    if (!hasMoved && disks.canBeRead(blob) && getConfirmedFailureDomains(tracked, domainOf).size < copies)
      bytesMax += tracked.size;
  }
  const bytes = disks.rowOf(node)?.atRiskBytes ?? 0;
  if (bytes > bytesMax)
    throw new InvariantViolation(NOTHING_TWICE, `${node.name} counts ${bytes} bytes, but has ${bytesMax}`, [node.name]);
}

/** Each user must be told of the files and changes that no reachable machine has. */
async function checkUsersAreTold(disks: Disks, home: NodeMachine): Promise<void> {
  const missing = new Map<string, { objects: number; hasChanges: boolean }>();
  const of = (account: string) => missing.getOrInsert(account, { objects: 0, hasChanges: false });
  for (const [blob, accounts] of disks.listNeeds(home)) {
    if (disks.canBeRead(blob)) continue;
    for (const account of accounts) if (disks.isHome(home, account)) of(account).objects += 1;
  }
  for (const absent of disks.world.nodes.filter((node) => !disks.isReachable(node))) {
    for (const account of disks.countOnlyChanges(absent).keys())
      if (disks.isHome(home, account) && !disks.isLocalOnly(account)) of(account).hasChanges = true;
  }
  for (const [account, { objects, hasChanges }] of missing) {
    const ask = () => home.services.status.report({ admin: false, account }).accountRisk;
    if (ask()?.isChecking) await disks.world.pass(2000);
    const said = addAmounts(...(ask()?.findings ?? []).map(({ amount }) => amount));
    if (said.objects === objects && (said.changes > 0 || !hasChanges)) continue;
    const what = `account ${account} lacks ${objects} files${hasChanges ? ' and changes' : ''}, but is told ${JSON.stringify(said)}`;
    throw new InvariantViolation(NOTHING_LEFT_OUT, what, [home.name]);
  }
}

/** The truth, read from the machines' stores and folders. Only the accounts' homes and rules come from the programs. */
class Disks {
  private readonly machines: SimMachine[];

  constructor(readonly world: SimCluster) {
    this.machines = [...world.nodes, ...world.coordinators];
  }

  /** Whether the placement rules of any running node answer yes. */
  private ask(question: (placement: DataPlacementPolicy) => boolean): boolean {
    return this.world.nodes.some((node) => node.isServing && question(node.services.core.placement));
  }

  isLocalOnly(account: string): boolean {
    return this.ask((placement) => placement.isLocalOnly(account));
  }

  rowOf({ key }: NodeMachine) {
    return this.world.coordinator.running.peers(true).peers.find(({ peerId }) => peerId === key.peerId);
  }

  isRevoked({ key }: NodeMachine): boolean {
    return this.world.coordinator.parts.registry.get(key.peerId)?.record.state === 'revoked';
  }

  isReachable(node: NodeMachine): boolean {
    return node.isServing && !this.isRevoked(node);
  }

  isHome({ key }: NodeMachine, account: string): boolean {
    return this.world.coordinator.parts.directory.homeOf(account) === key.peerId;
  }

  hasMovedFrom({ key }: NodeMachine, account: string): boolean {
    const home = this.world.coordinator.parts.directory.homeOf(account) ?? key.peerId;
    return home !== key.peerId && !this.isLocalOnly(account);
  }

  canBeRead(blob: string): boolean {
    const reachable = [...this.world.nodes.filter((node) => this.isReachable(node)), ...this.world.coordinators];
    return reachable.some((machine) => machine.hasBlob(blob));
  }

  /** Returns the accounts that need each file, according to the node's logs. */
  listNeeds(node: NodeMachine): Map<string, Set<string>> {
    const needs = new Map<string, Set<string>>();
    for (const [key, endedAt] of Object.entries(node.rowsOf(ACCOUNT_LOG_DB_NAMESPACES.blob))) {
      const [blob = '', account = ''] = key.split('/');
      if (endedAt === '') needs.getOrInsert(blob, new Set()).add(account);
    }
    return needs;
  }

  /** Lists the files that only this node has, and that the home of some account needs. */
  listOnlyFiles(node: NodeMachine): string[] {
    const only = [...this.listNeeds(node)].filter(
      ([blob]) => node.hasBlob(blob) && !this.machines.some((other) => other !== node && other.hasBlob(blob)),
    );
    if (only.length === 0) return [];
    const homes = this.world.nodes.map((home) => ({ home, needs: this.listNeeds(home) }));
    const isNeeded = (blob: string, account: string) =>
      homes.some(({ home, needs }) => this.isHome(home, account) && needs.get(blob)?.has(account));
    // The home of an account cannot know of a file whose entries are stranded with it.
    const stranded = this.countOnlyChanges(node);
    return only.flatMap(([blob, accounts]) =>
      [...accounts].some((account) => isNeeded(blob, account) || stranded.has(account)) ? blob : [],
    );
  }

  /** Counts, by account, the entries that the node wrote and no other machine has. */
  countOnlyChanges(node: NodeMachine): Map<string, number> {
    const { entry, segment } = ACCOUNT_LOG_DB_NAMESPACES;
    const segments = node.rowsOf(segment);
    const counts = new Map<string, number>();
    for (const row of Object.keys(node.rowsOf(entry))) {
      if (this.machines.some((other) => other !== node && other.hasRow(entry, row))) continue;
      if (JSON.parse(segments[row.slice(0, row.lastIndexOf('/'))] ?? '{}').node !== node.key.peerId) continue;
      const account = row.slice(0, row.indexOf('/'));
      // The log of an account with its own rule is compared as a whole, and counts as one change.
      const hasRule = this.ask((placement) => placement.ruleOf(account) !== undefined);
      counts.set(account, hasRule ? 1 : (counts.get(account) ?? 0) + 1);
    }
    return counts;
  }
}
