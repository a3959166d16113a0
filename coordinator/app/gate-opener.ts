/** Opens the network's release gate when no machine holds it up, or when the operator gives up on the absent ones. */
import type { ReleaseCheck } from '../../protocol/releases/check.js';
import { releaseErrors } from '../../protocol/releases/errors.js';
import type { ReleaseGate } from '../../protocol/releases/gate.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { issueGateToken } from '../../protocol/trust/gate-token.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { GATED_RELEASE } from '../../protocol/wire/versions.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import { type GateBlocker, listGateBlockers, type ReleaseGateStatus } from '../members/gate-blockers.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { CoordinatorWriteQuorumGuard } from '../standby/authority.js';

const CHECK_EVERY_MS = 1000;

export interface ReleaseGateOpenerDeps {
  releaseGate: ReleaseGate;
  releaseCheck: Pick<ReleaseCheck, 'get'>;
  registry: Pick<MemberNodeRegistry, 'list'>;
  seat: Pick<CoordinatorRoleAndListTracker, 'partner'>;
  authority: Pick<CoordinatorWriteQuorumGuard, 'isHeld' | 'require'>;
  host: Pick<P2pHost, 'isConnected'>;
  key: Signer;
  network: string;
  clock: Clock;
  log: Logger;
}

export class ReleaseGateOpener {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: ReleaseGateOpenerDeps) {
    this.background = new BackgroundTasks(deps);
  }

  /** Keeps trying to open the gate. A network without members stays shut, so that its first may run either release. */
  watch(registrations: { hasMergedMemberList(): boolean }): void {
    const { releaseGate, clock } = this.deps;
    this.background.repeat('open the release gate', {
      clock,
      pass: async () => {
        if (registrations.hasMergedMemberList()) await this.openIfReady();
        return releaseGate.isOpen ? 'done' : CHECK_EVERY_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  status(): ReleaseGateStatus {
    return { release: GATED_RELEASE, isOpen: this.deps.releaseGate.isOpen, older: this.listBlockers() };
  }

  async openIfReady(): Promise<void> {
    if (this.deps.authority.isHeld && this.listBlockers().length === 0) await this.open();
  }

  /** @throws `release/still-running`, `standby/no-authority` */
  async force(): Promise<ReleaseGateStatus> {
    await this.deps.authority.require();
    const present = this.listBlockers().filter(({ isPresent }) => isPresent);
    if (present.length > 0) {
      const names = present.map(({ name }) => name).join(', ');
      throw releaseErrors('still-running', { names, needed: GATED_RELEASE });
    }
    await this.open();
    return this.status();
  }

  private async open(): Promise<void> {
    const { releaseGate, key, network, log } = this.deps;
    if (releaseGate.isOpen) return;
    const release = GATED_RELEASE;
    await releaseGate.open({ release, token: issueGateToken(key, { network, release }) });
    log.info({ release }, 'the release gate is open');
  }

  private listBlockers(): GateBlocker[] {
    const { registry, seat, releaseCheck, host } = this.deps;
    const peer = seat.partner?.peerId;
    const standby =
      peer === undefined
        ? undefined
        : { version: releaseCheck.get(peer)?.version ?? null, isPresent: host.isConnected(peer) };
    return listGateBlockers(registry.list(), standby);
  }
}
