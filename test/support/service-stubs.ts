/**
 * Empty stubs for the services behind routes that a test registers but never calls. The test supplies the services that
 * it uses.
 */
import type { ApiDeps } from '../../node/api/http/context.js';
import { FileSourceCatalog } from '../../node/data/file-sources/catalog.js';

type Called = 'options' | 'clock' | 'random' | 'log' | 'identity' | 'accounts';

export const unusedServiceStubs = {
  histories: {},
  datasets: {},
  checksums: {},
  collections: {},
  uploads: {},
  toolbox: {},
  jobs: {},
  landings: {},
  blobs: {},
  pages: {},
  savedVisualizations: {},
  tours: {},
  sheds: {},
  dynamicTools: {},
  userTools: { mayUse: () => false },
  workflows: {},
  fileSourceCatalog: new FileSourceCatalog(
    {
      membershipsOf: () => ({ roles: [], groups: [], isAdmin: false }),
      standingOf: async () => 'known',
      places: undefined,
    },
    { sources: [] },
  ),
  datatypes: { all: () => [] },
  broadcasts: { list: () => [] },
} as unknown as Omit<ApiDeps, Called>;
