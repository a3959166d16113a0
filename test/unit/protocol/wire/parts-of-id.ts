/** Splits an id from `IdSource` into its timestamp, node number and sequence. */
import { ID_EPOCH_MS } from '../../../../protocol/wire/ids.js';

export function splitEntityId(id: string): { at: number; nodeNumber: number; sequence: number } {
  const value = BigInt(`0x${id}`);
  return {
    /** The id's timestamp, in milliseconds since the Unix epoch. */
    at: Number(value >> 23n) + ID_EPOCH_MS,
    nodeNumber: Number((value >> 5n) & 0x3ffffn),
    sequence: Number(value & 31n),
  };
}
