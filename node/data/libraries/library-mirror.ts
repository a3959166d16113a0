/**
 * Maintains a complete copy of each of the institution's libraries in the institution's log. This migrates libraries
 * from earlier versions and preserves users' contributions. It also repeats purges in the logs that this node writes,
 * because content is only deleted when no log references it.
 */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountLogEntry, DraftLogEntry } from '../../../protocol/account/entry.js';
import { deriveLibraryPartMarkerId } from '../../../protocol/account/kinds/library-parts.js';
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { DataLibraryFinder, type MultiAccountLibraryServices } from './library-finder.js';
import type { MultiLogDataLibraryView } from './library-view.js';
import {
  appendInBatches,
  generateLibraryCopyLogEntries,
  generateMissingLibraryEdits,
  iterateLibraryRecordIds,
  type LibraryTransferFilter,
  wrapAsLibraryCopy,
} from './transfer.js';

export interface InstitutionLibraryMirrorDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'listedFor' | 'onApplied'>;
  libraryHost: MultiAccountLibraryServices;
  isStandalone(): boolean;
  /** Whether mirroring is paused because the node is draining. */
  isPaused(): boolean;
  clock: Clock;
  logger: Logger;
}

/** Delay before each update of the library mirror, so that a burst of changes is handled together. */
const SETTLE_MS = 5000;
/** Interval for polling for library contributions made on other nodes. */
const POLL_MS = 5 * 60_000;
const FAILURE_MESSAGE = 'failed to copy a library; will retry';

export class InstitutionLibraryMirror implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  /**
   * Ids of the mirrored library records and their jobs. A log entry that refers to one of them triggers an update of
   * the mirror.
   */
  private readonly watched = new Set<unknown>();
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: InstitutionLibraryMirrorDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const isRelevant = ({ type, payload }: AccountLogEntry) =>
      type.startsWith('library') ? type !== 'library.copied' : this.watched.has(payload.history ?? payload.id);
    this.unsubscribe = this.deps.log.onApplied(({ entries }) => {
      if (entries.some(isRelevant)) this.wakeup.wake();
    });
    this.background.repeat("mirror the institution's libraries", {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      failureMessage: FAILURE_MESSAGE,
      pass: (signal) => this.mirrorAll(signal),
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    await this.background.stop();
  }

  private async mirrorAll(signal: AbortSignal): Promise<NextPass> {
    const { libraryHost: host, clock, logger } = this.deps;
    const finder = new DataLibraryFinder(this.deps);
    await sleep(clock, SETTLE_MS, signal);
    const libraries = await finder.allHeld();
    // One library's error must not keep the others from being copied.
    const errors: unknown[] = [];
    for (const { library, account, institution, parts } of libraries) {
      const isInvolved = institution === host.ownInstitution() || parts.some((part) => host.isHome(part.account));
      if (!isInvolved || signal.aborted || this.deps.isPaused()) continue;
      try {
        const view = await finder.open(library, account);
        if (view) await this.mirror(view, signal);
      } catch (error) {
        if (signal.aborted || !isDomainError(error)) errors.push(error);
        else logger.warn({ reason: describeError(error) }, FAILURE_MESSAGE);
      }
    }
    if (errors.length > 0) throw errors[0];
    return libraries.length === 0 ? 'idle' : POLL_MS;
  }

  private async mirror(view: MultiLogDataLibraryView, signal: AbortSignal): Promise<void> {
    const { log, libraryHost: host } = this.deps;
    const own = host.ownInstitution();
    for (const part of view.parts) {
      if (part.account === own || host.isHome(part.account)) {
        await appendInBatches(log, part.account, this.purges(view, part), signal);
      }
    }
    // On a standalone node, a mirror adds no redundancy.
    if (this.deps.isStandalone()) return;
    if (view.institution === own && !host.isLocalOnly(view.account)) {
      await appendInBatches(log, own, this.copies(view, await log.view(own)), signal);
    }
  }

  private *purges(view: MultiLogDataLibraryView, part: AccountView): Iterable<DraftLogEntry[]> {
    for (const id of iterateLibraryRecordIds(view)) {
      const dataset = view.get('dataset', id);
      this.watched.add(id).add(dataset?.job ?? id);
      yield dataset?.purged && part.get('dataset', id)?.purged === false
        ? [createDraftEntry('dataset.purged', { id })]
        : [];
    }
  }

  private *copies(view: MultiLogDataLibraryView, copy: AccountView): Iterable<DraftLogEntry[]> {
    const { library, account: curator } = view;
    const link = deriveLibraryPartMarkerId(library, copy.account);
    if (curator !== copy.account && copy.get('libraryLink', link)?.curator !== curator) {
      yield [createDraftEntry('library.linked', { id: link, library, curator })];
    }
    const includes: LibraryTransferFilter = (kind, id) => {
      const holder = view.holderOf(kind, id);
      if (holder === undefined || this.deps.libraryHost.isLocalOnly(holder.account)) return false;
      const dataset = view.get('dataset', id);
      if (dataset !== undefined && getDatasetContent(view, dataset) === undefined) return false;
      return (holder.get(kind, id)?.writtenAt ?? 0) > (copy.get(kind, id)?.writtenAt ?? -1);
    };
    for (const drafts of generateLibraryCopyLogEntries(view, curator, { into: copy.account, library, includes }))
      yield drafts.map(wrapAsLibraryCopy);
    yield* generateMissingLibraryEdits(view, copy);
  }
}
