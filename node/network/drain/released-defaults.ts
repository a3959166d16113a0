/**
 * Neutral values for the dependencies and options that programs written against earlier releases omit. Each released
 * export applies them once, with `withDefaults`. A node's own wiring never uses them.
 */

import type { BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { withDefaults } from '../../../protocol/runtime/with-defaults.js';
import type { BlobTrackedForReplication, ReplicationLedger } from '../replication/ledger.js';
import type { UnderReplicatedDataSummary } from './handover.js';
import type { DrainPlacementRules } from './restrictions.js';

export const PLACEMENT_DEFAULTS: { blobRules: DrainPlacementRules } = {
  blobRules: {
    of: async () => new Map(),
    ruleFor: () => ({ localTo: undefined, whyNot: () => undefined }),
    policy: { isUnused: true, learn: async () => {}, whyNotHome: () => undefined },
  },
};

export const OPTION_DEFAULTS = { limits: {} };

export const UPLOADS_STEP_DEFAULTS = { references: { digestsLeft: 0 } };

/** The uploads of 0.1.0 have one count, `inProgress`. */
export function createUploadCountDefaults(uploads: object) {
  return {
    underWay: () => ({
      get left() {
        return Number(Reflect.get(uploads, 'inProgress'));
      },
    }),
  };
}

export const JOBS_STEP_DEFAULTS = { uploads: { close: () => {} } };

export const HANDOVER_DEFAULTS = { prepare: async () => true };

export const JOB_CONTROL_DEFAULTS = { accountsWithQueuedJobs: () => new Set<string>() };

export const ACCOUNTS_STEP_DEFAULTS = {
  uploads: { leave: async () => {}, stay: () => {} },
  closeGuests: async () => {},
  jobs: JOB_CONTROL_DEFAULTS,
  clock: systemClock,
};

export const DATA_STEP_DEFAULTS = { explain: (unsafe: UnderReplicatedDataSummary) => unsafe };

export const PLAN_DEFAULTS = {
  ...PLACEMENT_DEFAULTS,
  staying: async () => ({ files: 0, bytes: 0, datasets: 0, owners: [] }),
  listDoubtedHolders: async () => [],
  listWarnings: () => [],
};

/** A ledger of an earlier release looks up one blob at a time. */
export function createLedgerDefaults(ledger: Pick<ReplicationLedger, 'blob'>): Pick<ReplicationLedger, 'find'> {
  return {
    find: async (blobs) => {
      const found = new Map<string, BlobTrackedForReplication>();
      for (const blob of blobs) {
        const tracked = await ledger.blob(blob);
        if (tracked !== undefined) found.set(blob, tracked);
      }
      return found;
    },
  };
}

/** The steps complete their own dependencies. */
export const PROCEDURE_DEFAULTS = {
  ...PLAN_DEFAULTS,
  bundles: {
    held: { all: () => [] },
    discovery: { offer: async () => new Map<string, never>() },
    peers: { list: () => [] },
  },
  unserved: async () => undefined,
};

/** For a procedure that the program has built itself. */
export const OWN_PROCEDURE_DEFAULTS = {
  bundles: { preview: async () => [], notTaken: [] },
  unserved: PROCEDURE_DEFAULTS.unserved,
};

export const DRAIN_SERVICE_DEFAULTS = { onReturn: async () => {} };

type ListedBlobStore = Pick<BlobStore, 'list' | 'damaged'>;
export type BlobListings = Required<Pick<BlobStore, 'listDamaged' | 'listRecorded'>>;

/** Derives the listings that a store of an earlier release lacks from the two that it has. */
export function completeBlobListings(blobs: ListedBlobStore & Partial<BlobListings>): BlobListings {
  return withDefaults(blobs, {
    listDamaged: async function* () {
      yield* blobs.damaged();
    },
    listRecorded: () => mergeListings(blobs),
  }) as BlobListings;
}

async function* mergeListings(blobs: ListedBlobStore): AsyncIterable<BlobRef> {
  const damaged = [...blobs.damaged()].sort((a, b) => (a.id < b.id ? -1 : 1));
  let next = 0;
  for await (const intact of blobs.list()) {
    for (let one = damaged[next]; one !== undefined && one.id <= intact.blob; one = damaged[++next]) {
      if (one.id < intact.blob) yield { blob: one.id, size: one.size };
    }
    yield intact;
  }
  for (const { id, size } of damaged.slice(next)) yield { blob: id, size };
}
