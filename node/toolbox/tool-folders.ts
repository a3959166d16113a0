/** Tool-related paths, relative to the data folder. */
export const TOOL_PATHS_IN_DATA_FOLDER = {
  /** Wrappers installed by `galaxy-node tool install`. */
  installed: 'tools',
  /** Data table configuration and `.loc` files. */
  tables: 'tool-data',
  /** Genomes and indexes created by data managers. */
  managed: 'tool-data/managed',
  /** Conda environments, unless `tools.conda` names another installation. */
  conda: 'conda',
  /** The file that caches the results of loading wrappers across restarts. */
  cache: 'cache/tools',
} as const;
