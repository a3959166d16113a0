/** Keeps a data folder from being started as the coordinator of another network, or with another key. */
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import { coordinatorErrors } from '../errors.js';
import { NAMESPACES } from '../namespaces.js';

/**
 * What this folder is the coordinator of, written at its first start and checked at every other. Gives the network key; undefined when
 * the network has one that is to be heard of first.
 */
export async function settleIdentity(
  store: Store,
  random: Random,
  mine: { network: string; peerId: string },
  isFromKey: boolean,
): Promise<string | undefined> {
  const read = async (name: string) => {
    const bytes = await store.get(NAMESPACES.meta, name);
    return bytes === undefined ? undefined : Buffer.from(bytes).toString('utf8');
  };
  const stored = { network: await read('network'), peerId: await read('peerId'), networkKey: await read('networkKey') };
  if (stored.network !== undefined && stored.network !== mine.network) {
    throw coordinatorErrors('other-network', { stored: stored.network, configured: mine.network });
  }
  if (stored.peerId !== undefined && stored.peerId !== mine.peerId) {
    throw coordinatorErrors('other-key', { stored: stored.peerId, actual: mine.peerId });
  }
  const networkKey = stored.networkKey ?? (isFromKey ? undefined : randomHex(random, 32));
  await store.commit(
    Object.entries({ ...mine, ...(networkKey && { networkKey }) }).map(([key, value]) => ({
      ns: NAMESPACES.meta,
      key,
      value,
    })),
  );
  return networkKey;
}
