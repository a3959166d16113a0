/** The `audit` command, and the wrapper that records all other commands in the audit log. */
import { z } from 'zod';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Accounts } from '../accounts/accounts.js';
import { extractEntityIds } from '../accounts/audit-entries.js';
import { AUDIT_EVENT_TYPES, type AuditLog, type AuditRecord } from '../accounts/audit-log.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

export interface AuditCommandDeps {
  audit: AuditLog;
  accounts: Pick<Accounts, 'heldByLogin' | 'byLogin'>;
  log: Pick<AccountLog, 'census'>;
}

export interface AuditLogQueryResult {
  /** The matching events, oldest first. */
  events: AuditRecord[];
  /** Whether audit events older than those returned also match the query. */
  hasMore: boolean;
  /** Current e-mail addresses by account id, for those accounts in the events whose logs this node holds. */
  users: Record<string, string>;
}

export type AuditCommands = { audit(args: Record<string, unknown>): Promise<AuditLogQueryResult> };

/**
 * Commands left out of the audit log: status queries, which monitoring scripts repeat, and the internal steps of a
 * backup.
 */
const NOT_RECORDED =
  /^(status|overview|diagnosis|options|can-stop|tools-there|workflow-check|usage-refresh|audit|bundle-list|pool-status|job-list|import-status|storage-list|backup-.*)$/;
const VIA = 'command';

const auditArgs = z.object({
  limit: z.number().int().min(1).max(10_000),
  type: z.array(z.enum(AUDIT_EVENT_TYPES)).optional(),
  user: z.string().max(320).optional(),
  since: z.number().optional(),
  before: z.number().int().optional(),
});

/** Returns the commands wrapped so that each call is recorded, and the `audit` command. */
export function withAudit<C extends { [K in keyof C]: ControlCommandHandler }>(
  deps: AuditCommandDeps,
  commands: C,
): C & AuditCommands {
  const wrapped = Object.entries<ControlCommandHandler>(commands).map(([name, handler]) => [
    name,
    NOT_RECORDED.test(name) ? handler : recorded(deps, name, handler),
  ]);
  return { ...(Object.fromEntries(wrapped) as C), audit: (args: Record<string, unknown>) => report(deps, args) };
}

function recorded(
  { audit, accounts }: AuditCommandDeps,
  action: string,
  handler: ControlCommandHandler,
): ControlCommandHandler {
  return async (args, progress, signal) => {
    const login = args.login ?? args.email;
    const owner = typeof login === 'string' ? await accounts.heldByLogin(login) : undefined;
    // Record only boolean arguments, because the others can contain names or secrets.
    const flags = Object.entries(args).filter((pair): pair is [string, boolean] => typeof pair[1] === 'boolean');
    const event = { type: 'admin', via: VIA, action, owner } as const;
    // The event is written first, because a command may stop the node. A hanging disk must not delay `stop`.
    void audit.record({ ...event, details: Object.fromEntries(flags) });
    try {
      if (typeof login !== 'string') return await handler(args, progress, signal);
      return await audit.withActor({ via: VIA }, async (end) => {
        try {
          return await handler(args, progress, signal);
        } finally {
          end();
        }
      });
    } catch (error) {
      void audit.record({ ...event, details: { failed: isDomainError(error) ? error.code : 'internal' } });
      throw error;
    }
  };
}

async function report({ audit, accounts, log }: AuditCommandDeps, args: unknown): Promise<AuditLogQueryResult> {
  const { limit, type: types, user, since, before: beforeSeq } = parseControlCommandArguments(auditArgs, args);
  const id = user === undefined ? undefined : await idOf(accounts, user);
  const found = await audit.find({ limit: limit + 1, types, id, since, beforeSeq });
  const events = found.slice(0, limit).reverse();
  const users: AuditLogQueryResult['users'] = {};
  for (const account of new Set(events.flatMap(({ actor, owner }) => extractEntityIds([actor, owner])))) {
    const record = await log.census.recordOf(await log.census.of(account));
    if (record?.email && !record.purged) users[account] = record.email;
  }
  return { events, hasMore: found.length > limit, users };
}

async function idOf(accounts: AuditCommandDeps['accounts'], login: string): Promise<string> {
  const id =
    extractEntityIds(login)[0] ?? (await accounts.heldByLogin(login)) ?? (await accounts.byLogin(login))?.account;
  if (id === undefined) throw nodeCliCommandErrors('no-user', { login });
  return id;
}
