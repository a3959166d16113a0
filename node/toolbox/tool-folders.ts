/** Where a data folder keeps what belongs to tools; each a path below it. */
export const TOOL_FOLDERS = {
  /** Wrappers that `galaxy-node tool install` put there. */
  installed: 'tools',
  /** Data tables: their configuration and their lines. */
  tables: 'tool-data',
  /** Genomes and indexes that data managers made. */
  managed: 'tool-data/managed',
  /** Conda environments, unless `tools.conda` names another installation. */
  conda: 'conda',
  /** A file: what earlier starts found out about wrappers. */
  cache: 'cache/tools',
} as const;
