/** Ages an account with the collections of earlier studies. */
import { asDatasetInput, BenchAccount, GALAXY_ITEM } from '../server/account.js';
import type { GalaxyClient } from '../server/client.js';
import { STUDY_TOOLS } from './tools.js';

const PAIRS_PER_HISTORY = 3000;

/** Adds lists of pairs that all refer to one dataset, each in a history of its own. Every second history is purged. */
export async function addEarlierPairs(client: GalaxyClient, count: number): Promise<void> {
  const account = new BenchAccount(client, 'earlier');
  const reads = asDatasetInput(await account.pasteNotes(await account.createHistory(), 1));
  const mates = STUDY_TOOLS.pair.mates.map((name) => ({ name, ...reads }));
  const pair = { src: 'new_collection', collection_type: 'paired', element_identifiers: mates };
  for (let list = 0; list * PAIRS_PER_HISTORY < count; list++) {
    const history_id = await account.createHistory();
    const length = Math.min(PAIRS_PER_HISTORY, count - list * PAIRS_PER_HISTORY);
    await client.post(GALAXY_ITEM, '/api/dataset_collections', {
      ...{ history_id, name: 'pairs', collection_type: 'list:paired', copy_elements: false },
      element_identifiers: Array.from({ length }, (_, index) => ({ ...pair, name: `S${index}` })),
    });
    if (list % 2 === 0) await client.delete(`/api/histories/${history_id}?purge=true`);
  }
}
