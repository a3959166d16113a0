/** Checks that the repository becomes complete, and that it says so only when it is. */
import { describeCompleteness } from '../../coordinator/repository/completeness.js';
import { InvariantViolation } from './checks.js';
import type { SimCluster } from './world.js';

const REFILL_MS_MAX = 10 * 60_000;

/** Call it once all faults are repaired. The expected files come from the homes' logs, not from the repository's. */
export async function checkRepositoryComplete(world: SimCluster): Promise<void> {
  const incomplete = (what: string) => new InvariantViolation('the repository is complete', what, ['coordinator']);
  const readStatus = () => world.coordinator.command(async (coordinator) => coordinator.status().completeness);
  const end = world.time.now + REFILL_MS_MAX;
  for (let status = await readStatus(); !status?.isComplete; status = await readStatus()) {
    if (world.time.now >= end) throw incomplete(`it reports as missing: ${status && describeCompleteness(status)}`);
    await world.pass(1000);
  }
  const { repository, directory } = world.coordinator.parts;
  for (const node of world.nodes.filter(({ isServing }) => isServing)) {
    const belongs = (account: string) =>
      directory.homeOf(account) === node.key.peerId && !node.services.core.placement.isLocalOnly(account);
    await node.ask(async ({ log }) => {
      for await (const { blob, neededBy } of log.needs.all()) {
        if ([...neededBy].some(belongs) && !repository.blobs.has(blob))
          throw incomplete(`it reports nothing missing, but lacks ${blob} of a user at ${node.name}`);
      }
    });
  }
}
