/** Tests that a deferred file is not fetched from another institution's source with the same id. */
import { expect, it } from 'vitest';
import { FileSourceCatalog } from '../../../../../node/data/file-sources/catalog.js';
import { parseFileSourceUri } from '../../../../../node/data/file-sources/file-sources.js';
import { JobRouter, type JobRouterOptions } from '../../../../../node/jobs/dispatch/router.js';
import type { UploadJobFileSpec } from '../../../../../node/jobs/run-spec.js';
import { buildDeferredOutput, toDeferredDownloadItem } from '../../../../../node/jobs/submit/deferred.js';
import type { DatasetContent } from '../../../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../../../protocol/account/records.js';

const URI = 'gxfiles://runs/a.txt';
const router = new JobRouter(
  {
    belongsTo: () => ({ roles: [], groups: [] }),
    fileSourceCatalog: new FileSourceCatalog(
      {
        membershipsOf: () => ({ roles: [], groups: [], isAdmin: false }),
        standingOf: async () => 'known',
        places: undefined,
      },
      { sources: [{ id: 'runs', label: 'Runs', doc: '', folder: '/srv/runs' }] },
    ),
    isInstitutionNode: (peer) => peer === 'sibling',
    executor: { slots: () => 1 },
  },
  { cores: 1, memoryMb: 1, limits: {} } as JobRouterOptions,
);

async function locateDeferred(sourceNode: string | undefined) {
  const spec = { output: { name: 'a', extension: 'txt' }, remote: { url: URI }, sourceNode } as UploadJobFileSpec;
  const { deferred, origin } = buildDeferredOutput(spec, 'txt');
  const item = toDeferredDownloadItem({ name: 'a' }, { deferred, origin } as DatasetContent);
  const sources = await router.fileSourcesOf({} as AccountView, { outputs: {} } as JobRecord, item ? [item] : []);
  return parseFileSourceUri(sources, URI).path;
}

it('fetches a deferred file only within the institution at which it was chosen, if that is known', async () => {
  expect([await locateDeferred('sibling'), await locateDeferred(undefined)]).toEqual(['a.txt', 'a.txt']);
  await expect(locateDeferred('stranger')).rejects.toThrow("another institution's server");
});
