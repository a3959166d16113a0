/** What `galaxy-node workflow` asks of the running node before it speaks its API: whose account it uses, and which tools are there. */

import { z } from 'zod';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { Slices } from '../../protocol/runtime/slices.js';
import type { Accounts } from '../accounts/accounts.js';
import type { Toolbox } from '../toolbox/tool.js';
import { allSteps } from '../workflows/definition.js';
import { lackingVersion } from '../workflows/missing.js';
import { toolOfStep } from '../workflows/step-model.js';
import { definitionOf, newestVersions } from '../workflows/versions.js';
import { commandErrors, parseArguments } from './users.js';

export interface CommandSession {
  /** Where the node is reached from this machine. */
  url: string;
  username: string;
  /** A sign-in, and what has to be sent along to end it. */
  token: string;
  csrf: string;
}

export interface ToolsFound {
  missing: string[];
  /** Sentences about other versions that take the place of those named. */
  changes: string[];
  missingPrograms?: { tool: string; reason: string }[];
}

/** So many tools are asked about at once: a request to the control socket has a bound. */
export const TOOLS_ASKED_MAX = 50;

const sessionArgs = z.object({ login: z.string().nullable() });
const toolsArgs = z.object({
  tools: z.array(z.object({ id: z.string().max(1024), version: z.string().max(255) })).max(TOOLS_ASKED_MAX),
});

export interface WorkflowCommands {
  /** `login` null: the only user that there is. Errors: `command/no-user`, `command/which-user`, `accounts/elsewhere`. */
  session(args: Record<string, unknown>): Promise<CommandSession>;
  'tools-there'(args: Record<string, unknown>): Promise<ToolsFound>;
}

export function workflowCommands(
  accounts: Pick<Accounts, 'byLogin' | 'list' | 'record' | 'openSession'>,
  toolbox: Toolbox,
  url: () => string,
): WorkflowCommands {
  const accountOf = async (login: string | null) => {
    if (login !== null) {
      const found = await accounts.byLogin(login);
      if (found === undefined) throw commandErrors('no-user', { login });
      return found.account;
    }
    const [only, ...others] = await accounts.list({ deleted: false });
    if (only === undefined || others.length > 0) {
      throw commandErrors('which-user', { users: only === undefined ? 'no user' : 'more than one user' });
    }
    return only.id;
  };
  return {
    async session(args) {
      const { login } = parseArguments(sessionArgs, args);
      const { id, username, deleted } = await accounts.record(await accountOf(login));
      if (deleted) throw commandErrors('no-user', { login: login ?? username });
      const { token, session } = await accounts.openSession(id);
      return { url: reachable(url()), username, token, csrf: session.csrf };
    },
    async 'tools-there'(args) {
      const found: ToolsFound = { missing: [], changes: [] };
      for (const tool of parseArguments(toolsArgs, args).tools) {
        const there = toolOfStep({ tool }, { toolbox, ownTool: () => undefined });
        if (there.tool === undefined) found.missing.push(tool.id);
        if (there.change) found.changes.push(there.change);
        const reason = there.tool && toolbox.lacks?.(there.tool);
        if (reason) found.missingPrograms = [...(found.missingPrograms ?? []), { tool: tool.id, reason }];
      }
      return found;
    },
  };
}

export interface MissingTool {
  id: string;
  workflows: number;
  users: number;
}

const MISSING_MAX = 1000;

/** The tools that the newest versions of the users' workflows lack, the most wanted first. It names no user and no workflow. */
export async function missingToolsOfUsers(
  accounts: Pick<Accounts, 'list'>,
  log: Pick<AccountLog, 'view'>,
  toolbox: Toolbox,
): Promise<{ tools: MissingTool[]; total: number }> {
  const found = new Map<string, { workflows: number; users: Set<string> }>();
  const slices = new Slices('looking for missing tools');
  for (const { id: account } of await accounts.list({ deleted: false })) {
    const view = await log.view(account);
    await slices.each(newestVersions(view), ([workflow, version]) => {
      const record = view.get('workflow', workflow);
      if (record === undefined || record.deleted) return;
      for (const id of new Set(
        allSteps(definitionOf(view, version)).flatMap((step) => lackingVersion(step, toolbox) ?? []),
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

/** Whoever listens everywhere is reached on the loopback address. */
function reachable(url: string): string {
  return url.replace('//0.0.0.0:', '//127.0.0.1:').replace('//[::]:', '//[::1]:');
}
