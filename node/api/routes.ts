/** Lists the API's route modules. Each resource has its own file, which must be added here. */

import { courseRoutes } from './courses/courses.js';
import { coursePageRoutes } from './courses/page-routes.js';
import { collectionRoutes } from './datasets/collections.js';
import { datasetConversionRoutes } from './datasets/converted.js';
import { datasetEditRoutes } from './datasets/dataset-edit.js';
import { datasetRoutes } from './datasets/datasets.js';
import { datatypeRoutes } from './datasets/datatypes.js';
import { datasetDisplayRoutes } from './datasets/display.js';
import { displayApplicationRoutes } from './datasets/display-applications.js';
import { drsRoutes } from './datasets/drs.js';
import { genomeRoutes } from './datasets/genomes.js';
import { materializeRoutes } from './datasets/materialize.js';
import { permissionFormRoutes } from './datasets/permission-forms.js';
import { reportFileRoutes } from './datasets/report-files.js';
import { asyncTaskStatusRoutes } from './datasets/tasks.js';
import { toolReportRoutes } from './datasets/tool-report.js';
import { eventRoutes } from './events/routes.js';
import { zipDownloadRoutes } from './histories/archives.js';
import { historyItemImportExportRoutes } from './histories/content-stores.js';
import { historyContentsRoutes } from './histories/contents.js';
import { copyDatasetsRoutes } from './histories/copy-datasets.js';
import { historyExpiryRoutes } from './histories/expiry.js';
import { historyRoutes } from './histories/histories.js';
import { historyExportRoutes } from './histories/history-archives.js';
import { historyGraphRoutes } from './histories/history-graph.js';
import { historyImportRoutes } from './histories/history-import.js';
import { historyLegacyRoutes } from './histories/history-legacy.js';
import { historyJobSummaryAndCitationRoutes } from './histories/history-summaries.js';
import { sharedLinkRoutes } from './histories/shared-links.js';
import { sharingRoutes } from './histories/sharing.js';
import { storageDashboardRoutes } from './histories/storage.js';
import { tagRoutes } from './histories/tags.js';
import { signInHandOffRoutes } from './http/hand-off.js';
import type { ApiRouteModuleInstaller } from './http/route-file.js';
import { interactiveEntryPointRoutes } from './jobs/entry-points.js';
import { interactiveProxyRoutes } from './jobs/interactive-proxy.js';
import { jobListRoutes } from './jobs/job-list.js';
import { jobRoutes } from './jobs/jobs.js';
import { suspectResultsPageRoutes } from './jobs/suspect-page.js';
import { libraryRoutes } from './libraries/libraries.js';
import { libraryContentsRoutes } from './libraries/library-contents.js';
import { libraryDatasetRoutes } from './libraries/library-datasets.js';
import { libraryDownloadRoutes } from './libraries/library-download.js';
import { libraryFolderRoutes } from './libraries/library-folders.js';
import { configurationRoutes } from './site/configuration.js';
import { licenseRoutes } from './site/licenses.js';
import { tourRoutes } from './site/tours.js';
import { emptyListRoutes } from './site/unimplemented.js';
import { versionRoutes } from './site/version.js';
import { containerResolverRoutes } from './tools/container-resolvers.js';
import { dynamicToolRoutes } from './tools/dynamic-tools.js';
import { toolDataRoutes } from './tools/tool-data.js';
import { toolDependencyRoutes } from './tools/tool-dependencies.js';
import { toolPanelRoutes } from './tools/tool-panels.js';
import { toolRequestRoutes } from './tools/tool-requests.js';
import { dataSourceToolRoutes } from './tools/tool-runner.js';
import { toolShedRepositoryRoutes } from './tools/tool-shed-repositories.js';
import { toolRoutes } from './tools/tools.js';
import { unprivilegedToolRoutes } from './tools/unprivileged-tools.js';
import { landingRequestRoutes } from './uploads/landings.js';
import { remoteUrlProxyRoutes } from './uploads/proxy.js';
import { remoteFileRoutes } from './uploads/remote-files.js';
import { uploadRoutes } from './uploads/uploads.js';
import { userSourceRoutes } from './uploads/user-sources.js';
import { spreadsheetTemplateRoutes } from './uploads/workbooks.js';
import { adminFormRoutes } from './users/admin-forms.js';
import { adminGridRoutes } from './users/admin-grids.js';
import { emailAndTermsRoutes } from './users/admission.js';
import { customGenomeBuildRoutes } from './users/custom-builds.js';
import { favoriteRoutes } from './users/favorites.js';
import { impersonationRoutes } from './users/impersonation.js';
import { invitationRoutes } from './users/invitations.js';
import { apiKeysPageRoutes } from './users/keys-page.js';
import { notificationRoutes } from './users/notifications.js';
import { openIdRoutes } from './users/openid.js';
import { proxySignInRoutes } from './users/proxy-sign-in.js';
import { quotaRoutes } from './users/quotas.js';
import { roleRoutes } from './users/roles.js';
import { signInSiteRoutes } from './users/sign-in-site.js';
import { toolCredentialRoutes } from './users/tool-credentials.js';
import { userFormRoutes } from './users/user-forms.js';
import { userApiKeyRoutes } from './users/user-keys.js';
import { signInUpAndOutFormRoutes } from './users/user-legacy.js';
import { userRoutes } from './users/users.js';
import { pageRoutes } from './visualizations/pages.js';
import { visualizationPluginRoutes } from './visualizations/plugins.js';
import { visualizationRoutes } from './visualizations/visualizations.js';
import { invocationArchiveRoutes } from './workflows/invocation-archives.js';
import { invocationLinkRoutes } from './workflows/invocation-links.js';
import { invocationErrorReportRoutes } from './workflows/invocation-reports.js';
import { invocationSampleRoutes } from './workflows/invocation-samples.js';
import { invocationStepRoutes } from './workflows/invocation-steps.js';
import { invocationRoutes } from './workflows/invocations.js';
import { workflowRegistryRoutes } from './workflows/registries.js';
import { sampleChangeRoutes } from './workflows/sample-changes.js';
import { workflowEditorRoutes } from './workflows/workflow-editor.js';
import { workflowExtractionRoutes } from './workflows/workflow-extraction.js';
import { workflowImportRoutes } from './workflows/workflow-imports.js';
import { workflowListRoutes } from './workflows/workflow-list.js';
import { workflowUpdateRoutes } from './workflows/workflow-updates.js';
import { workflowRoutes } from './workflows/workflows.js';

