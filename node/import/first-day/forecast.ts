/**
 * This folder tells a dry run what would not work on the first day after the switch. It reads the old database a page
 * at a time, and reports findings. This file runs the checks, and has those of users and tables.
 */
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { ImportedUserPlan } from '../accounts/user-plan.js';
import { type GalaxyUser, readGalaxyUsers } from '../accounts/user-rows.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { TABLES_WITHOUT_COUNTERPART } from '../records/preferences.js';
import type { ImportReportWriter } from '../report.js';
import type { GalaxySetupPlan } from '../setup/galaxy-setup.js';
import { GALAXY_COLUMNS } from '../source/known-columns.js';
import { readIfIntact } from '../units.js';
import { findBrokenExportLinks, findBrokenItemLinks, findPrivateLinks } from './links.js';
import { getPlannedOptions, loadPlannedTools, type PlannedOptions } from './planned-node.js';
import { findBlockedWorkflows } from './workflows.js';

/** `user` is the `galaxy_user` row of the person whom a finding concerns. */
type Findings = AsyncIterable<ImportFinding & { user?: number }>;

/** The tables that are read for the schema's version and for the installed tools. */
const SETUP_TABLES = [
  ...['alembic_version', 'migrate_version', 'tool_shed_repository', 'tool_dependency'],
  ...['repository_dependency', 'repository_repository_dependency_association'],
];

export async function forecastFirstDay(
  { clock }: { clock: Clock },
  context: GalaxyImportContext,
  { plan, report, setup }: { plan: ImportedUserPlan; report: ImportReportWriter; setup: GalaxySetupPlan },
): Promise<void> {
  const options = getPlannedOptions(setup);
  const checks: Record<string, Findings> = {
    'blocked users': findBlockedUsers(context, plan, options),
    'blocked workflows': findBlockedWorkflows(context, options, () => loadPlannedTools(clock, setup, options)),
    'links to items': findBrokenItemLinks(context, options),
    'links to exports': findBrokenExportLinks(context),
    'links by id': findPrivateLinks(context),
    'unread tables': findUnreadTables(context),
  };
  const erased = new Set(plan.findings.flatMap(({ rule, row }) => (rule === 'user-erased' ? row : [])));
  const note = ({ user, ...finding }: ImportFinding & { user?: number }) => {
    if (user && erased.has(user)) return;
    // Erasure finds a line by this id, also if the user is imported only later.
    const account = user ? (context.accountOf(user) ?? context.idOf('galaxy_user', user)) : undefined;
    report.add({ type: 'finding', account, ...finding });
  };
  for (const [subject, findings] of Object.entries(checks)) {
    await readIfIntact(subject, note, async () => {
      for await (const finding of findings) {
        context.signal.throwIfAborted();
        note(finding);
        await report.flush();
        await yieldToEventLoop();
      }
    });
  }
}

async function* findBlockedUsers(
  context: GalaxyImportContext,
  plan: ImportedUserPlan,
  options: PlannedOptions,
): Findings {
  for await (const page of readGalaxyUsers(context)) {
    for (const user of page) {
      const planned = plan.users.get(user.row);
      if (planned === undefined || planned.isMerged || user.isDeleted || user.isInactive) continue;
      const detail = findSignInObstacle(user, options);
      if (detail) yield { rule: 'user-blocked', table: 'galaxy_user', row: user.row, user: user.row, detail };
    }
    await yieldToEventLoop();
  }
}

/** Returns undefined if one of the user's ways to sign in works here. */
function findSignInObstacle({ password, ldap, proxy, identities }: GalaxyUser, options: PlannedOptions) {
  const issuers = options['openid.providers'].map(({ issuer }) => issuer);
  // Galaxy gives the users of a provider a random password, which they do not know.
  const knowsPassword = password !== undefined && identities.length === 0;
  const ways = [
    knowsPassword && { works: !options['accounts.providerOnly'], remedy: 'turn accounts.providerOnly off' },
    ldap && { works: options['accounts.authConf'] !== null, remedy: 'set accounts.authConf' },
    proxy && { works: options['accounts.proxySignIn'] !== null, remedy: 'set accounts.proxySignIn' },
    ...identities.map(({ issuer }) => ({
      works: issuers.includes(issuer),
      remedy: `add ${issuer} to openid.providers`,
    })),
  ].flatMap((way) => way || []);
  if (ways.some(({ works }) => works)) return undefined;
  const remedies = ways.map(({ remedy }) => remedy).join(', or ') || 'set a password with `galaxy-node user passwd`';
  return `To let the user sign in, ${remedies}.`;
}

async function* findUnreadTables({ database }: GalaxyImportContext): Findings {
  const read = new Set([...Object.keys(GALAXY_COLUMNS), ...SETUP_TABLES]);
  // The import only counts the rows of these.
  for (const table of TABLES_WITHOUT_COUNTERPART) read.delete(table);
  for (const table of database.listTables().sort()) {
    if (read.has(table)) continue;
    const detail = await database.query(`SELECT 0 AS id, COUNT(*) AS total FROM "${table.replaceAll('"', '""')}"`).then(
      ([row]) => Number(row?.total) > 0 && pluralise(Number(row?.total), 'row'),
      // A site's own table may be closed to Galaxy's user.
      (error: unknown) =>
        isDomainError(error) && /\/(unreadable|query-failed)$/.test(error.code)
          ? 'Its rows cannot be counted.'
          : Promise.reject(error),
    );
    if (detail) yield { rule: 'table-not-read', table, row: 0, detail };
  }
}
