/** Prevents a data folder from being used for a different network or with a different key. */
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { coordinatorErrors } from '../errors.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';

/**
 * Stores the network name and PeerId on the first start, and verifies them on later starts.
 * @returns The network key, or undefined if it must first be recovered from a node.
 */
export async function ensureCoordinatorIdentity(
  store: KeyValueStore,
  random: Random,
  identity: { network: string; peerId: string },
  isFromKey: boolean,
): Promise<string | undefined> {
  const read = async (name: string) => {
    const bytes = await store.get(COORDINATOR_STORE_NAMESPACES.meta, name);
    return bytes === undefined ? undefined : Buffer.from(bytes).toString('utf8');
  };
  const stored = { network: await read('network'), peerId: await read('peerId'), networkKey: await read('networkKey') };
  if (stored.network !== undefined && stored.network !== identity.network) {
    throw coordinatorErrors('other-network', { stored: stored.network, configured: identity.network });
  }
  if (stored.peerId !== undefined && stored.peerId !== identity.peerId) {
    throw coordinatorErrors('other-key', { stored: stored.peerId, actual: identity.peerId });
  }
  const networkKey = stored.networkKey ?? (isFromKey ? undefined : randomHex(random, 32));
  await store.commit(
    Object.entries({ ...identity, ...(networkKey && { networkKey }) }).map(([key, value]) => ({
      ns: COORDINATOR_STORE_NAMESPACES.meta,
      key,
      value,
    })),
  );
  return networkKey;
}
