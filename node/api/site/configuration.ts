/**
 * This folder has the routes about the node as a whole, such as its configuration, status and health.
 *
 * Routes for /api/configuration, which controls what the client shows. Galaxy does not type this object, so it lists
 * the fields that the client or BioBlend is known to read.
 */

import type { FastifyInstance, FastifyRequest } from 'fastify';
import { isAccountReadOnly } from '../../../protocol/account/read-only.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { needsEmailVerification } from '../../accounts/admission/policy.js';
import { IMPORT_FOLDER_URI, USER_FOLDER_URI, USER_IMPORT_FOLDER_URI } from '../../data/file-sources/file-sources.js';
import { listUserSources } from '../../data/file-sources/own/source-resolver.js';
import { getLegacyToolVersions } from '../../toolbox/parameters/former.js';
import { getVersionlessToolId } from '../../toolbox/shed-tools.js';
import type { Tool } from '../../toolbox/tool.js';
import { compareToolVersions } from '../../toolbox/version-order.js';
import { GALAXY_VERSION } from '../../version.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { requireAdmin } from '../http/required-caller.js';
import type { ApiServerOptions } from '../http/route-file.js';
import { reads, withRules } from '../http/route-rules.js';
import { entityIdParam } from '../http/validation.js';
import { parseLibraryFolderId } from '../libraries/library-folders.js';
import { END_IMPERSONATION_PATH } from '../users/impersonation.js';
import { isRegistrationOffered } from '../users/invitations.js';

/** Size of a TUS upload chunk: small enough for any proxy, and large enough to be fast. */
const UPLOAD_CHUNK_BYTES = 10 * 2 ** 20;
/** Selectable masthead colour themes. `default` uses the client's own colours. */
const THEMES = {
  default: {},
  forest: mastheadTheme('#1e4d3a', '#f4f7f2', '#2f6b52'),
  plum: mastheadTheme('#4a2a5e', '#faf5ff', '#6a3f86'),
  contrast: mastheadTheme('#000000', '#ffffff', '#5c5c00'),
};
/** A 32-bit number, such as a database id of Galaxy, in the form of an id. */
const ENCODED_NUMBER = /^0{8}/;
/** The paper by which the Galaxy community asks to be cited. The client lists it first among a history's references. */
const GALAXY_CITATION = `@article{Galaxy2024,
  author = {{The Galaxy Community}},
  title = {The {Galaxy} platform for accessible, reproducible, and collaborative data analyses: 2024 update},
  journal = {Nucleic Acids Research},
  year = {2024},
  doi = {10.1093/nar/gkae410}
}`;
const SOURCE_URL = 'https://galaxyproject.org/';

type ConfigurationUses = 'options' | 'identity' | 'accounts' | 'fileSourceCatalog';
type WithNetwork = { server?: Pick<ApiServerOptions, 'networkUrl'> };

export function configurationRoutes(
  parent: FastifyInstance,
  deps: Pick<ApiDeps, ConfigurationUses | 'clock' | 'toolbox'> & WithNetwork,
): void {
  const app = withRules(parent, { administration: true });
  const startedAt = deps.clock.now();
  app.get('/api/configuration', reads(), async (request) => ({
    ...buildClientConfiguration(deps, request, startedAt),
    // Galaxy's clients read this to learn that exports of invocations and changes of datatype are offered.
    enable_celery_tasks: true,
  }));

  // A node has no database numbers behind its ids, so both routes return an item's id unchanged.
  app.get('/api/configuration/decode/:id', reads({ ids: { id: null } }), async (request) => {
    requireAdmin(request);
    const id = parseLibraryFolderId((request.params as { id: string }).id);
    return { decoded_id: ENCODED_NUMBER.test(id) ? Number.parseInt(id, 16) : id };
  });
  app.get('/api/configuration/encode/:id', reads({ ids: { id: null } }), async (request) => {
    requireAdmin(request);
    const { id } = request.params as { id: string };
    const encoded = /^\d{1,10}$/.test(id) ? Number(id).toString(16).padStart(16, '0') : '';
    return { encoded_id: ENCODED_NUMBER.test(encoded) ? encoded : entityIdParam(request.params) };
  });
  app.get('/api/configuration/dynamic_tool_confs', reads(), async (request) => {
    requireAdmin(request);
    return [];
  });
  app.get('/api/configuration/tool_lineages', reads(), async (request) => {
    requireAdmin(request);
    return lineages(deps.toolbox.tools());
  });
  app.put('/api/configuration/toolbox', async (request) => {
    requireAdmin(request);
    await deps.toolbox.reload();
    return null;
  });
}

