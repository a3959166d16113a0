/** The parts of a node whose routes a test opens and does not call. What it calls it gives beside them. */
import type { ApiDeps } from '../../node/api/http/context.js';

type Called = 'options' | 'clock' | 'random' | 'log' | 'identity' | 'accounts';

export const uncalledParts = {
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
  workflows: {},
  datatypes: { all: () => [] },
  broadcasts: { list: () => [] },
} as unknown as Omit<ApiDeps, Called>;
