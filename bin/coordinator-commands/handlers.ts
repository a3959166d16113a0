/** Handlers for the commands that a running coordinator receives on its control socket. */

import { z } from 'zod';
import type { Coordinator } from '../../coordinator/coordinator.js';
import { receiptStandingQuerySchema } from '../../coordinator/drains/receipt-standing.js';
import { createConfigControlHandlers } from '../../protocol/runtime/config/live-options.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { emailDomainSchema } from '../../protocol/runtime/text/email-domain.js';
import { formatSchemaProblem, validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import { coordinatorCliArgumentErrors } from './errors.js';

const inviteArgs = z.object({
  name: z
    .string()
    .trim()
    .min(1)
    .max(200)
    .regex(/^\P{Cc}*$/u, 'must not contain control characters'),
  at: z.string().nullable(),
  days: z.number().positive().nullable(),
});
const revokeArgs = z.object({
  who: z.string().min(1).max(200),
  reason: z.string().trim().min(1).max(500),
  acceptsLoss: z.boolean().default(false),
});
const peerArgs = revokeArgs.pick({ who: true });
const entranceArgs = z.object({ who: z.string().min(1).max(200), isApproved: z.boolean() });
const rehomeArgs = z
  .object({
    login: z.string().min(1).max(320).nullable(),
    from: z.string().min(1).max(200).nullable(),
    domain: emailDomainSchema.nullable().default(null),
    to: z.string().min(1).max(200),
  })
  .refine(
    ({ login, from, domain }) => [login, from, domain].filter((given) => given !== null).length === 1,
    'specify either one user, or a node with --from, or an e-mail domain with --domain',
  );
const locateArgs = z.object({ who: z.string().min(1).max(200), at: z.string().max(100) });
const withdrawArgs = z.object({ id: z.string().max(64) });

/**
 * Creates the control socket handlers. A role change (active or standby) replaces the coordinator's services, so each
 * command waits for any change to finish and then looks up the current handler.
 */
export function createCoordinatorControlCommands(
  coordinator: Coordinator,
  finish: () => void,
): Record<string, ControlCommandHandler> {
  const handlerOf =
    (name: string): ControlCommandHandler =>
    async (...request) => {
      await coordinator.settled();
      return currentHandlers(coordinator, finish)[name]?.(...request);
    };
  return Object.fromEntries(Object.keys(currentHandlers(coordinator, finish)).map((name) => [name, handlerOf(name)]));
}

function currentHandlers(coordinator: Coordinator, finish: () => void): Record<string, ControlCommandHandler> {
  return {
    ...createConfigControlHandlers(coordinator.live),
    ...coordinator.backupCommands,
    invite: async (args) => {
      const { name, at, days } = parse(inviteArgs, args);
      return coordinator.invite({ name, ...(at === null ? {} : { at }), ...(days === null ? {} : { days }) });
    },
    invitations: async () => ({ invitations: await coordinator.invitations() }),
    withdraw: async (args) => ({ ...(await coordinator.withdraw(parse(withdrawArgs, args).id)) }),
    'dashboard-link': async () => coordinator.dashboard.link(),
    'dashboard-sign-out': async () => ({ sessions: await coordinator.dashboard.signOutAll() }),
    peers: async ({ all }) => coordinator.peers(all === true),
    status: async () => ({ ...coordinator.status() }),
    gate: async () => ({ ...coordinator.releaseGate() }),
    'gate-open': async () => ({ ...(await coordinator.openReleaseGate()) }),
    'usage-refresh': () => coordinator.parts.usage.refresh(),
    revoke: async (args) => {
      const { who, reason, acceptsLoss } = parse(revokeArgs, args);
      return { ...(await coordinator.revoke(who, reason, acceptsLoss)) };
    },
    // A command of its own, so that a coordinator which ignores an argument cannot revoke instead.
    'revoke-preview': async (args) => ({ ...coordinator.previewRevocation(parse(peerArgs, args).who) }),
    'dismiss-loss': async (args) => coordinator.dismissLoss(parse(peerArgs, args).who),
    rehome: async (args) => coordinator.rehome(...parseRehomeArguments(args)),
    'rehome-preview': async (args) => coordinator.previewRehome(...parseRehomeArguments(args)),
    locate: async (args) => {
      const { who, at } = parse(locateArgs, args);
      return coordinator.locate(who, at);
    },
    affiliations: async () => ({ ...(await coordinator.affiliations()) }),
    'receipt-standing': async (args) => coordinator.attestReceipt(parse(receiptStandingQuerySchema, args)),
    'entrance-set': async (args) => {
      const { who, isApproved } = parse(entranceArgs, args);
      return coordinator.setEntrance(who, isApproved);
    },
    entrances: async () => ({ entrances: coordinator.entrances() }),
    'standby-add': (args) => coordinator.addStandby(parse(inviteArgs.pick({ name: true }), args).name),
    'standby-remove': () => coordinator.removeStandby().then(() => ({})),
    promote: async () => ({ ...(await coordinator.promote()), url: coordinator.addresses().http }),
    stop: async () => {
      finish();
      return {};
    },
  };
}

function parseRehomeArguments(args: unknown): Parameters<Coordinator['rehome']> {
  const { login, from, domain, to } = parse(rehomeArgs, args);
  if (domain !== null) return [{ domain }, to];
  return [from === null ? { login: login ?? '' } : { from }, to];
}

function parse<S extends z.ZodType>(schema: S, args: unknown): z.output<S> {
  const { data, problem } = validateWithSchema(schema, args);
  if (problem === undefined) return data;
  throw coordinatorCliArgumentErrors('bad-arguments', { reason: formatSchemaProblem(problem) });
}
