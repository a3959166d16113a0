/** `fault` of `/galaxy/members/1`: on a game day the coordinator asks a node to fail. See docs/protocol/register.md. */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';

/** The node fails so long after it has agreed, so that its answer gets out. */
export const FAULT_DELAY_MS = 250;

export const faultSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('kill') }),
  z.object({ kind: z.literal('cut'), seconds: z.number().int().min(5).max(3600) }),
]);
export type Fault = z.output<typeof faultSchema>;

export const faultCall = defineCall({
  protocol: 'members',
  name: 'fault',
  request: z.object({ fault: faultSchema }),
  response: z.object({ isAgreed: z.boolean() }),
});
