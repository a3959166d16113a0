/**
 * Invariants that must hold once all faults are repaired and the network has settled. `Watch` checks those that must
 * always hold.
 */

import type { JsonValue } from '../../protocol/account/entry.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS, type AccountRecordKind } from '../../protocol/account/kinds.js';
import { wasJobUnableToRun } from '../../protocol/account/outcome-rank.js';
import { type AccountView, getDatasetContent, getHistoryItemNumber } from '../../protocol/account/records.js';
import { canonicalJson } from '../../protocol/log/canonical.js';
import { parseSegmentKey } from '../../protocol/log/namespaces.js';
import { computeTextBlobId } from './executor.js';
import type { NodeMachine } from './node-machine.js';
import { hashToolInputs } from './tools.js';
import type { SimUser } from './user.js';
import type { SimCluster } from './world.js';

/** Error for a violated invariant. `promise` is the invariant's name, and `what` describes the violation. */
export class InvariantViolation extends Error {
  constructor(
    readonly promise: string,
    readonly what: string,
    readonly machines: readonly string[] = [],
  ) {
    super(`${promise}: ${what}`);
  }
}

export const PER_USER_INVARIANT_CHECKS = [
  checkNoDataLost,
  checkFinalJobStatesStable,
  checkOutcomesWrittenOnce,
  checkItemNumbersUnique,
  checkAccountViewsEqual,
  (world: SimCluster, user: SimUser) => world.volunteers.checkResults(user),
];

/** Checks that no node reports any data as at risk. */
export function checkAllDataSafe(world: SimCluster): void {
  for (const node of world.nodes.filter(({ isAllSafe }) => !isAllSafe)) {
    const { atRisk, logAtRisk } = node.parts.replication.status();
    const what = `${atRisk.blobs} files and ${logAtRisk} changes stay at risk at ${node.name}`;
    throw new InvariantViolation('everything becomes safe', what, [node.name]);
  }
}

/** Checks that every background task has run again since an error was injected into it. */
export function checkTasksResumed(world: SimCluster): void {
  for (const { name, tasks, isRunning } of [...world.machines, ...world.volunteers.machines]) {
    if (!isRunning || tasks.unrecovered.length === 0) continue;
    throw new InvariantViolation('every task resumes', `${name} has not resumed: ${tasks.unrecovered.join(', ')}`, [
      name,
    ]);
  }
}

/** Checks that every file corrupted before `scrubbedAt`, when a full scrub became due, has been repaired. */
export function checkCorruptionRepaired({ watch }: SimCluster, scrubbedAt: number): void {
  for (const [blob, { machine, since }] of watch.damaged) {
    if (since >= scrubbedAt || machine.restoredAt >= since || !watch.isWrongAt(machine, blob)) continue;
    throw new InvariantViolation('damage is found', `${machine.name} still has a corrupt copy of ${blob}`, [
      machine.name,
    ]);
  }
}

/** Checks that the user's home has every acknowledged change, including dataset content. */
export async function checkNoDataLost(world: SimCluster, user: SimUser): Promise<void> {
  const { account, memory, name } = user;
  if (account === undefined) return;
  const home = await requireSingleHomeNode(world, user);
  const view = await home.ask(({ log }) => log.view(account));
  const lost = (what: string) =>
    new InvariantViolation('nothing acknowledged is lost', `${name} has lost ${what}`, [home.name]);
  for (const [id, { name: title }] of memory.histories) {
    if (view.get('history', id)?.name !== title) throw lost(`the history ${title}`);
  }
  for (const [id, title] of memory.purged) {
    if (!view.get('dataset', id)?.purged) throw lost(`the purge of ${title}`);
  }
  for (const [id, { name: title, text }] of memory.uploads) {
    const record = view.get('dataset', id);
    if (record === undefined) throw lost(`the dataset ${title}`);
    const content = getDatasetContent(view, record);
    if (content === undefined) throw lost(`the content of ${title}: its job has no outcome`);
    if (content.state !== 'ok') throw lost(`the content of ${title}: it is ${content.state} (${content.info})`);
    // The home cannot detect a corrupt file before its next scrub. The monitor checks that an intact copy exists.
    if (world.watch.isWrongAt(home, computeTextBlobId(text))) continue;
    const found = await readDatasetTextAt(home, view, id);
    if (found !== text) throw lost(`the content of ${title}`);
  }
  for (const [id, tag] of memory.tags) {
    if (!view.get('dataset', id)?.tags?.includes(tag)) throw lost(tag);
  }
  for (const [id, { job, inputs }] of memory.made) {
    const outcome = view.get('job', job)?.outcome;
    if (outcome === undefined) throw lost(`the outcome of job ${job}`);
    if (outcome.state !== 'ok')
      throw lost(`the output of job ${job}: its state is ${outcome.state} (${outcome.message})`);
    const text = world.volunteers.withoutAdmittedLie(
      view.get('job', job),
      (await readDatasetTextAt(home, view, id)) ?? '',
    );
    if (text !== hashToolInputs(inputs)) throw lost(`the output of job ${job}`);
  }
}

export async function readDatasetTextAt(home: NodeMachine, view: AccountView, id: string): Promise<string | undefined> {
  return home.ask(async ({ datasets }) => {
    const { text } = await datasets.text(view, id, 1_000_000);
    return text;
  });
}

