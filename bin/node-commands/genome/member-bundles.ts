/** Finds and installs other members' bundles of a genome, through the running node. */
import { chooseGenomeOffer, type GenomeOffer } from '../../../node/commands/genome/offer.js';
import type { GenomeStep } from '../../../node/commands/genome/plan.js';
import type { ToolAndDataBundleListing } from '../../../node/network/bundles/bundles.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { sendBundleCommand } from '../bundle-commands.js';

/** Never fails, because the genome can be built instead. `notes` says why the search may have missed an offer. */
export async function findGenomeOffer(
  folder: string,
  { key, steps, hasOwnSource }: { key: string; steps: readonly GenomeStep[]; hasOwnSource: boolean },
  signal: AbortSignal,
): Promise<{ offer: GenomeOffer | undefined; notes: string[] }> {
  if (DataFolder.running(folder) === undefined) {
    const notes = ['The node is stopped. If it is in a network, start it to use genomes that members have published.'];
    return { offer: undefined, notes };
  }
  try {
    const listing = await sendControlCommand(folder, 'bundle-list', {}, undefined, signal);
    const { bundles, silent } = listing as ToolAndDataBundleListing;
    const notes = silent.length > 0 ? [`No response from ${silent.join(', ')}, so bundles may be missing.`] : [];
    return { offer: chooseGenomeOffer(key, steps, bundles, { hasOwnSource }), notes };
  } catch (error) {
    signal.throwIfAborted();
    const notes = isDomainError(error, 'bundle/alone') ? [] : [`Cannot list bundles: ${describeError(error)}`];
    return { offer: undefined, notes };
  }
}

/**
 * Installs the offered bundles of these tables, and returns why one failed. The node accepts a bundle whose key it has
 * only if the content is the same.
 */
export async function installOfferedBundles(
  folder: string,
  { institution, bundles }: GenomeOffer,
  tables: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const names = tables.flatMap((table) => bundles[table] ?? []);
  if (names.length === 0) return undefined;
  try {
    const result = await sendBundleCommand(folder, 'bundle-install', { names, from: institution }, signal);
    return (result as ToolAndDataBundleListing).bundles.find(({ state }) => state === 'failed')?.notes.join(' ');
  } catch (error) {
    signal.throwIfAborted();
    return describeError(error);
  }
}
