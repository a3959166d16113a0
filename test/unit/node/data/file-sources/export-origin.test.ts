/** Tests at which nodes an export to an administrator's source may continue. */
import { expect, it } from 'vitest';
import type { NodeCore } from '../../../../../node/app/core.js';
import { createExportTransfers } from '../../../../../node/app/export-services.js';
import { getShortNodeHash } from '../../../../../protocol/account/needs.js';

it('accepts a target that was chosen at a revoked node, but only of the same institution', async () => {
  const core = {
    runtime: {},
    key: { peerId: 'self' },
    membership: { members: { list: () => [], revoked: () => [{ peerId: 'sibling' }, { peerId: 'stranger' }] } },
    institutions: { id: 'own', idOfNode: (peer: string) => (peer === 'stranger' ? 'other' : 'own') },
    fileSourceCatalog: { sourcesFor: async () => [] },
  } as unknown as NodeCore;
  const find = (peer: string) =>
    createExportTransfers(core).findWritten('ana', { uri: 'gxfiles://lab/a.zip', origin: getShortNodeHash(peer) });
  // The source is looked up only after the check of the institution has passed.
  await expect(find('sibling')).rejects.toMatchObject({ code: 'file-sources/unknown' });
  await expect(find('stranger')).rejects.toMatchObject({ code: 'exports/other-place' });
});
