/**
 * The calls of `/galaxy/volunteer/1` by which a volunteer asks its sponsor for what a `probe` has named. See
 * docs/design/protocol/volunteer.md.
 */
import { z } from 'zod';
import { requiredDataTableRowSchema } from '../account/needs.js';
import { toolOrDataBundleSummarySchema } from '../trust/bundle.js';
import { defineCall } from '../wire/rpc.js';
import { shortTextSchema } from './shapes.js';

const toolRef = z.object({
  kind: z.literal('tool'),
  id: z.string().max(255),
  version: z.string().max(255),
  /** The probe's `toolDigest`. */
  digest: z.string().max(64),
});
export type SuppliedToolRef = z.output<typeof toolRef>;

const itemRef = z.discriminatedUnion('kind', [
  toolRef,
  requiredDataTableRowSchema.required().extend({ kind: z.literal('reference') }),
]);
export type SuppliedItemRef = z.output<typeof itemRef>;

const bundleResponse = z.discriminatedUnion('state', [
  /** The sponsor is still hashing the files. It has waited some seconds, so the volunteer repeats the call at once. */
  z.object({ state: z.literal('preparing') }),
  /** The volunteer may now read the bundle's manifest and files by the blob protocol. */
  z.object({ state: z.literal('ready'), bundle: toolOrDataBundleSummarySchema }),
  /** The tool is part of the release. */
  z.object({ state: z.literal('built-in') }),
  z.object({ state: z.literal('unavailable'), reason: shortTextSchema }),
]);
export type VolunteerBundleResponse = z.output<typeof bundleResponse>;

/** From a volunteer: asks for the bundle of a tool or of a data table row. */
export const requestVolunteerBundleCall = defineCall({
  protocol: 'volunteer',
  name: 'bundle',
  request: itemRef,
  response: bundleResponse,
});

/** A channel's name or web address. It cannot be a path, and has no place for a password, a token or a query. */
export const publicCondaChannelSchema = z
  .string()
  .max(500)
  .regex(/^(?:https?:\/\/[\w.-]+(?::\d+)?|\w[\w.-]*)(?:\/\w[\w.~+-]*)*\/?$/)
  .refine((channel) => !/(?:^|\/)t\//.test(channel), 'must have no token');

const programsResponse = z.object({
  channels: z.array(publicCondaChannelSchema).max(20),
  /** The versions with which the sponsor runs the tool. A package is absent if its version there is unknown. */
  packages: z
    .array(
      z.object({
        name: z.string().max(255),
        version: z.string().max(255),
        /** False if the sponsor takes whichever version is on its PATH. */
        isPinned: z.boolean(),
      }),
    )
    .max(1000),
  /** Set if the sponsor runs the tool in a container. `image` is absent unless the image has a name in a registry. */
  container: z.object({ image: z.string().max(500).optional() }).optional(),
});
export type SponsorPrograms = z.output<typeof programsResponse>;

/** From a volunteer: asks where the programs of a tool come from at the sponsor. */
export const describeSponsorProgramsCall = defineCall({
  protocol: 'volunteer',
  name: 'programs',
  request: toolRef,
  response: programsResponse,
});
