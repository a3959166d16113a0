/**
 * What must hold when all machines run, all lines work and the network has had time to settle; what must hold at any time is
 * in watch.ts. A broken promise names what, where, and what the nodes concerned said last.
 */

import type { JsonValue } from '../../protocol/account/entry.js';
import { RECORD_KIND_DEFINITIONS, type RecordKind } from '../../protocol/account/kinds.js';
import { wasUnableToRun } from '../../protocol/account/outcome-rank.js';
import { type AccountView, getDatasetContent, getHistoryItemNumber } from '../../protocol/account/records.js';
import { canonicalJson } from '../../protocol/log/canonical.js';
import { parseSegmentKey } from '../../protocol/log/namespaces.js';
import { blobOf } from './executor.js';
import type { NodeMachine } from './node-machine.js';
import { digestOf } from './tools.js';
import type { User } from './user.js';
import type { World } from './world.js';

export class Broken extends Error {
  constructor(
    readonly promise: string,
    readonly what: string,
    readonly machines: readonly string[] = [],
  ) {
    super(`${promise}: ${what}`);
  }
}

export const USER_CHECKS = [nothingIsLost, jobsEndOnce, endsAreWrittenOnce, numbersAreUnique, viewsAreEqual];

/** The network has healed itself: every node says that nothing of it is at risk. */
export function everythingIsSafe(world: World): void {
  for (const node of world.nodes.filter(({ isAllSafe }) => !isAllSafe)) {
    const { atRisk, logAtRisk } = node.parts.replication.status();
    const what = `${atRisk.blobs} files and ${logAtRisk} changes stay at risk at ${node.name}`;
    throw new Broken('everything becomes safe', what, [node.name]);
  }
}

/** Every file was due to be read again at `scrubbedAt`. */
export function damageIsHealed({ watch }: World, scrubbedAt: number): void {
  for (const [blob, { machine, since }] of watch.damaged) {
    if (since >= scrubbedAt || machine.restoredAt >= since || !watch.isWrongAt(machine, blob)) continue;
    throw new Broken('damage is found', `${machine.name} still serves wrong bytes as ${blob}`, [machine.name]);
  }
}

/** Everything that she was told is there, at her one home, with its bytes. */
export async function nothingIsLost(world: World, user: User): Promise<void> {
  const { account, memory, name } = user;
  if (account === undefined) return;
  const home = await homeOf(world, user);
  const view = await home.ask(({ log }) => log.view(account));
  const lost = (what: string) => new Broken('nothing acknowledged is lost', `${name} misses ${what}`, [home.name]);
  for (const [id, { name: called }] of memory.histories) {
    if (view.get('history', id)?.name !== called) throw lost(`the history ${called}`);
  }
  for (const [id, called] of memory.purged) {
    if (!view.get('dataset', id)?.purged) throw lost(`that ${called} is purged`);
  }
  for (const [id, { name: called, text }] of memory.uploads) {
    const record = view.get('dataset', id);
    if (record === undefined) throw lost(`the dataset ${called}`);
    const content = getDatasetContent(view, record);
    if (content === undefined) throw lost(`the content of ${called}: its job has no outcome`);
    if (content.state !== 'ok') throw lost(`the content of ${called}: it is ${content.state} (${content.info})`);
    // Until the next scrub its home takes a damaged file for whole. The watch knows that a whole one exists.
    if (world.watch.isWrongAt(home, blobOf(text))) continue;
    const found = await textAt(home, view, id);
    if (found !== text) throw lost(`the bytes of ${called}`);
  }
  for (const [id, tag] of memory.tags) {
    if (!view.get('dataset', id)?.tags?.includes(tag)) throw lost(tag);
  }
  for (const [id, { job, inputs }] of memory.made) {
    const outcome = view.get('job', job)?.outcome;
    if (outcome === undefined) throw lost(`the end of job ${job}`);
    if (outcome.state !== 'ok') throw lost(`what job ${job} was to make: it is ${outcome.state} (${outcome.message})`);
    const made = digestOf(inputs);
    if ((await textAt(home, view, id)) !== made) throw lost(`what job ${job} made`);
  }
}

export async function textAt(home: NodeMachine, view: AccountView, id: string): Promise<string | undefined> {
  return home.ask(async ({ datasets }) => {
    const { text } = await datasets.text(view, id, 1_000_000);
    return text;
  });
}

