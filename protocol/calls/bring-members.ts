/** Two members that meet bring their lists in line: one asks for what the other has; each item carries its own proof. */
import { describeError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Host } from '../runtime/p2p/host.js';
import type { MemberList } from '../trust/members.js';
import { call } from '../wire/rpc.js';
import { membersCall } from './members.js';

/** A full list has some fifteen. */
const PAGES_MAX = 100;

export async function bringMembers(
  deps: { host: Pick<Host, 'openStream'>; members: MemberList; log: Logger },
  peer: string,
  signal?: AbortSignal,
): Promise<void> {
  const { host, members, log } = deps;
  try {
    // The version of the list as it was: what is merged on the way must not make the next page look needless.
    const version = members.version();
    let after: string | undefined;
    for (let pages = 0; pages < PAGES_MAX; pages++) {
      const page = await call(host, peer, membersCall, { version, ...(after === undefined ? {} : { after }) }, signal);
      await members.merge(page.tokens);
      // Pages go on in order; one that does not is no list.
      if (page.next === undefined || (after !== undefined && page.next <= after)) return;
      after = page.next;
    }
  } catch (error) {
    log.debug({ peer, reason: describeError(error) }, 'the member list could not be compared');
  }
}
