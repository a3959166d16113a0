/** Records changes to the standby and to the entrances as dashboard events. */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { startSupervisedTimer } from '../../protocol/runtime/waiting/supervised-loop.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import type { NetworkEventLog, NewNetworkEvent } from './event-log.js';

/** The standby's silence raises no signal, so its state is polled. */
const POLL_MS = 1000;

export interface StandbySnapshot {
  /** For example "standby at Freiburg". */
  name: string;
  isConnected: boolean;
}

export interface RoleEventRecorderDeps {
  standby(): StandbySnapshot | undefined;
  seat: Pick<CoordinatorRoleAndListTracker, 'onChange'>;
  members: Pick<NodeMembershipList, 'list' | 'get' | 'onChange'>;
  events: Pick<NetworkEventLog, 'add'>;
  clock: Clock;
  log: Logger;
}

export class RoleEventRecorder implements LifecycleService {
  private readonly entrances = new Set<string>();
  private readonly releases: Cancel[] = [];
  private standby: StandbySnapshot | undefined;
  private cancelPoll: Cancel | undefined;

  constructor(private readonly deps: RoleEventRecorderDeps) {}

  async start(): Promise<void> {
    const { members, seat } = this.deps;
    for (const { peerId, entrance } of members.list()) if (entrance) this.entrances.add(peerId);
    this.standby = this.deps.standby();
    this.releases.push(
      members.onChange(({ peers }) => this.reviewEntrances(peers)),
      seat.onChange(() => this.reviewStandby()),
    );
    this.reviewStandby();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    this.cancelPoll?.();
  }

  private reviewEntrances(peers: readonly string[]): void {
    for (const peer of peers) {
      const credential = this.deps.members.get(peer)?.credential;
      if (credential === undefined || Boolean(credential.entrance) === this.entrances.has(peer)) continue;
      if (!this.entrances.delete(peer)) this.entrances.add(peer);
      const text = `${credential.name} ${credential.entrance ? 'was approved as' : 'is no longer'} an entrance`;
      this.deps.events.add({ kind: 'operator', tone: 'plain', text, nodes: [peer] });
    }
  }

  private reviewStandby(): void {
    const { clock, log, events } = this.deps;
    const before = this.standby;
    this.standby = this.deps.standby();
    const event = describeStandbyChange(before, this.standby);
    if (event !== undefined) events.add({ ...event, nodes: [] });
    if (this.standby !== undefined) {
      const timer = { clock, logger: log, intervalMs: POLL_MS };
      this.cancelPoll ??= startSupervisedTimer('watch the standby', timer, () => this.reviewStandby());
    } else {
      this.cancelPoll?.();
      this.cancelPoll = undefined;
    }
  }
}

function describeStandbyChange(
  before: StandbySnapshot | undefined,
  after: StandbySnapshot | undefined,
): Omit<NewNetworkEvent, 'nodes'> | undefined {
  if (after === undefined) return before && { kind: 'operator', tone: 'plain', text: `The ${before.name} was removed` };
  if (before === undefined) return { kind: 'operator', tone: 'plain', text: `A ${after.name} was added` };
  if (before.isConnected === after.isConnected) return undefined;
  return after.isConnected
    ? { kind: 'coordinator', tone: 'good', text: `The ${after.name} is connected` }
    : { kind: 'coordinator', tone: 'warn', text: `The ${after.name} is not responding` };
}
