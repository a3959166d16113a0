/**
 * The control command that finds what would stop a workflow on the running node. A request on the control socket is too
 * small for a workflow, so the caller leaves it in the data folder for the duration of the command.
 */

import { readFile } from 'node:fs/promises';
import { z } from 'zod';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import type { Accounts } from '../accounts/accounts.js';
import { createToolParameterDataLookup, type ToolParameterDataLookupDeps } from '../jobs/submit/tool-context.js';
import { migrateLegacyParamAndOutputNames } from '../workflows/former-steps.js';
import { generateWorkflowObstacles, type WorkflowObstacleDeps } from '../workflows/invocations/obstacles.js';
import { readWorkflow } from '../workflows/read.js';
import { findNamedAccount, type NamedAccountSource } from './named-account.js';
import { parseControlCommandArguments } from './users.js';

export interface WorkflowCheckDeps extends ToolParameterDataLookupDeps, Pick<WorkflowObstacleDeps, 'toolbox'> {
  accounts: NamedAccountSource & Pick<Accounts, 'list'>;
  log: Pick<AccountLog, 'view'>;
  folder: { file(name: string): string };
}

const checkArgs = z.object({ file: z.string().regex(/^workflow-check-[\w-]{1,64}\.json$/) });
const checkRequest = z.object({
  workflow: z.unknown(),
  /** The user who would run the workflow. Null means the node's only user, if there is just one. */
  login: z.string().nullable(),
  inputs: z.record(z.string(), z.json()).optional(),
  isCorrected: z.boolean(),
});
export type WorkflowCheckRequest = z.output<typeof checkRequest>;

export async function checkWorkflowOnNode(
  deps: WorkflowCheckDeps,
  args: Record<string, unknown>,
): Promise<{ problems: string[] }> {
  const { accounts, toolbox, tables } = deps;
  const text = await readFile(deps.folder.file(parseControlCommandArguments(checkArgs, args).file), 'utf8');
  const { workflow, login, inputs, isCorrected } = parseControlCommandArguments(checkRequest, JSON.parse(text));
  const definition = readWorkflow(workflow);
  migrateLegacyParamAndOutputNames(definition);
  const users = login === null ? await accounts.list({ deleted: false }) : [];
  const only = users.length === 1 ? users[0]?.id : undefined;
  const account = login === null ? only : await findNamedAccount(accounts, login);
  const view = account === undefined ? undefined : await deps.log.view(account);
  const context = view
    ? createToolParameterDataLookup(view, '', deps)
    : { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '', tables };
  const options = { isCorrected, ...(inputs && { inputs }) };
  const steps = generateWorkflowObstacles({ toolbox, view, context }, definition, options);
  return { problems: await new EventLoopYielder('checking a workflow').run(steps) };
}
