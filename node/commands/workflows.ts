/**
 * Control commands that `galaxy-node workflow` uses before it calls the API: opening a session and checking for tools.
 */

import { z } from 'zod';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import type { Accounts } from '../accounts/accounts.js';
import type { Toolbox } from '../toolbox/tool.js';
import { flattenWorkflowSteps } from '../workflows/definition.js';
import { getStepToolIdIfNotInstalled } from '../workflows/missing.js';
import { resolveStepTool } from '../workflows/step-model.js';
import { getLatestWorkflowVersionIds, loadWorkflowDefinition } from '../workflows/versions.js';
import { findNamedAccount, type NamedAccountSource } from './named-account.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

export interface CliUserSession {
  /** The node's URL as seen from this machine. */
  url: string;
  /** The base URL for links that users open. */
  siteUrl: string;
  username: string;
  /** The session token. `csrf` is needed to sign out again. */
  token: string;
  csrf: string;
}

export interface WorkflowToolAvailability {
  missing: string[];
  /** Messages about tools for which another version will be substituted. */
  changes: string[];
  missingPrograms?: { tool: string; reason: string }[];
}

/** Maximum number of tools per availability query, because control socket requests are limited in size. */
export const TOOLS_PER_CLI_QUERY_MAX = 50;

const sessionArgs = z.object({ login: z.string().nullable() });
const toolsArgs = z.object({
  tools: z.array(z.object({ id: z.string().max(1024), version: z.string().max(255) })).max(TOOLS_PER_CLI_QUERY_MAX),
});

export interface WorkflowCliSocketHandlers {
  /**
   * Opens a session for `login`, or for the node's only user if `login` is null.
   * @throws `command/no-user`, `command/which-user`, `accounts/elsewhere`
   */
  session(args: Record<string, unknown>): Promise<CliUserSession>;
  'tools-there'(args: Record<string, unknown>): Promise<WorkflowToolAvailability>;
}

export function createWorkflowCliSocketHandlers(
  accounts: NamedAccountSource & Pick<Accounts, 'list' | 'record' | 'openSession'>,
  toolbox: Toolbox,
  url: () => string,
  siteUrl = url,
): WorkflowCliSocketHandlers {
  const accountOf = async (login: string | null) => {
    if (login !== null) {
      const found = await findNamedAccount(accounts, login);
      if (found === undefined) throw nodeCliCommandErrors('no-user', { login });
      return found;
    }
    const [only, ...others] = await accounts.list({ deleted: false });
    if (only === undefined || others.length > 0) {
      throw nodeCliCommandErrors('which-user', { users: only === undefined ? 'no user' : 'more than one user' });
    }
    return only.id;
  };
  return {
    async session(args) {
      const { login } = parseControlCommandArguments(sessionArgs, args);
      const { id, username, deleted } = await accounts.record(await accountOf(login));
      if (deleted) throw nodeCliCommandErrors('no-user', { login: login ?? username });
      const { token, session } = await accounts.openSession(id);
      return { url: toLocalUrl(url()), siteUrl: toLocalUrl(siteUrl()), username, token, csrf: session.csrf };
    },
    async 'tools-there'(args) {
      const found: WorkflowToolAvailability = { missing: [], changes: [] };
      for (const tool of parseControlCommandArguments(toolsArgs, args).tools) {
        const resolved = resolveStepTool({ tool }, { toolbox, ownTool: () => undefined });
        if (resolved.tool === undefined) found.missing.push(tool.id);
        if (resolved.change) found.changes.push(resolved.change);
        const reason = resolved.tool && toolbox.lacks?.(resolved.tool);
        if (reason) found.missingPrograms = [...(found.missingPrograms ?? []), { tool: tool.id, reason }];
      }
      return found;
    },
  };
}

export interface MissingWorkflowToolDemand {
  id: string;
  workflows: number;
  users: number;
}

const MISSING_MAX = 1000;

/**
 * Lists the missing tools that users' current workflows need, most requested first. Reveals no user or workflow names.
 */
export async function listMissingWorkflowTools(
  accounts: Pick<Accounts, 'list'>,
  log: Pick<AccountLog, 'view'>,
  toolbox: Toolbox,
): Promise<{ tools: MissingWorkflowToolDemand[]; total: number }> {
  const found = new Map<string, { workflows: number; users: Set<string> }>();
  const slices = new EventLoopYielder('looking for missing tools');
  for (const { id: account } of await accounts.list({ deleted: false })) {
    const view = await log.view(account);
    await slices.each(getLatestWorkflowVersionIds(view), ([workflow, version]) => {
      const record = view.get('workflow', workflow);
      if (record === undefined || record.deleted) return;
      for (const id of new Set(
        flattenWorkflowSteps(loadWorkflowDefinition(view, version)).flatMap(
          (step) => getStepToolIdIfNotInstalled(step, toolbox) ?? [],
        ),
      )) {
        const { workflows, users } = found.get(id) ?? { workflows: 0, users: new Set<string>() };
        found.set(id, { workflows: workflows + 1, users: users.add(account) });
      }
    });
  }
  const tools = Array.from(found, ([id, { workflows, users }]) => ({
    id: id.slice(0, 255),
    workflows,
    users: users.size,
  }));
  tools.sort((a, b) => b.users - a.users || b.workflows - a.workflows);
  return { tools: tools.slice(0, MISSING_MAX), total: tools.length };
}

/** Replaces a wildcard listen address in a URL with the loopback address. */
function toLocalUrl(url: string): string {
  return url.replace('//0.0.0.0:', '//127.0.0.1:').replace('//[::]:', '//[::1]:');
}
