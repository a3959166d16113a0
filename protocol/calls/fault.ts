/**
 * The `fault` call of `/galaxy/members/1`: during a failure drill, the coordinator asks a node to crash or disconnect.
 * See docs/design/protocol/register.md.
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';

/** Delay between accepting a fault and injecting it, so that the response can be sent. */
export const FAULT_INJECTION_DELAY_MS = 250;

export const injectedFaultSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('kill') }),
  z.object({ kind: z.literal('cut'), seconds: z.number().int().min(5).max(3600) }),
]);
export type InjectedFault = z.output<typeof injectedFaultSchema>;

export const injectFaultCall = defineCall({
  protocol: 'members',
  name: 'fault',
  request: z.object({ fault: injectedFaultSchema }),
  response: z.object({ isAgreed: z.boolean() }),
});
