/** The ids of records that were imported from a Galaxy server. See docs/design/decisions/110-importing-galaxy.md. */
import { deriveEntityId } from '../wire/ids.js';

/** The tables of Galaxy whose rows get an id here. Galaxy gives the same row number the same id in all of them. */
export type GalaxyTableWithIds =
  | 'galaxy_user'
  | 'api_keys'
  | 'role'
  | 'galaxy_group'
  | 'quota'
  | 'history'
  | 'history_dataset_association'
  | 'history_dataset_collection_association'
  | 'dataset_collection'
  | 'dataset_collection_element'
  | 'job'
  | 'stored_workflow'
  | 'workflow'
  | 'workflow_invocation'
  | 'workflow_invocation_step'
  | 'page'
  | 'page_revision'
  | 'visualization'
  | 'visualization_revision'
  | 'library'
  | 'library_folder'
  | 'library_dataset'
  | 'library_dataset_dataset_association';

/** What an old id or name can stand for: a row, the DRS id of a dataset, or a public name. */
export type ImportedIdKind = GalaxyTableWithIds | 'implicit_collection_jobs' | 'drs_hda' | 'drs_ldda' | 'username';

/** The digit that holds the highest bit of an id's node number, and that bit. No member's number has it. */
const NODE_DIGIT = 10;
const STANDALONE_BIT = 0b100;

/**
 * Returns the id here of the item that `server` showed as `galaxyId`. Any node can compute it from an old link, without
 * the server's `id_secret`.
 */
export function deriveImportedId(server: string, table: ImportedIdKind, galaxyId: string): string {
  // Ids that begin with `ffe` are reserved for institutions' logs.
  const id = deriveEntityId(server, table, galaxyId).replace(/^ffe/, 'ffd');
  // A role belongs to the member whose number is in its id, so an imported id must not name one by chance.
  const digit = (Number.parseInt(id.charAt(NODE_DIGIT), 16) | STANDALONE_BIT).toString(16);
  return id.slice(0, NODE_DIGIT) + digit + id.slice(NODE_DIGIT + 1);
}

/** Returns the slug of an imported item whose own slug is too long, or is used by another item of its account. */
export function deriveSubstituteSlug(server: string, slug: string): string {
  return `${[...slug].slice(0, 100).join('')}-${deriveEntityId(server, 'slug', slug).slice(0, 8)}`;
}
