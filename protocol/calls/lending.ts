/**
 * `/galaxy/lending/1`, between nodes: a job's home finds it a free slot at another node. The outcome goes home as any other
 * does (outcome.ts, job-words.ts). Every call may be repeated. See docs/protocol/lending.md.
 */

import { z } from 'zod';
import { content } from '../account/content.js';
import { entrySchemas } from '../account/entries.js';
import { jsonObject } from '../account/kind.js';
import { collectionElement } from '../account/kinds/collection.js';
import { referencesSchema, toolCodeSchema } from '../account/needs.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, token, words } from './shapes.js';

/** Datasets, collections and files of one job; one with more stays at its home. */
export const LOAN_ITEMS_MAX = 1000;
/** All its records as JSON. */
export const LOAN_BYTES_MAX = 512 * 1024;

const shownOfDataset = entrySchemas['dataset.created'].pick({
  ...{ id: true, history: true, hid: true, uuid: true, createdAt: true },
  ...{ name: true, extension: true, genomeBuild: true, tags: true },
} as const);
const shownOfCollection = entrySchemas['collection.created'].pick({
  ...{ id: true, history: true, hid: true, createdAt: true },
  ...{ name: true, collectionType: true, tags: true, parent: true, sheet: true },
} as const);

/** Templates put it into commands as it is. */
const extension = z.string().regex(/^[\w.+-]{0,255}$/);

/** All that the lender learns of the account. Inputs have the content that they have now; outputs have none. */
export const loanRecords = z.object({
  job: entrySchemas['job.submitted'].omit({ copiedFrom: true, standIn: true }),
  /** Absent for a visitor. */
  user: z.object({ email: z.string().max(255), username: z.string().max(255) }).optional(),
  datasets: z
    .array(
      shownOfDataset.extend({
        extension,
        metadata: jsonObject,
        /** The job of the converter that has made it of an input. */
        conversion: entityId.optional(),
        content: content.omit({ linked: true, deferred: true, origin: true }).extend({ extension }).optional(),
      }),
    )
    .max(LOAN_ITEMS_MAX),
  collections: z
    .array(shownOfCollection.extend({ elements: z.array(collectionElement).max(10_000) }))
    .max(LOAN_ITEMS_MAX),
});
export type LoanRecords = z.output<typeof loanRecords>;

/** `busy`: it may take the same in a moment. `tool`: no job of this tool. `job`: not this one. `node`: nothing of the caller. */
const refusal = z.object({ of: z.enum(['busy', 'tool', 'job', 'node']), reason: words });
export type Refusal = z.output<typeof refusal>;

/** Identifies the release and the tool's files. Nodes before 0.3.0 neither send nor compare it. */
const toolDigest = z.string().max(64).optional();

const question = z.object({
  tool: z.string().max(255),
  toolVersion: z.string().max(255),
  toolDigest,
  toolCode: toolCodeSchema.optional(),
  references: referencesSchema.optional(),
  files: z.array(z.object({ blob: z.string().max(128), size: z.number().int().nonnegative() })).max(LOAN_ITEMS_MAX),
});
export type SlotQuestion = z.output<typeof question>;

const slotAnswer = z.union([z.object({ refusal }), z.object({ lackingBytes: z.number().nonnegative(), toolDigest })]);
export type SlotAnswer = z.output<typeof slotAnswer>;

/** The home to a peer: would you take such a job now, and how much of its inputs do you lack? It binds nobody. */
export const slotCall = defineCall({ protocol: 'lending', name: 'slot', request: question, response: slotAnswer });

const attemptOf = z.object({ account: entityId, job: entityId, attempt: z.number().int().positive() });
export type LentAttempt = z.output<typeof attemptOf>;

const offer = z.object({
  account: entityId,
  /** Shows that the caller is the account's home, and in which epoch. */
  lease: token,
  attempt: z.number().int().positive(),
  records: loanRecords,
  /** The home lacks what the job needs, so it could not check that the records alone give the same command. */
  isUnchecked: z.boolean().optional(),
  toolDigest,
});
export type Offer = z.output<typeof offer>;

/** The home to a peer: run it. Without a refusal the peer has it fsynced. */
export const offerCall = defineCall({
  protocol: 'lending',
  name: 'offer',
  request: offer,
  response: z.object({ refusal: refusal.optional() }),
});

/** The home to the lender: this attempt is not wanted any more. */
export const recallCall = defineCall({
  protocol: 'lending',
  name: 'recall',
  request: attemptOf,
  response: z.object({}),
});

/** The lender to the account's home: would an outcome of this attempt still count? */
export const renewCall = defineCall({
  protocol: 'lending',
  name: 'renew',
  request: attemptOf,
  response: z.object({ isOver: z.boolean() }),
});
