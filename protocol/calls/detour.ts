/** `/galaxy/detour/1`, between nodes: where an account is served while the coordinator is away. See docs/protocol/detour.md. */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, token } from './shapes.js';

const whom = z.union([z.object({ account: entityId }), z.object({ login: z.string().min(1).max(2048) })]);
/** An account by its id, or by the name or e-mail address with which its owner signs in. */
export type Whom = z.output<typeof whom>;

const whereabouts = z.object({
  hearsCoordinator: z.boolean(),
  /** Absent when the called node has nothing of the account. */
  known: z
    .object({
      /** `ready`: it has the log and would stand in. `holder`: it has the log and would not. */
      role: z.enum(['home', 'stand-in', 'ready', 'holder']),
      /** The newest lease of the coordinator's that it has seen for the account. */
      lease: token,
      /** A former home says where the account went; that node may not have written anything yet. */
      movedTo: z.object({ epoch: z.number().int().nonnegative(), home: peerId }).optional(),
    })
    .optional(),
});
export type Whereabouts = z.output<typeof whereabouts>;

export const whereaboutsCall = defineCall({
  protocol: 'detour',
  name: 'whereabouts',
  request: whom,
  response: whereabouts,
});
