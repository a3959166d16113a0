/** Reads and describes the clean-up rules in an institution's log. No I/O. */
import {
  CLEANUP_PERIOD_MS,
  CLEANUP_RULE_NAMES,
  type CleanupRuleName,
  type CleanupRuleRecord,
} from '../../../protocol/account/kinds/cleanup.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { cleanupErrors } from './errors.js';

export type CleanupSetting = NonNullable<CleanupRuleRecord['setting']>;
/** The rules that apply to one user. */
export type CleanupRules = Partial<Record<CleanupRuleName, CleanupSetting>>;

const SECONDS = { suffix: 's', noun: 'second', ms: 1000 };
/** There is no `m`, which could be meant as months. */
const UNITS = [
  { suffix: 'd', noun: 'day', ms: DAY_MS },
  { suffix: 'h', noun: 'hour', ms: 3_600_000 },
  { suffix: 'min', noun: 'minute', ms: 60_000 },
  SECONDS,
];
const NOTICE_MS = 14 * DAY_MS;
const STEPS_PER_PERIOD = 20;
const STEP_MS = { min: 500, max: DAY_MS / 2 };

export function getCleanupRuleId(name: CleanupRuleName, user: string | undefined): string {
  return deriveEntityId(user ?? '', 'cleanup', name);
}

/**
 * Whether a standalone node's rule waits to be set again. After a restore it may be one that was switched off since, and
 * after joining it would reach other nodes' users. `storeId` is undefined on a member.
 */
export function isRuleSuspended(setting: CleanupSetting, storeId: string | undefined): boolean {
  return setting.storeId !== storeId;
}

export function findCleanupRules(
  institution: Pick<AccountView, 'get'> | undefined,
  user: string,
  storeId: string | undefined,
): CleanupRules {
  const rules: CleanupRules = {};
  for (const name of CLEANUP_RULE_NAMES) {
    const find = (scope?: string) => institution?.get('cleanupRule', getCleanupRuleId(name, scope))?.setting;
    const setting = find(user) ?? find();
    if (setting && !isRuleSuspended(setting, storeId)) rules[name] = setting;
  }
  return rules;
}

export function getDefaultNoticeMs(periodMs: number): number {
  return Math.min(NOTICE_MS, Math.ceil(periodMs / 2));
}

/** Returns how often an account that keeps changing is reviewed. A period can start that much later than its cause. */
export function getReviewIntervalMs(settings: readonly CleanupSetting[]): number {
  const stepMs = settings.reduce((least, { periodMs }) => Math.min(least, periodMs / STEPS_PER_PERIOD), STEP_MS.max);
  return Math.max(STEP_MS.min, Math.round(stepMs));
}

/**
 * Parses a period such as `30`, which means days, or `90s`, and returns milliseconds.
 * @throws `cleanup/bad-period`
 */
export function parseCleanupPeriod(text: string): number {
  const [, amount, suffix = 'd'] = /^(\d+(?:\.\d+)?)([a-z]+)?$/.exec(text) ?? [];
  const ms = Math.round(Number(amount) * (UNITS.find((unit) => unit.suffix === suffix)?.ms ?? 0));
  if (ms >= CLEANUP_PERIOD_MS.min && ms <= CLEANUP_PERIOD_MS.max) return ms;
  throw cleanupErrors('bad-period', { text });
}

/** Rounds down, so that a user is never promised more time than there is. */
export function formatCleanupPeriod(ms: number): string {
  const unit = UNITS.find((one) => ms >= 3 * one.ms || (ms > 0 && ms % one.ms === 0)) ?? SECONDS;
  return pluralise(Math.floor(ms / unit.ms), unit.noun);
}
