/** Landing requests that their owner has claimed: what a web site prepared for her, a run of a tool or a workflow. */
import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import { defineKind, entityId, entry, type Folded, jsonObject, time, upsert } from '../kind.js';

export const landingContent = z.object({
  runs: z.enum(['tool', 'workflow']),
  /** A tool's id; a workflow's id or address, as `targetType` says. */
  target: z.string().max(4096),
  targetType: z.enum(['stored_workflow', 'workflow', 'trs_url', 'url']).optional(),
  /** Which version of the tool. */
  version: z.string().max(255).optional(),
  /** Values by the names of the form. */
  state: jsonObject,
  /** The site, by its own word. */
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
      said: 'a run that a web site prepared, and that its owner has claimed',
      schema: claimed,
      patches: (payload) => [upsert('landing', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
