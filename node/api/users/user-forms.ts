/** Forms on Galaxy's user preferences page. GET describes a form for the client's form builder, and PUT saves it. */

import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { resetUserPassword, sendAdminActionToHome } from '../../accounts/administration/user-actions.js';
import { needsEmailVerification } from '../../accounts/admission/policy.js';
import { buildVolunteerChoice, hasOptedOutOfVolunteers } from '../../accounts/volunteer-choice.js';
import { accountHomeErrors } from '../../network/homes/home-errors.js';
import type { ApiDeps } from '../http/context.js';
import { setSessionCookie } from '../http/cookies.js';
import { apiErrors } from '../http/errors.js';
import { requireAuthenticated } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { requireSelfOrAdmin, requireSelfOrInstitutionAdmin } from './users.js';

const text = z.string().max(2048);
const informationBody = z.object({
  email: text.nullish(),
  username: text.nullish(),
  allow_volunteers: booleanParam.nullish(),
});
const passwordBody = z.object({
  current: text.nullish(),
  password: text,
  confirm: text.nullish(),
  revoke_api_keys: booleanParam.nullish(),
});

/** The field of a password form that offers to revoke the API keys, which a new password does not end. */
export const REVOKE_KEYS_INPUT = {
  name: 'revoke_api_keys',
  type: 'boolean',
  label: 'Revoke all API keys',
  value: false,
  help: 'Choose this if someone else may have used the account. Scripts then need a new key.',
};

const VOLUNTEERS_INPUT = {
  name: 'allow_volunteers',
  type: 'boolean',
  label: "Let volunteers' computers run my jobs",
  help: "Your institution may invite workstations to help with jobs, which then finish sooner. A volunteer can read the inputs and results of the jobs that it runs. Choose No to keep your data on the institutions' servers, also when colleagues use it. Datasets with access restrictions never go to volunteers.",
};

export function userFormRoutes(
  parent: FastifyInstance,
  deps: Pick<ApiDeps, 'accounts' | 'options' | 'log' | 'verification'>,
): void {
  const app = withRules(parent, { administration: true });
  const { accounts, verification, options, log } = deps;

  app.get('/api/users/:id/information/inputs', reads({ revealsUser: false }), async (request) => {
    const account = requireSelfOrAdmin(request);
    const { record } = await accounts.administration.user(account);
    const { email, username } = record;
    // A script may fill in every field that it is given.
    const hasChoice = account === request.caller.account && isWebClient(request);
    return {
      email,
      username,
      addresses: [],
      inputs: [
        { id: 'email_input', name: 'email', type: 'text', label: 'Email address', value: email, help: '' },
        {
          id: 'name_input',
          name: 'username',
          type: 'text',
          label: 'Public name',
          value: username,
          help: "Shown to others where you share or publish. Use lower-case letters, numbers, '.', '_' and '-'.",
        },
        ...(hasChoice ? [{ ...VOLUNTEERS_INPUT, value: !hasOptedOutOfVolunteers(record) }] : []),
      ],
    };
  });
  app.put('/api/users/:id/information/inputs', rules({ revealsUser: false }), async (request) => {
    const account = await requireSelfOrInstitutionAdmin(request, accounts);
    const { email, username, allow_volunteers: allowed } = parseRequestInput(informationBody, request.body);
    const change = { ...(email ? { email } : {}), ...(username ? { username } : {}) };
    if (!request.caller.admin) await accounts.passwordRules.requireFreeNames(account, change);
    if (typeof allowed === 'boolean') {
      if (account === request.caller.account) await accounts.setPreferences(account, buildVolunteerChoice(allowed));
      else
        throw apiErrors('bad-parameter', { parameter: 'allow_volunteers', reason: 'applies only to your own account' });
    }
    const source = request.caller.admin ? 'admin' : 'user';
    if (request.caller.admin && (await accounts.remote.has(account))) {
      await sendAdminActionToHome(accounts.remote, account, { type: 'rename', ...change });
    } else if (verification === undefined || !needsEmailVerification(options, source)) {
      await accounts.rename(account, change, source);
    } else if (await verification.requestChange(account, request.clientAddress, change)) {
      return { message: 'A link was mailed to the new address. Your address changes when you open it.' };
    }
    return { message: 'User information has been saved.' };
  });

  app.get('/api/users/:id/password/inputs', reads({ revealsUser: false }), async (request) => {
    const account = await requireSelfOrInstitutionAdmin(request, accounts);
    const field = (name: string, label: string) => ({ name, type: 'password', label, value: '' });
    const own = account === request.caller.account;
    return {
      inputs: [
        ...(own ? [field('current', 'Current password')] : []),
        field('password', 'New password'),
        field('confirm', 'Confirm password'),
        // A script may fill in every field that it is given, and would then revoke its own key.
        ...(isWebClient(request) ? [REVOKE_KEYS_INPUT] : []),
      ],
    };
  });
  app.put('/api/users/:id/password/inputs', rules({ revealsUser: true }), async (request, reply) => {
    const account = await requireSelfOrInstitutionAdmin(request, accounts);
    const body = parseRequestInput(passwordBody, request.body);
    const own = account === request.caller.account;
    if (own && !body.current)
      throw apiErrors('bad-parameter', {
        parameter: 'current',
        reason: 'is missing: please provide your current password',
      });
    const change = { password: body.password, confirm: body.confirm };
    if (own && request.caller.isAway) throw accountHomeErrors('moved');
    if (own) {
      await accounts.changePassword(account, { ...change, current: body.current ?? '' });
      if (body.revoke_api_keys) await accounts.keys.revokeAll(account);
    } else await resetUserPassword({ accounts }, account, change, body.revoke_api_keys ?? false);
    log.info({ account, by: request.caller.account ?? 'master key' }, 'password changed');
    // The password change revoked all sessions, so issue a new one to keep this browser signed in.
    if (own && request.session) setSessionCookie(request, reply, (await accounts.openSession(account)).token, deps);
    return { message: 'Password has been changed.' };
  });

  for (const form of ['toolbox_filters', 'communication']) {
    app.get(`/api/users/:id/${form}/inputs`, reads({ revealsUser: false }), async (request) => {
      requireAuthenticated(request);
      requireSelfOrAdmin(request);
      return { inputs: [] };
    });
  }
}
