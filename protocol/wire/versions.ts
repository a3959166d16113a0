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