/** Each tool with all the versions that a request may name, the oldest first. */
function lineages(tools: readonly Tool[]) {
  const versions = new Map<string, string[]>();
  for (const tool of tools) {
    const id = getVersionlessToolId(tool);
    const all = [...new Set([tool.version, ...getLegacyToolVersions(tool), ...(versions.get(id) ?? [])])];
    // The toolbox lists a repository's tools by revision, newest first.
    versions.set(id, tool.repository ? all : all.sort(compareToolVersions));
  }
  return [...versions].map(([id, of]) => ({
    id,
    lineage: { tool_id: id, tool_versions: of, lineage_type: 'stock' },
  }));
}

function mastheadTheme(color: string, text: string, chosen: string): Record<string, string> {
  return {
    '--masthead-color': color,
    '--masthead-text-color': text,
    '--masthead-text-hover': text,
    '--masthead-text-active': text,
    '--masthead-link-color': 'transparent',
    '--masthead-link-hover': chosen,
    '--masthead-link-active': chosen,
  };
}

export function buildClientConfiguration(
  deps: Pick<ApiDeps, ConfigurationUses> & WithNetwork,
  request: Pick<FastifyRequest, 'caller' | 'cookies'>,
  startedAt: number,
) {
  const { caller } = request;
  const hasForm = isRegistrationOffered(deps, request);
  const { options, identity } = deps;
  const hasStock = (uriRoot: string) => deps.fileSourceCatalog.hasStockSource(caller.account, uriRoot);
  return {
    brand: options.brand || identity.name,
    version_major: GALAXY_VERSION.major,
    version_minor: GALAXY_VERSION.minor,
    version_extra: null,
    // Scripts read this flag to learn whether the server has the routes that Galaxy added with its ASGI server.
    asgi_enabled: true,
    is_admin_user: caller.admin,
    server_startttime: Math.floor(startedAt / 1000),

    require_login: caller.via !== 'visitor' && !deps.accounts.visitors.mayCome,
    single_user: false,
    allow_user_creation: hasForm || (options.allowRegistration ?? options['openid.providers'].length > 0),
    allow_local_account_creation: hasForm,
    allow_user_dataset_purge: true,
    allow_user_impersonation: options.allowUserImpersonation,
    // In a network, users of other institutions may be sent to this sign-in page and need its password form.
    disable_local_accounts:
      options['accounts.providerOnly'] && !options['accounts.authConf'] && deps.server?.networkUrl?.() === undefined,
    user_activation_on: needsEmailVerification(options, 'user'),
    enable_account_interface: true,
    enable_oidc: options['openid.providers'].length > 0,
    oidc: Object.fromEntries(
      options['openid.providers'].map(({ id, label, icon }) => [id, { label: label ?? id, ...(icon ? { icon } : {}) }]),
    ),
    prefer_oidc_login: false,
    allowed_login_redirect_hosts: [],
    fixed_delegated_auth: false,
    use_remote_user: options['accounts.proxySignIn'] ? true : null,
    remote_user_logout_href: options['accounts.proxySignIn']?.logoutUrl ?? null,
    post_user_logout_href: '/login/start',
    registration_warning_message: '',
    mailing_join_addr: null,
    server_mail_configured: options['mail.server'] !== null,
    expose_user_email: false,
    cookie_domain: null,
    terms_url: options['accounts.termsUrl'],
    show_welcome_with_login: false,

    logo_url: '/',
    logo_src: '/static/favicon.svg',
    logo_src_secondary: null,
    welcome_url: '/welcome',
    themes: THEMES,
    default_locale: 'auto',
    default_panel_view: 'default',
    panel_views: {},
    edam_panel_views: [],
    toolbox_auto_sort: true,
    inactivity_box_content: '',
    ...buildMessageBox(caller),

    wiki_url: SOURCE_URL,
    helpsite_url: 'https://help.galaxyproject.org/',
    help_forum_api_url: '',
    support_url: 'https://galaxyproject.org/support/',
    citation_url: 'https://galaxyproject.org/citing-galaxy',
    citation_bibtex: GALAXY_CITATION,
    citations_export_message_html:
      'These are the references of the tools that this history used. Where a tool gives only a DOI, follow its link ' +
      'for the authors and title, or add the DOI to your reference manager.',
    quota_url: '',
    lims_doc_url: '',
    screencasts_url: '',
    genomespace_ui_url: '',
    instance_resource_url: '',
    release_doc_base_url: 'https://docs.galaxyproject.org/en/release_',

    chunk_upload_size: UPLOAD_CHUNK_BYTES,
    max_file_size: options['uploads.sizeMaxBytes'],
    nginx_upload_path: null,
    ftp_upload_site: hasStock(USER_FOLDER_URI) ? options['uploads.userFolderSite'] : null,
    hide_upload: false,
    upload_from_form_button: 'always-off',
    user_library_import_dir_available: hasStock(USER_IMPORT_FOLDER_URI),
    datatypes_disable_auto: false,
    file_sources_configured:
      deps.fileSourceCatalog.hasSourcesFor(caller.account) ||
      listUserSources(caller.view).some(({ purged }) => !purged),

    enable_quotas: true,
    quota_source_labels: [],
    object_store_allows_id_selection: false,
    object_store_ids_allowing_selection: [],
    object_store_always_respect_user_selection: false,
    // In the client's start-up data, false selects the history export page whose link another Galaxy can import.
    enable_celery_tasks: false,
    enable_notification_system: true,
    enable_sse_updates: true,
    enable_tool_recommendations: false,
    enable_tool_requests: false,
    enable_tool_generated_tours: false,
    llm_api_configured: false,
    enable_tool_source_display: false,
    enable_unique_workflow_defaults: false,
    enable_beacon_integration: false,
    enable_beta_markdown_export: false,
    markdown_to_pdf_available: false,
    enable_mulled_containers: false,
    enable_webhooks: false,
    interactivetools_enable: options['interactive.enabled'],
    visualizations_visible: true,
    aws_estimate: false,
    carbon_emission_estimates: false,
    has_user_tool_filters: false,
    tool_training_recommendations: false,
    select_type_workflow_threshold: -1,
    simplified_workflow_run_ui: 'prefer',
    simplified_workflow_run_ui_target_history: 'current',
    simplified_workflow_run_ui_job_cache: 'off',
    install_tool_dependencies: false,
    install_repository_dependencies: false,
    install_resolver_dependencies: false,
    ...(caller.admin && {
      allow_user_deletion: true,
      library_import_dir: hasStock(IMPORT_FOLDER_URI) ? IMPORT_FOLDER_URI : null,
      tool_shed_urls: [],
      user_library_import_dir: hasStock(USER_IMPORT_FOLDER_URI) ? USER_IMPORT_FOLDER_URI : null,
      allow_library_path_paste: deps.fileSourceCatalog.sharedFolders.length > 0,
    }),
  };
}

const READ_ONLY_BANNER =
  'Your account is being moved here from your previous Galaxy server. Until the move is finished, you can view and download your data here, but not change it.';

function buildMessageBox(caller: Pick<ApiCaller, 'account' | 'view' | 'isActing'>) {
  const banners = [
    ...(caller.isActing ? [impersonationBanner(caller)] : []),
    ...(caller.view && isAccountReadOnly(caller.view) ? [READ_ONLY_BANNER] : []),
  ];
  return {
    message_box_visible: banners.length > 0,
    message_box_content: banners.join('<br>') || null,
    message_box_class: banners.length > 0 ? 'warning' : 'info',
  };
}

/** Builds the HTML banner shown during impersonation, with a link back to the administrator's account. */
function impersonationBanner({ account, view }: Pick<ApiCaller, 'account' | 'view'>): string {
  const email = view?.get('account', account ?? '')?.email ?? '';
  return `You are impersonating ${escapeHtml(email)}. <a href="${END_IMPERSONATION_PATH}">Go back to your own account</a>`;
}
