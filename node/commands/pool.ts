/** Handlers of `galaxy-node pool …`: lending between nodes, and this node's volunteers. */

import { z } from 'zod';
import type { AccountView } from '../../protocol/account/records.js';
import { httpBaseUrlSchema } from '../../protocol/calls/shapes.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { issueVolunteerInvitation } from '../../protocol/trust/volunteer-invitation.js';
import type { IdleMemberReport } from '../jobs/lending/idle-members.js';
import { sponsorErrors } from '../jobs/volunteers/errors.js';
import { type InvitationRecord, VOLUNTEERS_MAX } from '../jobs/volunteers/registry.js';
import type { VolunteerSponsor, VolunteerStatus } from '../jobs/volunteers/sponsor.js';
import { listSuspectJobs, type SuspectJob } from '../jobs/volunteers/warnings.js';
import { parseControlCommandArguments } from './users.js';

const INVITATION_MS_MAX = 366 * 24 * 3_600_000;

export interface PoolCommandDeps {
  volunteers: VolunteerSponsor;
  /** The key of this node's host for volunteers. */
  signer: Signer;
  lending(): { offload: boolean; lend: boolean; isMember: boolean };
  /** Returns undefined on a standalone node. */
  surveyIdleMembers(signal?: AbortSignal): Promise<IdleMemberReport> | undefined;
  setOption(name: string, value: unknown): Promise<unknown>;
  store: Pick<KeyValueStore, 'iterate'>;
  accountLog: Pick<AccountLog, 'view'>;
  hasGroup(name: string): boolean;
  institution(): string;
  url(): string;
  clock: Pick<Clock, 'now'>;
}

type Invitation = Omit<InvitationRecord, 'storeId'>;
export type PoolStatus = ReturnType<PoolCommandDeps['lending']> & {
  volunteers: VolunteerStatus[];
  invitations: Invitation[];
  /** Ids of the tools that stay at nodes because they gave other results on two volunteers. */
  unfitTools: string[];
  /** Only `pool status` on a member reports this. */
  idleMembers?: IdleMemberReport | undefined;
};
export type PoolInvitation = Invitation & { invitation: string; url: string };
/** `user` and `tool` are null if this node does not have the owner's log, as for a borrowed job. */
export type PoolSuspectJobs = { jobs: (SuspectJob & { user: string | null; tool: string | null })[] };
export type PoolChange = { name: string; kind: 'volunteer' | 'invitation' | 'tool' };

const inviteArgs = z.object({
  machines: z.number().int().min(1).max(VOLUNTEERS_MAX),
  validMs: z.number().int().positive().max(INVITATION_MS_MAX, 'must be at most a year'),
  group: z.string().min(1).max(255).optional(),
  url: httpBaseUrlSchema.optional(),
});
const nameArgs = z.object({ name: z.string().min(1).max(128) });
const switchArgs = z.object({ isOn: z.boolean() });

export function createPoolCommandHandlers(deps: PoolCommandDeps) {
  const { volunteers, clock } = deps;
  const { registry } = volunteers;
  const status = async (): Promise<PoolStatus> => ({
    ...deps.lending(),
    volunteers: volunteers.list(),
    unfitTools: [...new Set(registry.listUnfitTools().map(({ id }) => id))],
    invitations: registry.openInvitations().map(({ storeId: _, ...invitation }) => invitation),
  });
  return {
    'pool-status': async (_args?: unknown, _progress?: unknown, signal?: AbortSignal): Promise<PoolStatus> => {
      const idleMembers = await deps.surveyIdleMembers(signal);
      return { ...(await status()), ...(idleMembers && { idleMembers }) };
    },
    'pool-suspect-jobs': async (): Promise<PoolSuspectJobs> => {
      const jobs: PoolSuspectJobs['jobs'] = [];
      const suspects = await listSuspectJobs(deps.store, registry.list());
      let view: AccountView | undefined;
      for (const one of suspects.sort((a, b) => a.account.localeCompare(b.account))) {
        if (view?.account !== one.account) view = await deps.accountLog.view(one.account, { inPassing: true });
        const user = view.get('account', one.account)?.username ?? null;
        jobs.push({ ...one, user, tool: view.get('job', one.job)?.tool ?? null });
      }
      return { jobs };
    },
    'pool-switch': async (args: Record<string, unknown>): Promise<PoolStatus> => {
      const { isOn } = parseControlCommandArguments(switchArgs, args);
      for (const option of ['jobs.offload', 'jobs.lend']) await deps.setOption(option, isOn);
      return status();
    },
    'pool-invite': async (args: Record<string, unknown>): Promise<PoolInvitation> => {
      const { machines, validMs, group, url: given } = parseControlCommandArguments(inviteArgs, args);
      if (group !== undefined && !deps.hasGroup(group)) throw sponsorErrors('no-group', { group });
      const url = (given ?? deps.url()).replace(/\/+$/, '');
      if (/^https?:\/\/(0\.0\.0\.0|\[::\])[:/]/.test(`${url}/`)) throw sponsorErrors('no-address');
      const {
        secret,
        storeId: _,
        ...terms
      } = await registry.invite({ machines, expiresAt: clock.now() + validMs, group });
      const invitation = issueVolunteerInvitation(deps.signer, {
        institution: deps.institution(),
        url,
        secret,
        expiresAt: terms.expiresAt,
      });
      return { ...terms, invitation, url };
    },
    'pool-revoke': async (args: Record<string, unknown>): Promise<PoolChange> => {
      const { name } = parseControlCommandArguments(nameArgs, args);
      // Invitations come first, so that a machine cannot protect one by taking its id as a name.
      if (await registry.withdraw(name)) return { name, kind: 'invitation' };
      const volunteer = registry.find(name);
      if (volunteer === undefined) throw sponsorErrors('not-found', { name });
      await registry.update(volunteer.peer, () => ({ standing: 'revoked' }));
      return { name: volunteer.name, kind: 'volunteer' };
    },
    'pool-suspend': async (args: Record<string, unknown>): Promise<PoolChange> => {
      const { name } = parseControlCommandArguments(nameArgs, args);
      const volunteer = registry.find(name);
      if (volunteer === undefined) throw sponsorErrors('not-found', { name });
      await registry.suspend(volunteer.peer, 'its administrator has found it faulty');
      return { name: volunteer.name, kind: 'volunteer' };
    },
    'pool-reinstate': async (args: Record<string, unknown>): Promise<PoolChange> => {
      const { name } = parseControlCommandArguments(nameArgs, args);
      const tools = registry.listUnfitTools().filter(({ id }) => id === name);
      for (const { key } of tools) await registry.updateTool(key, async () => ({}));
      if (tools.length > 0) return { name, kind: 'tool' };
      const volunteer = registry.find(name);
      if (volunteer === undefined) throw sponsorErrors('not-found', { name });
      await registry.reinstate(volunteer);
      return { name: volunteer.name, kind: 'volunteer' };
    },
  };
}