export const API_ROUTE_MODULES: readonly ApiRouteModuleInstaller[] = [
  signInUpAndOutFormRoutes,
  signInHandOffRoutes,
  userRoutes,
  userApiKeyRoutes,
  apiKeysPageRoutes,
  historyExpiryRoutes,
  suspectResultsPageRoutes,
  toolCredentialRoutes,
  emailAndTermsRoutes,
  invitationRoutes,
  favoriteRoutes,
  userFormRoutes,
  roleRoutes,
  permissionFormRoutes,
  quotaRoutes,
  courseRoutes,
  coursePageRoutes,
  versionRoutes,
  configurationRoutes,
  datatypeRoutes,
  genomeRoutes,
  customGenomeBuildRoutes,
  notificationRoutes,
  licenseRoutes,
  historyExportRoutes,
  historyItemImportExportRoutes,
  invocationErrorReportRoutes,
  historyRoutes,
  historyJobSummaryAndCitationRoutes,
  historyImportRoutes,
  historyGraphRoutes,
  historyLegacyRoutes,
  eventRoutes,
  sharingRoutes,
  sharedLinkRoutes,
  historyContentsRoutes,
  datasetRoutes,
  copyDatasetsRoutes,
  datasetEditRoutes,
  datasetDisplayRoutes,
  datasetConversionRoutes,
  toolReportRoutes,
  displayApplicationRoutes,
  reportFileRoutes,
  drsRoutes,
  asyncTaskStatusRoutes,
  zipDownloadRoutes,
  collectionRoutes,
  spreadsheetTemplateRoutes,
  uploadRoutes,
  materializeRoutes,
  remoteFileRoutes,
  userSourceRoutes,
  toolRoutes,
  dataSourceToolRoutes,
  toolDependencyRoutes,
  containerResolverRoutes,
  toolPanelRoutes,
  toolDataRoutes,
  toolShedRepositoryRoutes,
  unprivilegedToolRoutes,
  dynamicToolRoutes,
  tourRoutes,
  toolRequestRoutes,
  landingRequestRoutes,
  adminGridRoutes,
  adminFormRoutes,
  impersonationRoutes,
  openIdRoutes,
  proxySignInRoutes,
  signInSiteRoutes,
  invocationRoutes,
  invocationSampleRoutes,
  invocationStepRoutes,
  sampleChangeRoutes,
  invocationArchiveRoutes,
  invocationLinkRoutes,
  jobListRoutes,
  jobRoutes,
  interactiveEntryPointRoutes,
  interactiveProxyRoutes,
  pageRoutes,
  libraryRoutes,
  libraryContentsRoutes,
  libraryFolderRoutes,
  libraryDatasetRoutes,
  libraryDownloadRoutes,
  tagRoutes,
  storageDashboardRoutes,
  visualizationPluginRoutes,
  visualizationRoutes,
  workflowRoutes,
  workflowListRoutes,
  workflowUpdateRoutes,
  workflowImportRoutes,
  workflowEditorRoutes,
  workflowExtractionRoutes,
  workflowRegistryRoutes,
  remoteUrlProxyRoutes,
  emptyListRoutes,
];
