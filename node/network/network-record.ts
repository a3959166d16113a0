/** The record that a node stores when it joins a network. It has everything that the node needs to reconnect. */

import { z } from 'zod';
import { defineErrors } from '../../protocol/runtime/errors.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { formatSchemaProblem, validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import { geoCoordinatesSchema } from '../../protocol/trust/credential.js';

const recordErrors = defineErrors('network', {
  'damaged-record': {
    kind: 'corrupt',
    say: "Cannot read the network membership record from this node's store: {reason}.",
    mend: 'Nothing was changed. Restore the data folder from a backup, or start with an empty one and join again.',
  },
});

const NS = 'network';
const KEY = 'record';

export const joinedNetworkRecordSchema = z.object({
  network: z.string(),
  /** The coordinator's PeerId. */
  coordinator: z.string(),
  /** The addresses at which members reach the coordinator. */
  addresses: z.array(z.string()).max(32),
  /** The coordinator's addresses for peers that are not members. Absent if an older version joined the network. */
  lobby: z.array(z.string()).max(32).optional(),
  /** The network's address for users. */
  networkUrl: z.string(),
  /** The network's shared key for encrypting API keys, in hex. */
  networkKey: z.string().regex(/^[0-9a-f]{64}$/),
  credential: z.string(),
  nodeNumber: z.number().int().nonnegative(),
  name: z.string(),
  location: geoCoordinatesSchema.nullable(),
  joinedAt: z.number(),
});
export type JoinedNetworkRecord = z.output<typeof joinedNetworkRecordSchema>;

/**
 * Reads the stored network record, or returns undefined on a standalone node.
 * @throws `network/damaged-record`
 */
export async function readJoinedNetworkRecord(
  store: Pick<KeyValueStore, 'get'>,
): Promise<JoinedNetworkRecord | undefined> {
  const bytes = await store.get(NS, KEY);
  if (bytes === undefined) return undefined;
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch (cause) {
    throw recordErrors('damaged-record', { reason: 'it is not JSON' }, { cause });
  }
  const { data, problem } = validateWithSchema(joinedNetworkRecordSchema, value);
  if (problem !== undefined) throw recordErrors('damaged-record', { reason: formatSchemaProblem(problem) });
  return data;
}

export async function writeJoinedNetworkRecord(store: KeyValueStore, record: JoinedNetworkRecord): Promise<void> {
  await store.commit([{ ns: NS, key: KEY, value: JSON.stringify(joinedNetworkRecordSchema.parse(record)) }]);
}
