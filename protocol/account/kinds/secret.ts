/** Log entries and records for sealed texts, to which placeholders in other records refer. See url-secrets.ts. */
import { z } from 'zod';
import { type AccountLogRecordBase, defineLogEntryType, defineRecordKind, entityId } from '../kind.js';

export interface SealedSecretRecord extends AccountLogRecordBase {
  /** The number of parts. A long text needs several entries. */
  count: number;
  /** The encrypted parts, by number. */
  parts: { [part: string]: string };
}

export const sealedSecretKind = defineRecordKind<SealedSecretRecord, { count: number }>()({
  defaults: { parts: {} },
  entries: {
    'secret.sealed': defineLogEntryType({
      said: 'stores one encrypted part of a text that contains the password, query or headers of a URL',
      schema: z.object({
        id: entityId,
        part: z.number().int().nonnegative(),
        count: z.number().int().positive(),
        sealed: z.string().max(60_000),
      }),
      patches: ({ id, part, count, sealed }) => [
        { kind: 'secret', id, creates: true, last: { count }, keys: { parts: { [part]: sealed } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
