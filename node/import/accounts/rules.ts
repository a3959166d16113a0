/** What happens to the users, rights and libraries that cannot arrive as they were. */
import { clipText } from '../../data/datasets/outcome-size.js';
import type { ImportFinding } from '../context.js';
import type { GalaxyRow } from '../source/database.js';

export const ACCOUNT_IMPORT_RULES = {
  'user-conflict':
    'The address or public name is taken or not valid. The user is not imported until the mapping file decides.',
  'user-skipped':
    'The mapping file or the selection of a rehearsal skips this user. Nothing that the user owns is imported.',
  'user-purged':
    'A purged user is not imported. An account that an earlier run created is purged too; a merged account keeps its data, which is no longer shared, and loses the old key and identities.',
  'user-erased': 'The account was erased or purged on this node, and is never imported again.',
  'user-removed':
    "The user's row has disappeared. The account keeps its data, which is no longer shared, and loses the old key and identities. Unless it was merged, it is disabled.",
  'user-merged':
    'The data, key, identities and old ids lead to the existing account, which keeps its address, name and password. It is read-only until the import is finished.',
  'user-merged-administrator':
    'The existing account administers this node, so it gets neither the old API key nor the old identities.',
  'user-renamed': 'The mapping file gave the user another address or public name.',
  'user-name-kept':
    'The new address or public name on the old server is taken or not valid, so the account keeps its former one. The mapping file can choose another.',
  'user-not-written': 'The account could not be created or changed on this node. The next run tries again.',
  'user-inactive': 'The user never activated the account, and must confirm the address before using it.',
  'user-administrator':
    'An administrator of the old server is an ordinary user here. Grant the right with `galaxy-node user promote ADDRESS`. If the address is not confirmed, check whose it is, and first run `galaxy-node user verify ADDRESS`.',
  'password-external':
    'The old server did not accept a stored password from this user, because a proxy, LDAP or PAM signed them in. A user of an LDAP directory or a proxy signs in through it as before. The others need an identity provider or a password reset.',
  'password-unreadable': 'The password hash is damaged or needs over a million iterations. The user needs a reset.',
  'key-unusable': 'The API key is not 32 hexadecimal digits, so it may be guessable. The user must create a new one.',
  'key-taken': 'The API key belongs to another account here, or was revoked here. The user must create a new one.',
  'identity-unproven':
    "The row has no ID token that names the provider's issuer and subject, so it is not linked. The user links it again after signing in.",
  'identity-taken': 'The sign-in identity is linked to another account, and stays there.',
  'identity-unlinked':
    'The identity was unlinked from the account here, by a person or an earlier run, and stays so. The user links it again after signing in.',
  'identity-provider': 'Users can sign in with their identities at this issuer once it is in `openid.providers`.',
  'rights-renamed': 'A role, group or quota with this name exists, so the imported one has its id added to its name.',
  'rights-deleted': 'A deleted role or group arrives as deleted. Unlike in Galaxy, it no longer grants anything.',
  'rights-converted':
    'A private role with further holders, or a sharing role with groups or over 1,000 users, becomes a role of the institution.',
  'rights-clipped': 'A description was shortened to 3,000 characters.',
  'rights-too-many': 'An institution has at most 10,000 roles, groups and quotas each. Further ones are not imported.',
  'rights-replicated':
    "In a network, the names, descriptions and member ids of roles, groups and quotas are in the institution's log, which other members hold even before the release.",
  'quota-unusable':
    'A quota for one storage location, or one with a damaged amount, is not imported. The data of such a location is counted apart, without a limit.',
  'quota-exceeded':
    'The user is over quota, and can neither upload nor run jobs. That was so in Galaxy too, unless the limit is 0 or the institution has too many quotas to add one. `galaxy-node user quota` raises it.',
  'quota-raised':
    'The user was within the quota in Galaxy, but would not be here. A personal addition gives the same free space as there.',
  'quota-disabled': 'The old server did not enforce quotas, so they arrive as deleted.',
  'quota-default':
    "The old default quota would change this institution's other users. It is assigned to the imported users instead.",
  'quota-node-default': "The old server had no default quota, so this institution's applies to the imported users.",
  'library-damaged':
    'A library, folder or library dataset whose parent or content row is missing is not imported, because its restrictions are not known.',
  'library-clipped':
    'A text or a list of over 100 roles was shortened. Shortening these roles never admits anybody else.',
  'library-left-out':
    'Library templates, extended metadata and collections in libraries have no counterpart. The datasets arrive.',
  'library-version': 'An earlier version of a library dataset arrives as a deleted dataset in the same folder.',
} as const;

/** Returns the name by which people know a row, for the `detail` of a finding. */
export function describeNamedRow({ name }: GalaxyRow): string | undefined {
  return name ? `"${clipText(String(name), 255)}"` : undefined;
}

export function createFinding(
  rule: keyof typeof ACCOUNT_IMPORT_RULES,
  table: string,
  row: number,
  detail?: string,
): ImportFinding {
  return { rule, table, row, ...(detail === undefined ? {} : { detail }) };
}
