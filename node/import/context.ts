/** The interfaces between an import's run and the parts that turn Galaxy's rows into log entries. */
import type { DatasetContentFile, LinkedFile } from '../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import type { GalaxyTableWithIds } from '../../protocol/account/imported-ids.js';
import type { AccountView } from '../../protocol/account/records.js';
import type { GalaxyDatabase, GalaxyRow } from './source/database.js';
import type { GalaxyServerSettings } from './source/server.js';

/**
 * All that the import of an account may depend on. Its use is recorded (account-inputs.ts), so a part caches nothing
 * across users, and reads `run` and `isFinal` only for rows to which they matter.
 */
export interface GalaxyImportContext {
  /** The id that the old server has here. */
  server: string;
  settings: GalaxyServerSettings;
  database: GalaxyDatabase;
  /** Returns the id here of a row, whether or not that row is imported. */
  idOf(table: GalaxyTableWithIds, row: number): string;
  /** Returns the id that the old server shows for a row number. */
  encodeId(row: number): string;
  /** Returns the row number of an id that the old server showed, or undefined if the text is none. */
  decodeId(galaxyId: string): number | undefined;
  /** Returns the account of a `galaxy_user` row, or undefined if that user is not imported. */
  accountOf(user: number): string | undefined;
  roles: ImportedRoles;
  files: DatasetFileSource;
  /** The stores whose data does not count against the ordinary quota; see `getStoreQuotaSource`. */
  quotaSources?: Readonly<Record<string, string>>;
  /** PeerId of this node. */
  node: string;
  now: number;
  /** Counts the runs for this server from 1. A later run's entries outrank an earlier one's. */
  run: number;
  /** Whether this is the last run, after which the old server's unfinished work never finishes. */
  isFinal: boolean;
  signal: AbortSignal;
}

export interface ImportedRoles {
  /**
   * Translates `role` rows for a record in `owner`'s log. A private role becomes its user's account id. A role that is
   * not imported becomes an id that nobody has, so that a restriction never widens. `drafts` create the sharing roles.
   */
  translate(roles: readonly number[], owner: string): Promise<{ ids: string[]; drafts: DraftLogEntry[] }>;
}

/** A `dataset` row, with the `metadata_file` rows of one of its items by metadata name. */
export interface DatasetFileRequest {
  dataset: GalaxyRow;
  indexes: Readonly<Record<string, GalaxyRow>>;
}

export interface DatasetFileResult {
  /** The primary file, then the indexes and extra files. Empty if the primary file cannot be read. */
  files: DatasetContentFile[];
  /** Set if the primary file stays where it is, and so is not in `files`. */
  linked?: LinkedFile | undefined;
  /** Why each file that is absent from `files` could not be read. A later run tries again. */
  problems: string[];
  /** Differences between the files and their rows, such as a checksum mismatch, for the report. */
  findings?: Pick<ImportFinding, 'rule' | 'detail' | 'isTemporary'>[];
}

export interface DatasetFileSource {
  /**
   * Stores the files durably, and returns the results in the order of the requests. A dry run only measures them, and
   * returns placeholders as blob ids.
   */
  bring(requests: readonly DatasetFileRequest[]): Promise<DatasetFileResult[]>;
  /** Stores a job's long console text durably, and returns its blob id. A dry run returns a placeholder. */
  storeText(text: string): Promise<string>;
}

export interface ImportedUser {
  /** The `galaxy_user` row. */
  row: GalaxyRow;
  account: string;
  /** Set if the account existed before the import. Its own settings then stay as they are. */
  isMerged?: boolean;
}

/** Something that did not arrive as it was. The report lists every one, under its rule. */
export interface ImportFinding {
  /** A key of `IMPORT_RULES`. */
  rule: string;
  table: string;
  row: number;
  detail?: string;
  /** Set if the cause can pass without any change to the rows, as with a missing file. */
  isTemporary?: true;
  /** Set if nothing readable is lost in this case, as with a purged item, although its rule needs consent. */
  isHarmless?: true;
  /** The name under which `--accept` counts it, if it is less serious than the others of its rule. */
  kind?: string;
}

/** A few hundred rows at most, which are read in one snapshot and skipped together if they have not changed. */
export interface ImportUnit {
  /** Names the unit among those of its server, and is the same in every run. */
  key: string;
  /**
   * Everything that `build` depends on, as JSON. The run compares its digest with that of the last run. A unit without
   * a source is always built, and the records that it creates are never withdrawn.
   */
  source?: unknown;
  /** Set if the unit restores what earlier ones withdraw. It is then also built after an interrupted run. */
  isRestoring?: true;
  /**
   * Returns the entries that create the unit's records as they should now be, with every field that can change stated.
   * The run appends only those that change something, and raises their ranks. `view` is the account before that. No two
   * units state the same field, and a record's creation entry is in one unit with all parts of its lists.
   */
  build(view: AccountView, report: (finding: ImportFinding) => void): Promise<DraftLogEntry[]>;
}

/** Yields the units of one subject for one user, whose log receives their entries. */
export type UserImportPart = (context: GalaxyImportContext, user: ImportedUser) => AsyncIterable<ImportUnit>;
