/** Deals with a segment that exists in two versions, as it does after a data folder was copied. */
import { describeError, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { AccountLog } from './account-log.js';
import { parseSegmentKey } from './namespaces.js';
import type { VersionVector } from './segment.js';

/**
 * Returns an account's version vector as if no segment went beyond its seq in `upTo`. Its hashes show whether a longer
 * copy continues a shorter one.
 */
export async function getVectorUpTo(
  log: Pick<AccountLog, 'vector' | 'hashAt'>,
  account: string,
  upTo: Readonly<Record<string, number>> = {},
): Promise<VersionVector> {
  const vector = { ...(await log.vector(account)) };
  for (const [name, tip] of Object.entries(vector)) {
    const seq = upTo[name];
    if (!seq || seq >= tip.seq) continue;
    const key = parseSegmentKey(name);
    const hash = key && (await log.hashAt?.(key, seq));
    if (hash !== undefined) vector[name] = { seq, hash };
  }
  return vector;
}

/**
 * Awaits an offer of an account's log, and only reports a fork. The peer then has every other segment, and no retry can
 * deliver the forked one. The sender keeps its version, so the result must not count as a copy.
 */
export async function tolerateFork<T>(
  offer: Promise<T>,
  logger: Logger,
  details: { account: string; peer: string },
): Promise<T | undefined> {
  try {
    return await offer;
  } catch (error) {
    if (!isDomainError(error, 'log/chain-broken')) throw error;
    logger.error(
      { ...details, reason: describeError(error) },
      'a peer has another version of a log segment; the entries that differ stay here and are not sent again',
    );
    return undefined;
  }
}
