/**
 * Whether a node may register now: pure, with the reason as a code of `registerErrors`.
 *
 * The boot number grows at every start and is fsynced by the node before it registers; the nonce is drawn at every
 * start. Together they tell a copied data folder from a lost connection: the same process comes back with the same pair,
 * a copy comes with a number that was used, or while the other is alive. A number grows by itself with every try to start,
 * so what decides is whether the folder knows of the last start that was heard of, and came as far in it. Only a new store id, which
 * an operator gives it with `rejoin`, begins anew.
 */
import type { ErrorData } from '../../protocol/runtime/errors.js';
import { goesOnFrom, type Start } from '../../protocol/runtime/store/lineage.js';
import { CLOCK_SKEW_MAX_MS } from '../../protocol/wire/limits.js';
import { type MemberVersion, versionRefusal } from './versions.js';

export interface AdmissionRequest {
  peerId: string;
  boot: number;
  bootNonce: string;
  storeId: string;
  /** What the folder has behind it; undefined: an older version, which does not say. */
  starts?: readonly Start[] | undefined;
  /** The node's clock when it sent this. */
  nowMs: number;
  version: string;
  /** The oldest version that it works with. */
  oldest?: string | undefined;
}

export interface LastStart {
  boot: number;
  bootNonce: string;
  storeId: string;
  /** How far it had come when it was last heard; undefined: an older version. */
  mark?: number | undefined;
}

export interface AdmissionRecord {
  revoked: boolean;
  credentialExpiresAtMs: number;
  /** The last admitted start; undefined before the first. */
  last?: LastStart;
  /** A registration under this PeerId is open and was heard from recently. */
  live: boolean;
  /** Its URL was fetched, or is not needed. */
  reachable: boolean;
  reachableReason: string;
}

export interface AdmissionRules {
  nowMs: number;
  /** Days an expired credential is still good for asking for a new one. */
  graceMs: number;
  versionMin: string;
  /** The coordinator's own; without it, that of the node. */
  version?: string;
  /** The other nodes that are there. */
  members?: readonly MemberVersion[];
  requireReachableUrl: boolean;
}

export type AdmissionCode =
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

export type Admission =
  | {
      admitted: true;
      /** The same process came back; whatever was open under it is replaced. */
      resumed: boolean;
      /** It lacks what it had: copies for others, and the last changes of the accounts at home there. */
      isNewStore: boolean;
      reasons: string[];
    }
  | { admitted: false; code: AdmissionCode; data: ErrorData; reasons: string[] };

export function admit(
  request: AdmissionRequest,
  record: AdmissionRecord | undefined,
  rules: AdmissionRules,
): Admission {
  if (record === undefined) return refuse('not-a-member', {}, 'no credential was ever given to this PeerId');
  if (record.revoked) return refuse('revoked', {}, 'its credential was revoked');
  if (rules.nowMs > record.credentialExpiresAtMs + rules.graceMs) {
    const expired = new Date(record.credentialExpiresAtMs).toISOString().slice(0, 10);
    return refuse('credential-expired', { expired }, `its credential ended on ${expired}`);
  }
  const own = { version: rules.version ?? request.version, oldest: rules.versionMin };
  const unfit = versionRefusal(request, own, rules.members);
  if (unfit !== undefined) return refuse(unfit.code, unfit.data, unfit.reason);
  const skewMs = Math.abs(request.nowMs - rules.nowMs);
  if (skewMs > CLOCK_SKEW_MAX_MS) {
    const data = { seconds: Math.round(skewMs / 1000), max: CLOCK_SKEW_MAX_MS / 1000 };
    return refuse('clock-skew', data, `the clocks are ${data.seconds} s apart`);
  }
  const last = record.last;
  const resumed = last !== undefined && last.boot === request.boot && last.bootNonce === request.bootNonce;
  if (last !== undefined && !resumed) {
    if (request.boot <= last.boot) {
      const data = { boot: request.boot, last: last.boot };
      return refuse('old-boot', data, `boot ${request.boot} is not above ${last.boot}`);
    }
    if (record.live) return refuse('second-boot', {}, 'another process with this key is registered and alive');
    const { bootNonce: nonce, mark, storeId } = last;
    const isSaid = request.starts !== undefined && mark !== undefined;
    if (isSaid && storeId === request.storeId && !goesOnFrom({ nonce, mark }, request.starts ?? [])) {
      // Named, because a hello has no room for all starts: a node that has this one behind it shows it then.
      return refuse(
        'restored',
        { start: nonce },
        `its data folder does not go on from boot ${last.boot}, mark ${mark}`,
      );
    }
  }
  if (last !== undefined && resumed && last.storeId !== request.storeId) {
    return refuse('other-store', {}, 'the same start names another store');
  }
  if (rules.requireReachableUrl && !record.reachable) {
    return refuse('no-reachable-url', { reason: record.reachableReason }, record.reachableReason);
  }
  const reasons = [resumed ? 'the same process came back' : 'a new start'];
  const isNewStore = last !== undefined && last.storeId !== request.storeId;
  if (isNewStore) reasons.push('its store is new: what the old one confirmed counts no longer');
  return { admitted: true, resumed, isNewStore, reasons };
}

function refuse(code: AdmissionCode, data: ErrorData, reason: string): Admission {
  return { admitted: false, code, data, reasons: [reason] };
}
