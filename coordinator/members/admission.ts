/**
 * Pure decision on whether a node may register. Rejections use the codes of `nodeRegistrationErrors`.
 * At every start, a node fsyncs a higher boot number and draws a random nonce. The pair distinguishes a reconnecting
 * process (same pair) from a copied data folder (a used number, or the original is still alive). Repeated start
 * attempts also raise a copy's number, so the folder must also contain the last registered start and have progressed as
 * far in it. Only a new store id, set by `rejoin`, resets this check.
 */
import type { ErrorData } from '../../protocol/runtime/errors.js';
import { type DataFolderStartHistoryEntry, startHistoryIncludes } from '../../protocol/runtime/store/lineage.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../protocol/wire/limits.js';
import { findVersionIncompatibility, type MemberNodeVersionRange } from './versions.js';

export interface NodeRegistrationAttempt {
  peerId: string;
  boot: number;
  bootNonce: string;
  storeId: string;
  /** The data folder's history of process starts. */
  starts?: readonly DataFolderStartHistoryEntry[] | undefined;
  /** The node's wall-clock time when it sent the request. */
  nowMs: number;
  version: string;
  /** The oldest peer version that the node supports. */
  oldest?: string | undefined;
}

export interface LastRegisteredNodeBoot {
  boot: number;
  bootNonce: string;
  storeId: string;
  /**
   * The last value of the store's write counter that the node reported in this run, used to detect a restore from
   * backup. A record that an early release stored has none.
   */
  mark?: number | undefined;
}

export interface RegisteringNodeKnownStatus {
  revoked: boolean;
  credentialExpiresAtMs: number;
  /**
   * The most recent start of the node's process whose registration was accepted. Undefined if it has never registered.
   */
  last?: LastRegisteredNodeBoot;
  /** Whether a registration with this PeerId is open and has sent a recent heartbeat. */
  live: boolean;
  /** Whether the node's public URL has been verified. */
  reachable: boolean;
  reachableReason: string;
}

export interface NodeRegistrationRules {
  nowMs: number;
  /** How long after expiry a credential can still be renewed. */
  graceMs: number;
  versionMin: string;
  /** The coordinator's version. Defaults to the node's version. */
  version?: string;
  /** Versions of the other connected nodes. */
  members?: readonly MemberNodeVersionRange[];
  requireReachableUrl: boolean;
}

export type NodeRegistrationRejectionCode =
  | 'not-a-member'
  | 'revoked'
  | 'credential-expired'
  | 'old-boot'
  | 'second-boot'
  | 'restored'
  | 'other-store'
  | 'clock-skew'
  | 'protocol-version'
  | 'coordinator-version'
  | 'member-version'
  | 'no-reachable-url';

export type NodeRegistrationDecision =
  | {
      admitted: true;
      /** Whether the same process has reconnected. Its previous registration is replaced. */
      resumed: boolean;
      /** Whether the node has a new store, and so has lost its replicas and its accounts' latest changes. */
      isNewStore: boolean;
      reasons: string[];
    }
  | { admitted: false; code: NodeRegistrationRejectionCode; data: ErrorData; reasons: string[] };

export function decideNodeRegistration(
  request: NodeRegistrationAttempt,
  record: RegisteringNodeKnownStatus | undefined,
  rules: NodeRegistrationRules,
): NodeRegistrationDecision {
  if (record === undefined) return reject('not-a-member', {}, 'no credential was issued to this PeerId');
  if (record.revoked) return reject('revoked', {}, 'its credential was revoked');
  if (rules.nowMs > record.credentialExpiresAtMs + rules.graceMs) {
    const expired = new Date(record.credentialExpiresAtMs).toISOString().slice(0, 10);
    return reject('credential-expired', { expired }, `its credential expired on ${expired}`);
  }
  const own = { version: rules.version ?? request.version, oldest: rules.versionMin };
  const incompatibility = findVersionIncompatibility(request, own, rules.members);
  if (incompatibility !== undefined) return reject(incompatibility.code, incompatibility.data, incompatibility.reason);
  const skewMs = Math.abs(request.nowMs - rules.nowMs);
  if (skewMs > REGISTRATION_CLOCK_SKEW_MS_MAX) {
    const data = { seconds: Math.round(skewMs / 1000), max: REGISTRATION_CLOCK_SKEW_MS_MAX / 1000 };
    return reject('clock-skew', data, `the clocks are ${data.seconds} s apart`);
  }
  const last = record.last;
  const resumed = last !== undefined && last.boot === request.boot && last.bootNonce === request.bootNonce;
  if (last !== undefined && !resumed) {
    if (request.boot <= last.boot) {
      const data = { boot: request.boot, last: last.boot };
      return reject(
        'old-boot',
        data,
        `boot number ${request.boot} is not greater than the last registered one, ${last.boot}`,
      );
    }
    if (record.live) return reject('second-boot', {}, 'another process with this key is registered and alive');
    const { bootNonce: nonce, mark, storeId } = last;
    const hasHistory = request.starts !== undefined && mark !== undefined;
    if (hasHistory && storeId === request.storeId && !startHistoryIncludes({ nonce, mark }, request.starts ?? [])) {
      // Include the nonce of the node's last registered start. A node sends only part of its start history, so it can
      // retry with that start if it has it.
      return reject(
        'restored',
        { start: nonce },
        `its data folder is older than its last registered state (boot ${last.boot}, mark ${mark})`,
      );
    }
  }
  if (last !== undefined && resumed && last.storeId !== request.storeId) {
    return reject('other-store', {}, 'the same process reported a different store id');
  }
  if (rules.requireReachableUrl && !record.reachable) {
    return reject('no-reachable-url', { reason: record.reachableReason }, record.reachableReason);
  }
  const reasons = [resumed ? 'the same process reconnected' : 'a new process started'];
  const isNewStore = last !== undefined && last.storeId !== request.storeId;
  if (isNewStore) reasons.push('its store is new, so its earlier replica confirmations are invalid');
  return { admitted: true, resumed, isNewStore, reasons };
}

function reject(code: NodeRegistrationRejectionCode, data: ErrorData, reason: string): NodeRegistrationDecision {
  return { admitted: false, code, data, reasons: [reason] };
}
