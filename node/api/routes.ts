/** Every route file of the API, once. A resource is a file; a new one is a line here. */

import { absentRoutes } from './absent.js';
import { adminFormRoutes } from './admin-forms.js';
import { adminGridRoutes } from './admin-grids.js';
import { archiveRoutes } from './archives.js';
import { collectionRoutes } from './collections.js';
import { configurationRoutes } from './configuration.js';
import { containerResolverRoutes } from './container-resolvers.js';
import { contentStoreRoutes } from './content-stores.js';
import { contentsRoutes } from './contents.js';
import { convertedRoutes } from './converted.js';
import { copyDatasetsRoutes } from './copy-datasets.js';
import { customBuildRoutes } from './custom-builds.js';
import { datasetEditRoutes } from './dataset-edit.js';
import { datasetRoutes } from './datasets.js';
import { datatypeRoutes } from './datatypes.js';
import { displayRoutes } from './display.js';
import { drsRoutes } from './drs.js';
import { dynamicToolRoutes } from './dynamic-tools.js';
import { entryPointRoutes } from './entry-points.js';
import { favoriteRoutes } from './favorites.js';
import { genomeRoutes } from './genomes.js';
import { handOffRoutes } from './hand-off.js';
import { historyRoutes } from './histories.js';
import { historyArchiveRoutes } from './history-archives.js';
import { historyGraphRoutes } from './history-graph.js';
import { historyLegacyRoutes } from './history-legacy.js';
import { historySummaryRoutes } from './history-summaries.js';
import { impersonationRoutes } from './impersonation.js';
import { interactiveProxyRoutes } from './interactive-proxy.js';
import { invocationArchiveRoutes } from './invocation-archives.js';
import { invocationReportRoutes } from './invocation-reports.js';
import { invocationRoutes } from './invocations.js';
import { jobListRoutes } from './job-list.js';
import { jobRoutes } from './jobs.js';
import { landingRoutes } from './landings.js';
import { libraryRoutes } from './libraries.js';
import { libraryContentsRoutes } from './library-contents.js';
import { libraryDatasetRoutes } from './library-datasets.js';
import { libraryDownloadRoutes } from './library-download.js';
import { libraryFolderRoutes } from './library-folders.js';
import { licenseRoutes } from './licenses.js';
import { materializeRoutes } from './materialize.js';
import { notificationRoutes } from './notifications.js';
import { openIdRoutes } from './openid.js';
import { pageRoutes } from './pages.js';
import { permissionFormRoutes } from './permission-forms.js';
import { pluginRoutes } from './plugins.js';
import { quotaRoutes } from './quotas.js';
import { registryRoutes } from './registries.js';
import { remoteFileRoutes } from './remote-files.js';
import { roleRoutes } from './roles.js';
import type { RouteFile } from './route-file.js';
import { sharedLinkRoutes } from './shared-links.js';
import { sharingRoutes } from './sharing.js';
import { storageRoutes } from './storage.js';
import { tagRoutes } from './tags.js';
import { taskRoutes } from './tasks.js';
import { toolDataRoutes } from './tool-data.js';
import { toolDependencyRoutes } from './tool-dependencies.js';
import { toolPanelRoutes } from './tool-panels.js';
import { toolRequestRoutes } from './tool-requests.js';
import { toolRunnerRoutes } from './tool-runner.js';
import { toolShedRepositoryRoutes } from './tool-shed-repositories.js';
import { toolRoutes } from './tools.js';
import { tourRoutes } from './tours.js';
import { unprivilegedToolRoutes } from './unprivileged-tools.js';
import { uploadRoutes } from './uploads.js';
import { userFormRoutes } from './user-forms.js';
import { userKeyRoutes } from './user-keys.js';
import { userLegacyRoutes } from './user-legacy.js';
import { userRoutes } from './users.js';
import { versionRoutes } from './version.js';
import { visualizationRoutes } from './visualizations.js';
import { workbookRoutes } from './workbooks.js';
import { workflowEditorRoutes } from './workflow-editor.js';
import { workflowExtractionRoutes } from './workflow-extraction.js';
import { workflowImportRoutes } from './workflow-imports.js';
import { workflowRoutes } from './workflows.js';

export const ROUTE_FILES: readonly RouteFile[] = [
  userLegacyRoutes,
  handOffRoutes,
  userRoutes,
  userKeyRoutes,
  favoriteRoutes,
  userFormRoutes,
  roleRoutes,
  permissionFormRoutes,
  quotaRoutes,
  versionRoutes,
  configurationRoutes,
  datatypeRoutes,
  genomeRoutes,
  customBuildRoutes,
  notificationRoutes,
  licenseRoutes,
  historyArchiveRoutes,
  contentStoreRoutes,
  invocationReportRoutes,
  historyRoutes,
  historySummaryRoutes,
  historyGraphRoutes,
  historyLegacyRoutes,
  sharingRoutes,
  sharedLinkRoutes,
  contentsRoutes,
  datasetRoutes,
  copyDatasetsRoutes,
  datasetEditRoutes,
  displayRoutes,
  convertedRoutes,
  drsRoutes,
  taskRoutes,
  archiveRoutes,
  collectionRoutes,
  workbookRoutes,
  uploadRoutes,
  materializeRoutes,
  remoteFileRoutes,
  toolRoutes,
  toolRunnerRoutes,
  toolDependencyRoutes,
  containerResolverRoutes,
  toolPanelRoutes,
  toolDataRoutes,
  toolShedRepositoryRoutes,
  unprivilegedToolRoutes,
  dynamicToolRoutes,
  tourRoutes,
  toolRequestRoutes,
  landingRoutes,
  adminGridRoutes,
  adminFormRoutes,
  impersonationRoutes,
  openIdRoutes,
  invocationRoutes,
  invocationArchiveRoutes,
  jobListRoutes,
  jobRoutes,
  entryPointRoutes,
  interactiveProxyRoutes,
  pageRoutes,
  libraryRoutes,
  libraryContentsRoutes,
  libraryFolderRoutes,
  libraryDatasetRoutes,
  libraryDownloadRoutes,
  tagRoutes,
  storageRoutes,
  pluginRoutes,
  visualizationRoutes,
  workflowRoutes,
  workflowImportRoutes,
  workflowEditorRoutes,
  workflowExtractionRoutes,
  registryRoutes,
  absentRoutes,
];
