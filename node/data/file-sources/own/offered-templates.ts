/** Keeps the templates that users are offered current: those of the templates file, then those of the file sources. */
import type { Logger } from '../../../../protocol/runtime/logging/logger.js';
import type { AdminFiles } from '../../../formats/admin-files.js';
import { logConfigProblems } from '../../../formats/config-problems.js';
import type { FileSourceCatalog } from '../catalog.js';
import type { FileSourceTemplate } from './template.js';
import type { UserSources } from './user-sources.js';

export interface OfferedTemplatesDeps {
  resolver: Pick<UserSources['resolver'], 'templates'>;
  catalog: Pick<FileSourceCatalog, 'conf'>;
  adminFiles: AdminFiles;
  environment: NodeJS.ProcessEnv;
  /** Called after the templates of a file have come into use. */
  onLoaded(): Promise<void>;
  logger: Logger;
}

export class OfferedTemplates {
  private fromFile: FileSourceTemplate[] = [];

  constructor(private readonly deps: OfferedTemplatesDeps) {}

  /** Call after the catalogue's configuration has changed. */
  refresh(): void {
    this.deps.resolver.templates = [...this.fromFile, ...this.deps.catalog.conf.templates];
  }

  /** Reads the templates file, if there is one. Returns the function that puts its templates into use. */
  prepare(file: string | null) {
    const { adminFiles, environment, onLoaded, logger } = this.deps;
    return adminFiles.prepareChange(async (files) => {
      const loaded =
        file === null
          ? undefined
          : await (await import('./template-file.js')).readTemplateFile(file, environment, files);
      return () => {
        logConfigProblems(logger, loaded?.problems ?? []);
        this.fromFile = loaded?.templates ?? [];
        this.refresh();
        return onLoaded();
      };
    });
  }
}
