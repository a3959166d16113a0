/**
 * Which versions work together. Each side names its own version and the oldest that it works with; they work together when
 * neither is older than the other's oldest. Pure. See docs/PROTOCOL.md, "Versions".
 */

/** The oldest version that this program works with. A release may raise it up to the release before, and no further. */
export const OLDEST_PEER_VERSION = '0.1.0';
/** The only version that names no oldest, and as a coordinator not even itself. */
export const FIRST_VERSION = '0.1.0';

/** The first version that knows placement rules, institution logs and the ranking of good results above failures. */
const UPGRADED_VERSION = '0.3.0';

/** An unknown version counts as an older one. */
export function isUpgradedVersion(version: string | undefined): boolean {
  return version !== undefined && compareVersions(version, UPGRADED_VERSION) >= 0;
}

/** Whether a member allows the network to use the entries of 0.3.0. One that never registered or has left reads no log. */
export function allowsUpgrade(member: { state: string; version?: string | undefined } | undefined): boolean {
  if (member === undefined) return false;
  return ['joined', 'drained', 'revoked'].includes(member.state) || isUpgradedVersion(member.version);
}

export interface VersionRange {
  version: string;
  /** Undefined: it works with whoever takes it. */
  oldest?: string | undefined;
}

/** Who has to upgrade, from which version, and to which at least. */
export interface Mismatch {
  behind: 'own' | 'other';
  version: string;
  needed: string;
}

/** Undefined: they work together. */
export function mismatchOf(own: VersionRange, other: VersionRange): Mismatch | undefined {
  if (own.oldest !== undefined && compareVersions(other.version, own.oldest) < 0) {
    return { behind: 'other', version: other.version, needed: own.oldest };
  }
  if (other.oldest !== undefined && compareVersions(own.version, other.oldest) < 0) {
    return { behind: 'own', version: own.version, needed: other.oldest };
  }
  return undefined;
}

/** Numeric parts of dotted versions; anything after a hyphen is ignored. A text without numbers is the oldest. */
export function compareVersions(a: string, b: string): number {
  const parts = (text: string) =>
    (text.split('-')[0] as string).split('.').map((part) => (/^\d{1,9}$/.test(part) ? Number(part) : 0));
  const [left, right] = [parts(a), parts(b)];
  for (let index = 0; index < Math.max(left.length, right.length); index++) {
    const difference = (left[index] ?? 0) - (right[index] ?? 0);
    if (difference !== 0) return Math.sign(difference);
  }
  return 0;
}
