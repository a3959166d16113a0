/** Log entries and records for claimed landing requests: tool or workflow runs that an external site prefilled. */
import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  jsonObject,
  timestampSchema,
} from '../kind.js';

export const landingRequestContentSchema = z.object({
  runs: z.enum(['tool', 'workflow']),
  /** A tool id, or a workflow id or URL depending on `targetType`. */
  target: z.string().max(4096),
  targetType: z.enum(['stored_workflow', 'workflow', 'trs_url', 'url']).optional(),
  /** The tool version. */
  version: z.string().max(255).optional(),
  /** Prefilled values, keyed by form field name. */
  state: jsonObject,
  /** The external site that created the landing request, as reported by that site. */
  origin: z.string().max(4096).optional(),
  /** The account that created the landing request, if its creator was signed in. Absent up to 0.3.0. */
  author: entityId.optional(),
});
export type LandingRequestContent = z.output<typeof landingRequestContentSchema>;

const claimed = z.object({
  id: entityId,
  uuid: z.uuid(),
  claimedAt: timestampSchema,
  ...landingRequestContentSchema.shape,
});
type Claimed = Omit<z.output<typeof claimed>, 'id'>;

export interface LandingRequestRecord extends AccountLogRecordBase, Claimed {
  state: JsonObject;
}

export const landingRequestRecordKind = defineRecordKind<LandingRequestRecord, Claimed>()({
  defaults: {},
  entries: {
    'landing.claimed': defineLogEntryType({
      said: 'claims a landing request: a tool or workflow run prepared by an external site',
      schema: claimed,
      patches: (payload) => [createUpsertPatch('landing', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
