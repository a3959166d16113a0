/** Reads the old server's users with their credentials, a page at a time. The results contain secrets. */
import { z } from 'zod';
import { type GalaxyPasswordHash, splitGalaxyPasswordHash } from '../../../protocol/trust/wrapped-password.js';
import { isImportedApiKey } from '../../accounts/auth/api-keys.js';
import type { OpenIdIdentity } from '../../accounts/auth/identities.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { getTime, groupRows } from '../records/row-values.js';
import { type GalaxyRow, readJsonColumn } from '../source/database.js';
import { isSettingOn, readPasswordSignInRule } from './password-sign-in.js';
import { createFinding } from './rules.js';

const USERS_PER_PAGE = 500;
const OIDC_TABLE = 'oidc_user_authnz_tokens';
const CUSTOS_TABLE = 'custos_authnz_token';

const idTokenClaims = z.object({ iss: z.string().min(1).max(1024), sub: z.string().min(1).max(1024) });

export interface GalaxyUser {
  row: number;
  email: string;
  username: string;
  createdAt: number;
  isDeleted: boolean;
  isPurged: boolean;
  isInactive: boolean;
  /** Whether the user could have typed any address, because the server never asked for a confirmation. */
  isUnproven: boolean;
  /** Undefined if no password signs the user in. */
  password: GalaxyPasswordHash | undefined;
  /**
   * Changes when the password does. It is not computed from the password, so it cannot be used to guess one: Galaxy
   * draws a new salt for each password, and for an unsalted hash only the row's times are left.
   */
  passwordStamp: string;
  /** Whether the old server asked a directory for the user's password, and whether the user had another way in. */
  ldap: 'expected' | 'optional' | undefined;
  /** Likewise for the header of the old server's proxy. */
  proxy?: GalaxyUser['ldap'];
  key: { key: string; createdAt: number } | undefined;
  identities: OpenIdIdentity[];
  /** What will not arrive if the user is imported. */
  findings: ImportFinding[];
}

export async function* readGalaxyUsers({
  database,
  settings,
  signal,
}: Pick<GalaxyImportContext, 'database' | 'settings' | 'signal'>): AsyncIterable<GalaxyUser[]> {
  const signInOf = await readPasswordSignInRule(settings);
  const needsActivation = isSettingOn(settings, 'user_activation_on');
  const admins = new Set(
    String(settings.value('admin_users') ?? '')
      .split(',')
      .map((email) => email.trim()),
  );
  for await (const rows of database.scan('galaxy_user', {}, USERS_PER_PAGE)) {
    signal.throwIfAborted();
    const ofUsers = async (table: string) =>
      groupRows(await database.select(table, { user_id: rows.map(({ id }) => id) }), 'user_id');
    const [keys, oidc, custos] = [await ofUsers('api_keys'), await ofUsers(OIDC_TABLE), await ofUsers(CUSTOS_TABLE)];
    yield rows.map((row) => {
      const email = String(row.email ?? '');
      const findings: ImportFinding[] = [];
      const report = (rule: Parameters<typeof createFinding>[0]) =>
        findings.push(createFinding(rule, 'galaxy_user', row.id));
      const ways = signInOf({ email, username: String(row.username ?? '') });
      const [isLocal, isLdap] = [row.external !== true && ways.isLocal, row.external !== true && ways.isLdap];
      const password = isLocal ? splitGalaxyPasswordHash(String(row.password ?? '')) : undefined;
      if (password === undefined) report(isLocal ? 'password-unreadable' : 'password-external');
      const times = password?.isSalted === false ? [row.last_password_change, row.update_time] : [];
      // Galaxy does not ask a user whom a proxy signs in for an activation.
      const isInactive = needsActivation && row.active === false && row.external !== true;
      if (isInactive) report('user-inactive');
      if (email !== '' && admins.has(email)) report('user-administrator');
      const readIdentities = (table: string, tokens: GalaxyRow[]) =>
        tokens.flatMap((token) => {
          const identity = readIdentity(token);
          if (identity === undefined) findings.push(createFinding('identity-unproven', table, token.id));
          return identity === undefined ? [] : [{ ...identity, email: email.slice(0, 255) }];
        });
      const identities = [...readIdentities(OIDC_TABLE, oidc(row.id)), ...readIdentities(CUSTOS_TABLE, custos(row.id))];
      const hasOtherWay = isLocal || oidc(row.id).length + custos(row.id).length > 0;
      return {
        ...{ row: row.id, email, username: String(row.username ?? ''), createdAt: getTime(row.create_time) },
        ...{ isDeleted: row.deleted === true, isPurged: row.purged === true, isInactive, password, findings },
        isUnproven: !needsActivation && row.external !== true,
        passwordStamp: [password?.recipe ?? 'none', ...times].join(' '),
        key: selectValidKey(keys(row.id), findings),
        identities,
        ldap: isLdap ? (hasOtherWay ? 'optional' : 'expected') : undefined,
        proxy: isSettingOn(settings, 'use_remote_user') ? (hasOtherWay ? 'optional' : 'expected') : undefined,
      };
    });
  }
}

/** Galaxy accepts only a user's newest key whose `deleted` is false, not NULL. Before 23.0, there was no such column. */
function selectValidKey(rows: readonly GalaxyRow[], findings: ImportFinding[]): GalaxyUser['key'] {
  const newest = rows
    .filter(({ deleted }) => deleted === false || deleted === undefined)
    .sort((a, b) => getTime(a.create_time) - getTime(b.create_time) || a.id - b.id)
    .at(-1);
  if (newest === undefined) return undefined;
  const key = String(newest.key);
  if (isImportedApiKey(key)) return { key, createdAt: getTime(newest.create_time) };
  findings.push(createFinding('key-unusable', 'api_keys', newest.id));
  return undefined;
}

/**
 * Takes the issuer and subject from the ID token of the user's last sign-in, which Galaxy has verified. The `uid` column
 * cannot be used: some back ends store an address or a user name there, which may be another person's subject.
 */
function readIdentity(row: GalaxyRow): Omit<OpenIdIdentity, 'email'> | undefined {
  try {
    const token = row.id_token ?? (readJsonColumn(row.extra_data) as { id_token?: unknown } | null)?.id_token;
    const payload = Buffer.from(String(token).split('.')[1] ?? '', 'base64url').toString();
    const { iss, sub } = idTokenClaims.parse(JSON.parse(payload));
    if (row.external_user_id !== undefined && row.external_user_id !== sub) return undefined;
    // Google has issued tokens under both spellings, and its discovery document has the second.
    const issuer = iss === 'accounts.google.com' ? `https://${iss}` : iss;
    return { provider: String(row.provider ?? '').replace(/-openidconnect$/, ''), issuer, subject: sub };
  } catch {
    // The parser's message would quote the token.
    return undefined;
  }
}