/** Checks that no final job state seen by the user has changed, except as `canReplaceFinalState` allows. */
export async function checkFinalJobStatesStable(world: SimCluster, user: SimUser): Promise<void> {
  const { account, memory, name } = user;
  if (account === undefined) return;
  const home = await requireSingleHomeNode(world, user);
  const view = await home.ask(({ log }) => log.view(account));
  for (const [job, state] of memory.ends) {
    const outcome = view.get('job', job)?.outcome;
    if (outcome !== undefined && canReplaceFinalState(state, getFinalJobState(outcome))) continue;
    throw new InvariantViolation(
      'a job ends once',
      `${name} saw job ${job} finish as ${state}, but it is now ${outcome?.state}`,
      [home.name],
    );
  }
}

/** Returns a job's final state, or `unable` if it could not run because its data was unavailable. */
export function getFinalJobState(outcome: Parameters<typeof wasJobUnableToRun>[0] & { state: string }): string {
  return wasJobUnableToRun(outcome) ? 'unable' : outcome.state;
}

/**
 * Whether one final job state may replace another. Any state replaces `unable`, and success on one node overrides
 * cancellation on another.
 */
export function canReplaceFinalState(before: string, end: string): boolean {
  return before === 'unable' || before === end || (before === 'deleted' && end === 'ok');
}

export async function checkItemNumbersUnique(world: SimCluster, user: SimUser): Promise<void> {
  const { account, name } = user;
  if (account === undefined) return;
  const home = await requireSingleHomeNode(world, user);
  const view = await home.ask(({ log }) => log.view(account));
  for (const { id, name: title } of view.list('history')) {
    const { datasets, collections } = view.items(id);
    const taken = new Map<number, string>();
    for (const item of [...datasets, ...collections]) {
      const other = taken.get(getHistoryItemNumber(item));
      if (other !== undefined) {
        const what = `${other} and ${item.name} of ${name} both have the number ${getHistoryItemNumber(item)} in ${title}`;
        throw new InvariantViolation('no two items share a number', what, [home.name]);
      }
      taken.set(getHistoryItemNumber(item), item.name);
    }
  }
}

/** Checks that no log segment has two outcomes for one job attempt. Two partitioned homes may each write one. */
export async function checkOutcomesWrittenOnce(world: SimCluster, user: SimUser): Promise<void> {
  const { account, name } = user;
  if (account === undefined) return;
  const home = await requireSingleHomeNode(world, user);
  await home.ask(async ({ log }) => {
    for (const [segment, { seq: last }] of Object.entries(await log.vector(account))) {
      const key = parseSegmentKey(segment);
      const runs = new Set<string>();
      for (let seq = 1; key !== undefined && seq <= last; seq++) {
        const entry = await log.entry(key, seq);
        if (entry?.type !== 'job.outcome') continue;
        const { id, epoch, attempt } = entry.payload;
        const run = `job ${id} (epoch ${epoch}, attempt ${attempt})`;
        if (runs.has(run))
          throw new InvariantViolation('a job ends once', `the log of ${name} has two outcomes for ${run}`, [
            home.name,
          ]);
        runs.add(run);
      }
    }
  });
}

/** Checks that the repository and the home node have identical views of the account. */
export async function checkAccountViewsEqual(world: SimCluster, user: SimUser): Promise<void> {
  const { account, name } = user;
  if (account === undefined || user.isLocalOnly) return;
  const home = await requireSingleHomeNode(world, user);
  const atHome = serializeRecords(await home.ask(({ log }) => log.view(account)));
  const inRepository = serializeRecords(
    await world.coordinator.ask(({ repository }) => repository.accounts.view(account)),
  );
  for (const [key, json] of atHome) {
    if (inRepository.get(key) === json) continue;
    const what = `${key} of ${name} is ${json} at ${home.name} and ${inRepository.get(key)} in the repository`;
    throw new InvariantViolation('views are equal', what, [home.name, 'coordinator']);
  }
  const more = [...inRepository.keys()].find((key) => !atHome.has(key));
  if (more !== undefined)
    throw new InvariantViolation('views are equal', `only the repository has ${more} of ${name}`, [home.name]);
}

function serializeRecords(view: AccountView): Map<string, string> {
  const all = new Map<string, string>();
  for (const kind of Object.keys(ACCOUNT_RECORD_KIND_DEFINITIONS) as AccountRecordKind[]) {
    for (const { applied: _local, ...record } of view.list(kind)) {
      all.set(`${kind} ${record.id}`, canonicalJson(record as unknown as JsonValue));
    }
  }
  return all;
}

export async function requireSingleHomeNode(world: SimCluster, user: SimUser): Promise<NodeMachine> {
  const account = user.account as string;
  const homes: NodeMachine[] = [];
  for (const node of world.nodes.filter(({ isServing }) => isServing)) {
    if (node.parts.homes.status(account).at === 'here') homes.push(node);
  }
  const [home, other] = homes;
  if (home === undefined)
    throw new InvariantViolation('everybody has a home', `${user.name} has no home node`, ['coordinator']);
  if (other !== undefined) {
    const names = homes.map(({ name }) => name);
    throw new InvariantViolation('everybody has one home', `${user.name} has the home nodes ${names.join(' and ')}`, [
      'coordinator',
      ...names,
    ]);
  }
  return home;
}
