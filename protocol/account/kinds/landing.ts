/** Log entries and records for claimed landing requests: tool or workflow runs that an external site prefilled. */
import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import { defineKind, entityId, entry, type Folded, jsonObject, time, upsert } from '../kind.js';

export const landingContent = z.object({
  runs: z.enum(['tool', 'workflow']),
  /** A tool id, or a workflow id or URL depending on `targetType`. */
  target: z.string().max(4096),
  targetType: z.enum(['stored_workflow', 'workflow', 'trs_url', 'url']).optional(),
  /** The tool version. */
  version: z.string().max(255).optional(),
  /** Prefilled values, keyed by form field name. */
  state: jsonObject,
  /** The originating site, as self-reported. */
  origin: z.string().max(4096).optional(),
});
export type LandingContent = z.output<typeof landingContent>;

const claimed = z.object({ id: entityId, uuid: z.uuid(), claimedAt: time, ...landingContent.shape });
type Claimed = Omit<z.output<typeof claimed>, 'id'>;

export interface LandingRecord extends Folded, Claimed {
  state: JsonObject;
}

export const landing = defineKind<LandingRecord, Claimed>()({
  defaults: {},
  entries: {
    'landing.claimed': entry({
      said: 'claims a landing request: a tool or workflow run prepared by an external site',
      schema: claimed,
      patches: (payload) => [upsert('landing', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