/** A job that was seen to end has that end, unless that was only that its bytes were not to be had. */
export async function jobsEndOnce(world: World, user: User): Promise<void> {
  const { account, memory, name } = user;
  if (account === undefined) return;
  const home = await homeOf(world, user);
  const view = await home.ask(({ log }) => log.view(account));
  for (const [job, state] of memory.ends) {
    const outcome = view.get('job', job)?.outcome;
    if (outcome !== undefined && mayFollow(state, endOf(outcome))) continue;
    throw new Broken('a job ends once', `${name} saw job ${job} end as ${state}, and it is ${outcome?.state}`, [
      home.name,
    ]);
  }
}

/** `unable`: the bytes were not to be had. */
export function endOf(outcome: Parameters<typeof wasUnableToRun>[0] & { state: string }): string {
  return wasUnableToRun(outcome) ? 'unable' : outcome.state;
}

/** A job that was cancelled at one node may have ended well at another, and the good result then stays. */
export function mayFollow(before: string, end: string): boolean {
  return before === 'unable' || before === end || (before === 'deleted' && end === 'ok');
}

export async function numbersAreUnique(world: World, user: User): Promise<void> {
  const { account, name } = user;
  if (account === undefined) return;
  const home = await homeOf(world, user);
  const view = await home.ask(({ log }) => log.view(account));
  for (const { id, name: called } of view.list('history')) {
    const { datasets, collections } = view.items(id);
    const taken = new Map<number, string>();
    for (const item of [...datasets, ...collections]) {
      const other = taken.get(getHistoryItemNumber(item));
      if (other !== undefined) {
        const what = `${other} and ${item.name} of ${name} are both ${getHistoryItemNumber(item)} in ${called}`;
        throw new Broken('no two items share a number', what, [home.name]);
      }
      taken.set(getHistoryItemNumber(item), item.name);
    }
  }
}

/** However often the news of a run's end is delivered, a home writes it once. Two homes that are cut off may each write it. */
export async function endsAreWrittenOnce(world: World, user: User): Promise<void> {
  const { account, name } = user;
  if (account === undefined) return;
  const home = await homeOf(world, user);
  await home.ask(async ({ log }) => {
    for (const [segment, { seq: last }] of Object.entries(await log.vector(account))) {
      const key = parseSegmentKey(segment);
      const runs = new Set<string>();
      for (let seq = 1; key !== undefined && seq <= last; seq++) {
        const entry = await log.entry(key, seq);
        if (entry?.type !== 'job.outcome') continue;
        const { id, epoch, attempt } = entry.payload;
        const run = `job ${id} (epoch ${epoch}, attempt ${attempt})`;
        if (runs.has(run)) throw new Broken('a job ends once', `the log of ${name} ends ${run} twice`, [home.name]);
        runs.add(run);
      }
    }
  });
}

/** The repository has the same as the home. */
export async function viewsAreEqual(world: World, user: User): Promise<void> {
  const { account, name } = user;
  if (account === undefined || user.isLocalOnly) return;
  const home = await homeOf(world, user);
  const here = textOf(await home.ask(({ log }) => log.view(account)));
  const there = textOf(await world.coordinator.ask(({ repository }) => repository.accounts.view(account)));
  for (const [thing, said] of here) {
    if (there.get(thing) === said) continue;
    const what = `${thing} of ${name} is ${said} at ${home.name} and ${there.get(thing)} in the repository`;
    throw new Broken('views are equal', what, [home.name, 'coordinator']);
  }
  const more = [...there.keys()].find((thing) => !here.has(thing));
  if (more !== undefined)
    throw new Broken('views are equal', `only the repository has ${more} of ${name}`, [home.name]);
}

function textOf(view: AccountView): Map<string, string> {
  const all = new Map<string, string>();
  for (const kind of Object.keys(RECORD_KIND_DEFINITIONS) as RecordKind[]) {
    for (const { applied: _local, ...record } of view.list(kind)) {
      all.set(`${kind} ${record.id}`, canonicalJson(record as unknown as JsonValue));
    }
  }
  return all;
}

export async function homeOf(world: World, user: User): Promise<NodeMachine> {
  const account = user.account as string;
  const homes: NodeMachine[] = [];
  for (const node of world.nodes.filter(({ isServing }) => isServing)) {
    if (node.parts.homes.status(account).at === 'here') homes.push(node);
  }
  const [home, other] = homes;
  if (home === undefined) throw new Broken('everybody has a home', `${user.name} has none`, ['coordinator']);
  if (other !== undefined) {
    const names = homes.map(({ name }) => name);
    throw new Broken('everybody has one home', `${user.name} has ${names.join(' and ')}`, ['coordinator', ...names]);
  }
  return home;
}
