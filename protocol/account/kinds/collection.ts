/** Log entries and records for dataset collections: lists, pairs and nested collections. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  annotationSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  type JobAttemptRank,
  jsonObject,
  multiEntryJobListPartFields,
  tagListSchema,
  timestampSchema,
} from '../kind.js';

export const collectionElementSchema = z.object({
  identifier: z.string().max(1024),
  kind: z.enum(['dataset', 'collection']),
  id: entityId,
});

const cell = z.union([z.string().max(4096), z.number(), z.boolean()]).nullable();

/** Schema for a sample sheet: column definitions and one row per collection element. */
export const sampleSheetSchema = z.object({
  columns: z
    .array(
      z.object({
        name: z
          .string()
          .min(1)
          .max(255)
          .regex(/^[\w\- ?]*$/, 'must contain only letters, digits, spaces, _, - and ?'),
        type: z.enum(['string', 'int', 'float', 'boolean', 'element_identifier']),
        description: z.string().max(4096).nullish(),
        optional: z.boolean(),
        validators: z.array(jsonObject).max(20).nullish(),
        restrictions: z.array(cell).max(1000).nullish(),
        suggestions: z.array(cell).max(1000).nullish(),
        default_value: cell.nullish(),
      }),
    )
    .max(100),
  /** The sample sheet's rows, keyed by element identifier. */
  rows: z.record(z.string().max(1024), z.array(cell).max(100)),
});
export type SampleSheet = z.output<typeof sampleSheetSchema>;

const sheetRow = z.object({
  identifier: sampleSheetSchema.shape.rows.keyType,
  values: sampleSheetSchema.shape.rows.valueType,
});

const created = z.object({
  id: entityId,
  history: entityId,
  hid: z.number().int().positive(),
  name: accountRecordNameSchema,
  collectionType: z.string().max(255),
  elements: z.array(collectionElementSchema).max(10_000),
  job: entityId.optional(),
  output: z.string().max(255).optional(),
  copiedFrom: entityId.optional(),
  createdAt: timestampSchema,
  visible: z.boolean().optional(),
  tags: tagListSchema.optional(),
  /** The enclosing collection. A nested collection is not a history item and shares its parent's hid. */
  parent: entityId.optional(),
  sheet: sampleSheetSchema.optional(),
  /** The number of rows in the sample sheet, if its rows are stored separately in `collection.rows` entries. */
  rowCount: z.number().int().positive().optional(),
  /** Whether the elements are discovered only when the collection's job finishes. */
  discovered: z.boolean().optional(),
  /** How many item numbers after the collection's own are reserved for the elements of an upload. */
  elementHids: z.number().int().positive().optional(),
  /** Whether the collection gathers the outputs of a tool that was mapped over another collection. */
  implicit: z.boolean().optional(),
  /** Set if a revision of a run has made the collection from the elements of an earlier one. Absent up to 0.6.0. */
  isRevised: z.literal(true).optional(),
  /** Why a collection from a Galaxy server lacks elements; empty if it lacks none. Absent up to 0.3.0. */
  failure: z.string().max(1024).optional(),
  /** The annotation on that server. Galaxy's API shows none for a collection. Absent up to 0.3.0. */
  annotation: annotationSchema.optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface CollectionRecord extends AccountLogRecordBase, Created {
  settledHid?: number;
  deleted?: boolean;
  /**
   * The (epoch, attempt) of the job run that supplied the collection's elements. If runs conflict, the highest wins.
   */
  elementsRank?: JobAttemptRank;
  /** The rows that have arrived in `collection.rows` entries. Readers find them in `sheet`. */
  rows?: z.output<typeof sheetRow>[];
}

export const collectionKind = defineRecordKind<CollectionRecord, Created>()({
  defaults: {},
  isShareable: true,
  fromParts({ sheet, rows }) {
    if (sheet === undefined || rows === undefined) return {};
    return { sheet: { ...sheet, rows: Object.fromEntries(rows.map((row) => [row.identifier, row.values])) } };
  },
  entries: {
    'collection.created': defineLogEntryType({
      said: 'creates a list, pair or nested collection; `parent` is set if it is an element of another collection',
      schema: created,
      patches: (payload) => [createUpsertPatch('collection', payload, { creates: true })],
      thing: 'collection',
      blobs: 'none',
    }),
    /** Appends elements that were discovered after a run or did not fit in the creation entry. */
    'collection.elements': defineLogEntryType({
      said: 'adds a batch of collection elements that were discovered after a run or did not fit in one entry',
      schema: z.object({
        id: entityId,
        ...multiEntryJobListPartFields,
        elements: z.array(collectionElementSchema).max(1000),
      }),
      patches: ({ id, part, epoch, attempt, elements }) => [
        { kind: 'collection', id, best: { [`elements.${part}`]: { rank: [epoch, attempt], value: elements } } },
      ],
      thing: 'collection',
      blobs: 'none',
    }),
    'collection.rows': defineLogEntryType({
      said: 'adds a batch of rows to a sample sheet that is too large for `collection.created`',
      schema: z.object({ id: entityId, part: multiEntryJobListPartFields.part, rows: z.array(sheetRow).max(1000) }),
      patches: ({ id, part, rows }) => [
        { kind: 'collection', id, best: { [`rows.${part}`]: { rank: [0, 0], value: rows } } },
      ],
      thing: 'collection',
      blobs: 'none',
    }),
    'collection.updated': defineLogEntryType({
      said: 'updates the name, tags or flags of a collection',
      schema: z.object({
        id: entityId,
        name: accountRecordNameSchema.optional(),
        tags: tagListSchema.optional(),
        deleted: z.boolean().optional(),
        visible: z.boolean().optional(),
        /** Moves a job's nested collection into that of the revision which has adopted the job. */
        parent: entityId.optional(),
      }),
      patches: (payload) => [createUpsertPatch('collection', payload)],
      thing: 'collection',
      blobs: 'none',
    }),
  },
});
