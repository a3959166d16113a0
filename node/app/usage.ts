/**
 * Builds a node's usage tables, which cover the jobs and data created on it. A member uses the network's key for them.
 */
import { PSEUDONYM_KEY_LABEL } from '../../protocol/ops/usage/rows.js';
import { UsageStatisticsService } from '../../protocol/ops/usage/usage.js';
import type { NodeCore } from './core.js';

export function createNodeUsageStatisticsService({
  options,
  runtime,
  folder,
  info,
  key,
  store,
  lineage,
  log,
  keyRing,
  membership,
  tombstones,
  evicted,
}: NodeCore): UsageStatisticsService {
  return new UsageStatisticsService(
    {
      folder,
      runner: runtime.runDuckDb,
      clock: runtime.clock,
      random: runtime.random,
      logger: runtime.logger,
      self: key.peerId,
      // The log read position is never sent to peers, so saving it must not advance the counter that detects a restore
      // from backup.
      store: { ...lineage.uncounted, getSync: (ns, key) => store.getSync(ns, key), iterate: store.iterate },
      log: () => log,
      key: () => keyRing.keyFor(PSEUDONYM_KEY_LABEL),
      storeId: () => info.storeId,
      erasures: () => tombstones.size + evicted.count,
      nameOf: (peer) =>
        peer === key.peerId ? (membership.record?.name ?? options.name) : membership.members?.institutionOf(peer),
    },
    { keepDays: options['usage.keepDays'], isEager: runtime.followsUsage },
  );
}
