/** What the import knows about the old server from its configuration. */

export interface GalaxyServerSettings {
  /** The absolute path of `galaxy.yml`. */
  file: string;
  /** Galaxy's root folder. */
  root: string;
  /** The folder of the Python package `galaxy`, in the source tree or in an environment. It may not exist. */
  code: string;
  /** The `galaxy:` section as written, without defaults. It contains secrets. */
  written: Readonly<Record<string, unknown>>;
  /** Returns a setting's value, or else Galaxy's default. */
  value(name: string): unknown;
  /** Returns a path setting or its default as absolute paths, resolved as Galaxy does, and then relocated. */
  paths(name: string): string[];
  /** Applies the `--path OLD=NEW` flags to an absolute path from the server's files or database. */
  relocate(path: string): string;
  /** SQLAlchemy URLs. They may contain passwords. */
  databaseUrl: string;
  installDatabaseUrl: string;
  idSecret: string;
  /** The host names under which users reached the server, in lower case. */
  hosts: string[];
  /** The paths below which it was served, such as `/galaxy`. */
  prefixes?: string[];
  /** Whether the server showed nothing to anonymous users. */
  requiresSignIn: boolean;
}
