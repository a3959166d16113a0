/**
 * Version compatibility. Each peer states its version and the oldest that it supports; they are compatible if each
 * satisfies the other's minimum. See docs/design/protocol/README.md, "Versions".
 */

/** The oldest supported peer version. A release may raise it to the previous release at most. */
export const OLDEST_SUPPORTED_PEER_VERSION = '0.6.0';
/** The version that every machine must run before the release gate opens (protocol/releases/gate.ts). */
export const GATED_RELEASE = '0.7.0';
/** What to do about a machine that is older than `OLDEST_SUPPORTED_PEER_VERSION`. */
export const UPGRADE_PATHS = `Either upgrade every older machine to ${OLDEST_SUPPORTED_PEER_VERSION}, or back up, stop all nodes, and upgrade the coordinator, its standby and then the nodes to ${GATED_RELEASE}.`;
/**
 * The first release. It reports no minimum peer version, and its coordinator does not report its own version either.
 */
export const FIRST_RELEASE_VERSION = '0.1.0';

/** The first version that can serve imported accounts. It is the oldest supported one in a network that has any. */
export const FIRST_VERSION_THAT_SERVES_IMPORTS = '0.4.0';

/** The first version that computes a peek which the log omits. */
export const FIRST_VERSION_THAT_COMPUTES_PEEKS = '0.5.0';

/** The first version that applies clean-up rules and records the use of histories. */
export const FIRST_VERSION_THAT_CLEANS_UP = '0.5.0';

/** Whether a node of this version announces whom it admits, and shows newcomers a choice of institutions. */
export function offersInstitutionChoice(version: string): boolean {
  return compareVersions(version, '0.6.0') >= 0;
}

/** The first version that supports placement rules, institution logs and ranking successful results above failures. */
const UPGRADED_VERSION = '0.3.0';

/** Whether a version is 0.3.0 or later. An unknown version counts as older. */
export function isAtLeastVersion030(version: string | undefined): boolean {
  return version !== undefined && compareVersions(version, UPGRADED_VERSION) >= 0;
}

export function canServeImports(version: string | undefined): boolean {
  return version !== undefined && compareVersions(version, FIRST_VERSION_THAT_SERVES_IMPORTS) >= 0;
}

/** Whether a member of this version accepts relayed connections and WebSockets. */
export function acceptsIndirectConnections(version: string | undefined): boolean {
  return version !== undefined && compareVersions(version, '0.4.0') >= 0;
}

/**
 * Whether a member is compatible with the log entries of 0.3.0. Also true for members that never registered or have
 * left.
 */
export function isMemberReadyForVersion030(
  member: { state: string; version?: string | undefined } | undefined,
): boolean {
  return isMemberReadyFor(UPGRADED_VERSION, member);
}

/** Whether a member runs at least this version, has never registered, or has left. */
export function isMemberReadyFor(
  version: string,
  member: { state: string; version?: string | undefined } | undefined,
): boolean {
  if (member === undefined) return false;
  if (['joined', 'drained', 'revoked'].includes(member.state)) return true;
  return member.version !== undefined && compareVersions(member.version, version) >= 0;
}

export interface SupportedPeerVersionRange {
  version: string;
  /** The oldest supported peer version. Undefined means no minimum. */
  oldest?: string | undefined;
}

/** A version incompatibility: the side that must upgrade, its version and the minimum version required. */
export interface PeerVersionMismatch {
  behind: 'own' | 'other';
  version: string;
  needed: string;
}

/** Returns the incompatibility between two peers' versions, or undefined if they are compatible. */
export function findVersionMismatch(
  own: SupportedPeerVersionRange,
  other: SupportedPeerVersionRange,
): PeerVersionMismatch | undefined {
  if (own.oldest !== undefined && compareVersions(other.version, own.oldest) < 0) {
    return { behind: 'other', version: other.version, needed: own.oldest };
  }
  if (other.oldest !== undefined && compareVersions(own.version, other.oldest) < 0) {
    return { behind: 'own', version: own.version, needed: other.oldest };
  }
  return undefined;
}

/** Compares dotted versions numerically, ignoring anything after a hyphen. Non-numeric parts count as 0. */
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
