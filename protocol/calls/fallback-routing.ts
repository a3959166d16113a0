/**
 * `/galaxy/detour/1`, between nodes: finds the node that serves an account while the coordinator is down. See
 * docs/design/protocol/detour.md.
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, signedTokenSchema } from './shapes.js';

const locationRequest = z.union([z.object({ account: entityId }), z.object({ login: z.string().min(1).max(2048) })]);
/** Identifies an account by id, or by its public name or e-mail address. */
export type AccountIdOrLogin = z.output<typeof locationRequest>;

const locationResponse = z.object({
  hearsCoordinator: z.boolean(),
  /** What the called node knows about the account. Absent if it has no data for it. */
  known: z
    .object({
      /**
       * The node's role for the account. `stand-in`: its temporary home. `ready`: has the log and could become the
       * temporary home. `holder`: only has the log.
       */
      role: z.enum(['home', 'stand-in', 'ready', 'holder']),
      /** Set by a `ready` node whose heartbeat shows no free slot. Other `ready` nodes are then preferred. */
      isBusy: z.boolean().optional(),
      /** The newest coordinator-issued lease that the node has seen for the account. */
      lease: signedTokenSchema,
      /** The account's new home, as known to a former home. The new home may not have written anything yet. */
      movedTo: z.object({ epoch: z.number().int().nonnegative(), home: peerId }).optional(),
    })
    .optional(),
});
export type AccountLocationResponse = z.output<typeof locationResponse>;

export const askPeerToLocateAccountCall = defineCall({
  protocol: 'detour',
  name: 'whereabouts',
  request: locationRequest,
  response: locationResponse,
});
