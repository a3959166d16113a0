/**
 * Moves accounts off home nodes that the placement rules forbid. This runs in the background, because users who work at
 * a node's own address bypass the gateway's check.
 */
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { HomeNodeAssigner } from './homes.js';

const RETRY_MS = 30_000;
/** Pause between moving two accounts, since each move makes the new home node read a whole account log. */
const PAUSE_MS = 200;

export interface MisplacedAccountMoverDeps {
  placement: Pick<DataPlacementPolicy, 'rules' | 'isUnused'>;
  directory: Pick<CoordinatorAccountDirectory, 'homedAt' | 'byId'>;
  registry: Pick<MemberNodeRegistry, 'list'>;
  homes: Pick<HomeNodeAssigner, 'resolve' | 'whyMisplaced'>;
  clock: Clock;
  log: Logger;
}

export class MisplacedAccountMover implements LifecycleService {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: MisplacedAccountMoverDeps) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    const { placement, clock } = this.deps;
    this.background.repeat('move accounts to allowed homes', {
      clock,
      wakeOn: [(wake) => placement.rules.onChange(wake)],
      retryMs: RETRY_MS,
      failureMessage: 'failed to move accounts off forbidden home nodes; will retry',
      pass: async (signal) => ((await this.moveAll(signal)) ? 'idle' : RETRY_MS),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private async moveAll(signal: AbortSignal): Promise<boolean> {
    const { placement, registry, directory, homes, clock } = this.deps;
    if (placement.isUnused) return true;
    let isDone = true;
    for (const { record } of registry.list()) {
      for await (const id of directory.homedAt(record.peerId)) {
        signal.throwIfAborted();
        const account = await directory.byId(id);
        if (account === undefined || homes.whyMisplaced(account) === undefined) continue;
        if ((await homes.resolve(account)).account.home === account.home) isDone = false;
        else await sleep(clock, PAUSE_MS, signal);
      }
    }
    return isDone;
  }
}
