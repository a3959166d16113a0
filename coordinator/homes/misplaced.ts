/**
 * Moves accounts off home nodes that the placement rules forbid. This runs in the background, because users who work at
 * a node's own address bypass the gateway's check.
 */
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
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
  private release: (() => void) | undefined;

  constructor(private readonly deps: MisplacedAccountMoverDeps) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    const { placement, clock, log } = this.deps;
    const wakeup = new WakeupSignal(clock);
    this.release = placement.rules.onChange(() => wakeup.wake());
    this.background.run('move accounts to allowed homes', async (signal) => {
      while (!signal.aborted) {
        const isDone = await this.moveAll(signal).catch((error: unknown) => {
          if (!signal.aborted)
            log.warn({ reason: describeError(error) }, 'failed to move accounts off forbidden home nodes; will retry');
          return false;
        });
        await wakeup.wait(signal, isDone ? undefined : RETRY_MS);
      }
    });
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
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
