/** Pure decision on which machines keep the release gate shut (protocol/releases/gate.ts). */
import { compareVersions, GATED_RELEASE } from '../../protocol/wire/versions.js';
import type { CoordinatorPeerView } from './peer.js';

export const STANDBY_NAME = 'the standby';

export interface GateBlocker {
  name: string;
  /** The version that it last ran, or null if that is not known. */
  version: string | null;
  /** Whether it takes part in the network now. The gate can be opened despite the others. */
  isPresent: boolean;
}

export interface ReleaseGateStatus {
  release: string;
  isOpen: boolean;
  /** The machines that are not known to run `release`. Once the gate is open, they are refused until they do. */
  older: GateBlocker[];
}

type Member = Pick<CoordinatorPeerView, 'presence'> & {
  record: Pick<CoordinatorPeerView['record'], 'name' | 'state' | 'version'>;
};

/** `standby` is undefined if the network has none. */
export function listGateBlockers(
  members: readonly Member[],
  standby: Omit<GateBlocker, 'name'> | undefined,
): GateBlocker[] {
  // A drained node counts until its process has exited, because it may still be fetching its receipt.
  const machines = members
    .filter(({ record, presence }) => record.state !== 'revoked' && presence !== 'left')
    .map(({ record, presence }) => ({
      name: record.name,
      version: record.version || null,
      isPresent: presence === 'alive',
    }));
  return [...machines, ...(standby ? [{ name: STANDBY_NAME, ...standby }] : [])].filter(
    ({ version }) => version === null || compareVersions(version, GATED_RELEASE) < 0,
  );
}
