/** Handlers of `galaxy-node cleanup …`. */
import { z } from 'zod';
import { createDraftEntry } from '../../protocol/account/entries.js';
import { CLEANUP_PERIOD_MS, CLEANUP_RULE_NAMES, type CleanupRuleName } from '../../protocol/account/kinds/cleanup.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import type { Accounts } from '../accounts/accounts.js';
import type { AuditLog } from '../accounts/audit-log.js';
import type { Cleanup, CleanupNetwork } from '../accounts/cleanup/cleanup.js';
import { cleanupErrors } from '../accounts/cleanup/errors.js';
import { CleanupForecast, type CleanupForecastDeps, type CleanupForecastReport } from '../accounts/cleanup/forecast.js';
import {
  type CleanupRules,
  type CleanupSetting,
  findCleanupRules,
  formatCleanupPeriod,
  getCleanupRuleId,
  getDefaultNoticeMs,
  isRuleSuspended,
  parseCleanupPeriod,
} from '../accounts/cleanup/rules.js';
import { accountErrors } from '../accounts/errors.js';
import type { InstitutionRoleGroupQuotaLogs } from '../accounts/institution/institutions.js';
import type { OutgoingMailQueue } from '../accounts/mail/mail.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

export interface CleanupCommandDeps extends CleanupForecastDeps {
  log: Pick<AccountLog, 'accounts' | 'view' | 'needs'>;
  cleanup: Pick<Cleanup, 'getCountedMs' | 'isCounting' | 'standaloneStoreId'>;
  accounts: Pick<Accounts, 'byLogin' | 'isHome' | 'people' | 'remote'>;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'id' | 'idOf' | 'view' | 'append'>;
  network(): CleanupNetwork | undefined;
  mail: Pick<OutgoingMailQueue, 'isOn' | 'problem'>;
  audit: Pick<AuditLog, 'record'>;
  ids: { next(): string };
}

export interface CleanupStatus {
  /** `user` is an e-mail address, or null for all users. */
  rules: {
    rule: CleanupRuleName;
    user: string | null;
    days: number;
    noticeDays: number | null;
    setAt: number;
    isSuspended: boolean;
  }[];
  /** What delays the rules at present, and which users' rules the command has removed. */
  warnings: string[];
}

export interface CleanupDryRun extends CleanupForecastReport {
  /** False if the latest changes of some users at other nodes could not be fetched. */
  isComplete: boolean;
}

const LISTED_ITEMS = { usual: 50, max: 10_000 };
const period = z.string().max(64).optional();
const user = z.string().min(1).max(255).optional();
const ruleArgs = z.object({ purgeDeleted: period, expireUnused: period, notice: period, user });
const setArgs = ruleArgs.extend({ force: z.boolean().optional() });
const offArgs = z.object({ rule: z.enum(CLEANUP_RULE_NAMES).optional(), user });
const dryRunArgs = ruleArgs.extend({
  limit: z.number().int().min(1).max(LISTED_ITEMS.max).default(LISTED_ITEMS.usual),
});

export function createCleanupCommands(deps: CleanupCommandDeps): Record<string, ControlCommandHandler> {
  return {
    'cleanup-show': () => describeRules(deps),
    async 'cleanup-set'(args) {
      const request = parseControlCommandArguments(setArgs, args);
      const rules = parseRules(deps, request);
      if (Object.keys(rules).length === 0) throw cleanupErrors('no-rule');
      const account = await findOwnUser(deps, request.user);
      const isShort = Object.values(rules).some(({ periodMs, noticeMs }) => (noticeMs || periodMs) < DAY_MS);
      if (isShort && account === undefined && !request.force) throw cleanupErrors('too-short');
      for (const name of CLEANUP_RULE_NAMES) if (rules[name]) await saveRule(deps, name, account, rules[name]);
      return describeRules(deps);
    },
    'cleanup-off': (args) => switchOff(deps, parseControlCommandArguments(offArgs, args)),
    'cleanup-dry-run': (args, _progress, signal) =>
      runDry(deps, parseControlCommandArguments(dryRunArgs, args), signal),
  };
}

async function switchOff(deps: CleanupCommandDeps, request: z.output<typeof offArgs>): Promise<CleanupStatus> {
  const { institutions, accounts } = deps;
  const account = await findOwnUser(deps, request.user);
  const records = [...(await institutions.view(institutions.id, 0)).list('cleanupRule')];
  const removed: string[] = [];
  for (const { id, name, user: scope, setting } of records) {
    if (setting === null || name !== (request.rule ?? name) || scope !== (account ?? scope)) continue;
    if (scope !== undefined && account === undefined) {
      // An exemption removes nothing, and must still hold when the general rule is switched on again.
      if (setting.periodMs === CLEANUP_PERIOD_MS.max) continue;
      const address = (await accounts.people.addressOf(scope)) ?? scope;
      removed.push(`The ${name} rule of ${address} (${formatCleanupPeriod(setting.periodMs)}) was removed too.`);
    }
    await saveRule(deps, name, scope, null, id);
  }
  const { rules, warnings } = await describeRules(deps);
  return { rules, warnings: [...removed, ...warnings] };
}

