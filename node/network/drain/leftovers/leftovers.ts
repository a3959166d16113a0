/**
 * This folder finds a drain's leftovers: users' data or access that no other node takes over, and that would become
 * unreachable. A leftover blocks the drain until the operator accepts it by name. This file groups the items that the
 * finders yield, and compares them with what was accepted.
 * To add a kind, name it in kinds.ts, and give it a finder in app/member-leftovers.ts.
 */
import { sanitiseForDisplay } from '../../../../protocol/runtime/errors.js';
import { drainErrors } from '../errors.js';
import { DRAIN_LEFTOVER_KINDS, DRAIN_LEFTOVER_NAMES, type DrainLeftoverKind, type DrainLeftoverName } from './kinds.js';

export interface DrainLeftoverItem {
  /**
   * What an acceptance is counted under, usually the owner's account id. It is persisted, so it must contain no name or
   * address.
   */
  key: string;
  /** Names the item and its owner. Only this node's administrator sees it. */
  text: string;
}

export interface DrainLeftoverSearch {
  /**
   * Whether the drain has been announced. Before that, a finder omits what it cannot know yet. Afterwards it throws
   * instead, and the drain waits.
   */
  isStarted: boolean;
  /** Whether the operator is accepting this kind, which covers only the items that the finder yields now. */
  isAccepting: boolean;
  /** The running jobs that the drain is about to stop, so that other nodes must run them again. */
  overdueJobs: ReadonlySet<string>;
  signal: AbortSignal;
}

export type DrainLeftoverFinder = (search: DrainLeftoverSearch) => AsyncIterable<DrainLeftoverItem>;
export type DrainLeftoverFinders = Record<DrainLeftoverName, DrainLeftoverFinder>;

/** For each accepted name, the number of items under each key when it was accepted. Further items are not accepted. */
export type AcceptedDrainLeftovers = Readonly<Record<string, Readonly<Record<string, number>>>>;

export interface DrainLeftover extends DrainLeftoverKind {
  name: DrainLeftoverName;
  count: number;
  /** The first items. Those that were not accepted before come first. */
  items: string[];
  isAccepted: boolean;
}

export interface DrainLeftoverReview {
  leftovers: DrainLeftover[];
  accepted: AcceptedDrainLeftovers;
}

export interface DrainLeftoverRequest extends Omit<DrainLeftoverSearch, 'isAccepting'> {
  accepted: AcceptedDrainLeftovers;
  /** The names whose present items are accepted now. */
  accept?: readonly DrainLeftoverName[];
  /** The kinds to look for. The default is all. */
  only?: readonly DrainLeftoverName[];
}

const ITEMS_MAX = 1000;
const PRINTED_ITEMS_MAX = 20;

export async function reviewDrainLeftovers(
  finders: DrainLeftoverFinders,
  { accepted: before, accept = [], only = DRAIN_LEFTOVER_NAMES, ...search }: DrainLeftoverRequest,
): Promise<DrainLeftoverReview> {
  const leftovers: DrainLeftover[] = [];
  const accepted = { ...before };
  for (const name of only) {
    const counts = new Map<string, number>();
    const [fresh, known]: [string[], string[]] = [[], []];
    const isAccepting = accept.includes(name);
    let count = 0;
    for await (const { key, text } of finders[name]({ ...search, isAccepting })) {
      search.signal.throwIfAborted();
      const position = (counts.get(key) ?? 0) + 1;
      counts.set(key, position);
      count += 1;
      const items = position > (before[name]?.[key] ?? 0) ? fresh : known;
      if (items.length < ITEMS_MAX) items.push(sanitiseForDisplay(text));
    }
    if (count === 0) continue;
    // Earlier keys stay, because their items may have left with their accounts.
    if (isAccepting) accepted[name] = { ...before[name], ...Object.fromEntries(counts) };
    const isAccepted = fresh.length === 0 || isAccepting;
    const items = [...fresh, ...known].slice(0, ITEMS_MAX);
    leftovers.push({ name, ...DRAIN_LEFTOVER_KINDS[name], count, items, isAccepted });
  }
  return { leftovers, accepted };
}

/** Returns the error that blocks a drain, or undefined if all is accepted. It names no user, so it may be logged. */
export function findDrainLeftoverError(leftovers: readonly DrainLeftover[]) {
  const blocking = leftovers.filter(({ isAccepted }) => !isAccepted);
  if (blocking.length === 0) return undefined;
  return drainErrors('leftovers', {
    leftovers: blocking.map(({ name, count }) => `${name} (${count})`).join(', '),
    names: blocking.map(({ name }) => name).join(','),
  });
}

export function countAcceptedDrainLeftovers(accepted: AcceptedDrainLeftovers): { name: string; count: number }[] {
  return Object.entries(accepted).map(([name, counts]) => ({
    name,
    count: Object.values(counts).reduce((sum, count) => sum + count, 0),
  }));
}

export function formatDrainLeftovers(leftovers: readonly DrainLeftover[]): string[] {
  return leftovers.flatMap(({ name, count, problem, remedy, items, isAccepted }) => [
    `${isAccepted ? 'Accepted' : 'Blocks the drain'}: ${name} (${count}). ${problem}`,
    ...items.slice(0, PRINTED_ITEMS_MAX).map((item) => `  ${item}`),
    ...(count > PRINTED_ITEMS_MAX
      ? [`  … and ${count - PRINTED_ITEMS_MAX} more; \`drain --dry-run --json\` lists up to ${ITEMS_MAX}`]
      : []),
    ...(isAccepted ? [] : [`  To save them: ${remedy}`, `  To give them up: add \`--accept ${name}\` to the drain.`]),
  ]);
}
