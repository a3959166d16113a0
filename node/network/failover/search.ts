/**
 * Asks the members where an account is. No node keeps a map of all accounts: each segment carries the lease that the
 * coordinator signed for its home, so whoever holds a log holds that part of the map.
 *
 * Contacts are asked first, which in a network of up to 51 are all members. In a larger one the search goes on with those that
 * hints and answers name as a home, and with their likely log partners.
 */

import type { Whereabouts, Whom } from '../../../protocol/calls/detour.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { canReach, contactsAmong, type Holders } from '../replication/holders.js';
import { likelyHolders } from '../replication/placement.js';
import { type Heard, lastHome, newest, type Word } from './way.js';

export interface SearchDeps {
  /** PeerIds of this node and of the coordinator. */
  self: string;
  coordinator: string;
  /** Asks a member, or this node itself. */
  ask(peer: string, whom: Whom, signal: AbortSignal): Promise<Whereabouts>;
  /** Nodes that are, or were, a home of the account. Never rejects. */
  hints(account: string, signal: AbortSignal): Promise<string[]>;
  holders: Pick<Holders, 'list'>;
  clock: Clock;
  logger: Logger;
}

const ANSWER_MS = 2000;
const PARTNERS_MAX = 6;
const ROUNDS_MAX = 6;

export async function search(deps: SearchDeps, whom: Whom, signal: AbortSignal): Promise<Heard> {
  const { clock, coordinator } = deps;
  const nodes = deps.holders.list().filter((holder) => holder.kind === 'node' && canReach(holder));
  const unasked = new Set([deps.self, ...nodes.map(({ peer }) => peer)]);
  const words: Word[] = [];
  let isCoordinatorHeard = false;

  const askOne = async (peer: string) => {
    try {
      const { hearsCoordinator, known } = await within(clock, ANSWER_MS, signal, (end) => deps.ask(peer, whom, end));
      isCoordinatorHeard ||= hearsCoordinator;
      if (known === undefined) return;
      const { account, epoch, node: home, origin } = checkLease(known.lease, { coordinator });
      if (epoch > 0) words.push({ ...known, peer, lease: { account, epoch, home, origin, token: known.lease } });
    } catch (error) {
      signal.throwIfAborted();
      deps.logger.debug({ peer, err: error }, 'a member did not say where an account is');
    }
  };
  const askAll = (peers: string[]) => Promise.all(peers.filter((peer) => unasked.delete(peer)).map(askOne));
  const around = (home: string) => [home, ...likelyHolders(home, nodes, PARTNERS_MAX).map(({ peer }) => peer)];

  await askAll([deps.self, ...contactsAmong(nodes)]);
  const account = 'account' in whom ? whom.account : namedBy(words);
  if (account === undefined) return { words: [], isCoordinatorHeard };
  const about = () => words.filter(({ lease }) => lease.account === account);
  if (unasked.size > 0 && !isCoordinatorHeard) {
    await askAll((await within(clock, ANSWER_MS, signal, (end) => deps.hints(account, end))).flatMap(around));
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const home = lastHome(about())?.home;
      if (home === undefined || (await askAll(around(home))).length === 0) break;
    }
  }
  return { words: about(), isCoordinatorHeard };
}

/** An old copy may show a name that is somebody else's by now, so the word of a node that serves the account counts first. */
function namedBy(words: readonly Word[]): string | undefined {
  const serving = words.find(({ role }) => role === 'home' || role === 'stand-in');
  return (serving?.lease ?? newest(words.map(({ lease }) => lease)))?.account;
}