function parseRules({ ids, clock, cleanup }: CleanupCommandDeps, request: z.output<typeof ruleArgs>): CleanupRules {
  const [purgeMs, expireMs, noticeMs] = [request.purgeDeleted, request.expireUnused, request.notice].map((text) =>
    text === undefined ? undefined : parseCleanupPeriod(text),
  );
  if (noticeMs !== undefined && noticeMs >= (expireMs ?? 0)) throw cleanupErrors('bad-notice');
  const storeId = cleanup.standaloneStoreId;
  const common = { version: ids.next(), setAt: clock.now(), ...(storeId && { storeId }) };
  const rules: CleanupRules = {};
  if (purgeMs) rules['purge-deleted'] = { ...common, periodMs: purgeMs, noticeMs: 0 };
  if (expireMs)
    rules['expire-unused'] = { ...common, periodMs: expireMs, noticeMs: noticeMs ?? getDefaultNoticeMs(expireMs) };
  return rules;
}

async function findOwnUser({ accounts, institutions }: CleanupCommandDeps, login: string | undefined) {
  if (login === undefined) return undefined;
  const account = (await accounts.byLogin(login))?.account;
  if (account === undefined) throw nodeCliCommandErrors('no-user', { login });
  if (institutions.idOf(account) === institutions.id || (await accounts.remote.has(account))) return account;
  throw accountErrors('other-institution');
}

/** Repeating a command must not restart the periods, since configuration tools do so at every run. */
function isSameSetting(a: CleanupSetting | null | undefined, b: CleanupSetting | null | undefined): boolean {
  return a?.periodMs === b?.periodMs && a?.noticeMs === b?.noticeMs && a?.storeId === b?.storeId;
}

async function saveRule(
  { institutions, audit }: CleanupCommandDeps,
  name: CleanupRuleName,
  account: string | undefined,
  setting: CleanupSetting | null,
  id = getCleanupRuleId(name, account),
): Promise<void> {
  if (isSameSetting((await institutions.view(institutions.id, 0)).get('cleanupRule', id)?.setting, setting)) return;
  const draft = createDraftEntry('cleanup_rule.set', { id, name, setting, ...(account && { user: account }) });
  await institutions.append(() => [draft]);
  const details = { rule: name, ...(setting && { days: setting.periodMs / DAY_MS }) };
  await audit.record({ type: 'admin', action: setting ? 'cleanup-set' : 'cleanup-off', owner: account, details });
}

async function describeRules(deps: CleanupCommandDeps): Promise<CleanupStatus> {
  const { institutions, accounts, cleanup, mail } = deps;
  const rules: CleanupStatus['rules'] = [];
  const institution = await institutions.view();
  for (const { id, name, user: account, setting } of [...institution.list('cleanupRule')]) {
    // A rule from before joining has another id, and is listed only until the institution has its own.
    if (setting === null || (institution.get('cleanupRule', getCleanupRuleId(name, account))?.id ?? id) !== id)
      continue;
    const isSuspended = isRuleSuspended(setting, cleanup.standaloneStoreId);
    const { periodMs, noticeMs, setAt } = setting;
    const address = account === undefined ? null : ((await accounts.people.addressOf(account)) ?? account);
    rules.push({
      rule: name,
      user: address,
      days: periodMs / DAY_MS,
      noticeDays: noticeMs / DAY_MS || null,
      setAt,
      isSuspended,
    });
  }
  if (rules.length === 0) return { rules, warnings: [] };
  const silent = (deps.network()?.listSilentMembers() ?? []).map(({ name }) => name).join(', ');
  const lacksMail = rules.some(({ noticeDays }) => noticeDays) && (!mail.isOn || mail.problem !== undefined);
  const warnings = [
    rules.some(({ isSuspended }) => isSuspended) &&
      'A suspended rule is from before a restore or before joining. Set it again to apply it.',
    !cleanup.isCounting && 'No time counts at this node while it drains or is not connected to the coordinator.',
    silent && `Nothing more is deleted or purged until these members are back or revoked: ${silent}.`,
    lacksMail && 'This node cannot send e-mail, so a notice starts only when its user has seen it in Galaxy.',
  ];
  return { rules, warnings: warnings.flatMap((warning) => warning || []) };
}

async function runDry(
  deps: CleanupCommandDeps,
  request: z.output<typeof dryRunArgs>,
  signal: AbortSignal,
): Promise<CleanupDryRun> {
  const { log, accounts, institutions } = deps;
  const proposed = parseRules(deps, request);
  const only = await findOwnUser(deps, request.user);
  const institution = await institutions.view();
  if (Object.keys(proposed).length === 0 && ![...institution.list('cleanupRule')].some(({ setting }) => setting))
    throw cleanupErrors('no-rule');
  let isComplete = true;
  const isRemoteUser = await accounts.remote.fetchAll(() => {
    isComplete = false;
  });
  const forecast = new CleanupForecast(deps, { itemsMax: request.limit });
  for await (const account of only ? [only] : log.accounts()) {
    signal.throwIfAborted();
    if (isRoleGroupQuotaLogId(account)) continue;
    if (accounts.isHome(account) ? institutions.idOf(account) !== institutions.id : !isRemoteUser(account)) continue;
    const rules = findCleanupRules(institution, account, deps.cleanup.standaloneStoreId);
    for (const name of CLEANUP_RULE_NAMES) {
      const keepsOwnRule = !only && institution.get('cleanupRule', getCleanupRuleId(name, account))?.setting;
      if (proposed[name] && !keepsOwnRule && !isSameSetting(proposed[name], rules[name])) rules[name] = proposed[name];
    }
    if (Object.keys(rules).length > 0) await forecast.add(await log.view(account, { inPassing: true }), rules);
  }
  return { ...(await forecast.finish(signal)), isComplete };
}
