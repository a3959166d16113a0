/** What the parts of a setup import share: the two servers, and the changes and findings that they collect. */
import type { OptionSpecs } from '../../../protocol/runtime/config/config.js';
import type { ReloadableConfig } from '../../../protocol/runtime/config/live-options.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { InstalledShedRepository } from '../../toolbox/shed/installed.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type { GalaxyDatabase } from '../source/database.js';
import type { GalaxyServerSettings } from '../source/server.js';
import type { SetupChange } from './changes.js';
import type { SETUP_IMPORT_RULES } from './setup-rules.js';

export interface GalaxySetupDeps {
  /** The absolute path of the node's data folder. */
  dataFolder: string;
  config: Pick<ReloadableConfig<OptionSpecs>, 'inForce' | 'set'>;
  toolbox: Pick<Toolbox, 'tools' | 'tool' | 'problems' | 'reload'>;
  datatypes: Pick<Datatypes, 'accepts' | 'get'>;
}

export interface GalaxySetupSource {
  /** The id that the old server has here. */
  server: string;
  settings: GalaxyServerSettings;
  /** The database with `tool_shed_repository`, which is often the main one. */
  installDatabase: Pick<GalaxyDatabase, 'select'>;
  /** The main database, in which the datasets of a datatype are counted. */
  database?: Pick<GalaxyDatabase, 'query'>;
  /** Set for a node in use, which only gains tools and tables. Its other settings and its welcome page stay. */
  isLimitedToTools?: boolean;
  now: number;
  signal: AbortSignal;
}

export interface GalaxySetupContext extends GalaxySetupDeps, GalaxySetupSource {
  /** The name, unique to the old server, of the folders and files that receive its copies. */
  label: string;
  /** Collects where the old server has the wrappers that come along, and those in `repositories` that do not. */
  wrappers: { files: string[]; repositories: InstalledShedRepository[]; leftOut: Set<string> };
  propose(change: SetupChange): void;
  /** Whether an earlier run made the change with this key. */
  wasImported(key: string): boolean;
  /** `table` names the setting that a finding belongs to, or else the table of `row`. */
  report(rule: keyof typeof SETUP_IMPORT_RULES, table: string, detail: string, row?: number): void;
}
