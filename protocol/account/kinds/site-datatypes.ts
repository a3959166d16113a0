/** The datatypes that a node's administrator has declared, in the institution's log. Versions before 0.5.0 ignore them. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
} from '../kind.js';
import { IMPORTED_SERVERS_INDEX_KEY } from './imported.js';

/** As many as fit into one entry. */
export const DATATYPES_PER_NODE_MAX = 300;
/** How many a node keeps of all institutions together. */
export const SITE_DATATYPES_MAX = 3000;

/** Templates insert an extension into commands unescaped. Wrappers give `auto` and `input` a meaning of their own. */
const extension = z
  .string()
  .regex(/^[a-z0-9][a-z0-9_.+-]{0,63}$/)
  .refine((name) => name !== 'auto' && name !== 'input', 'is reserved');

export const siteDatatypeSchema = z.object({
  extension,
  parent: extension,
  /** Set if it shares its parent's class, so that an input of this format accepts the parent too. */
  isAlias: z.literal(true).optional(),
  isUploadable: z.literal(true).optional(),
});
export type SiteDatatype = z.output<typeof siteDatatypeSchema>;

const declared = z.object({ id: entityId, datatypes: z.array(siteDatatypeSchema).max(DATATYPES_PER_NODE_MAX) });
type Declared = Omit<z.output<typeof declared>, 'id'>;

/** There is one for each node. It outlasts the node, as the datasets do. */
export interface SiteDatatypesRecord extends AccountLogRecordBase, Declared {}

export const siteDatatypesKind = defineRecordKind<SiteDatatypesRecord, Declared>()({
  defaults: {},
  isShareable: true,
  listedFor: () => [IMPORTED_SERVERS_INDEX_KEY],
  entries: {
    'datatypes.declared': defineLogEntryType({
      said: "records a node's own datatypes in its institution's log",
      schema: declared,
      patches: (payload) => [createUpsertPatch('siteDatatypes', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
