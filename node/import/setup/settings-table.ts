/** Says what becomes of each setting that is written in galaxy.yml. Only `brand` is applied: the others affect security. */
import { isDeepStrictEqual } from 'node:util';
import { formatCondaChannels } from '../../toolbox/requirements/conda-create.js';
import { childElement, childElements, elementText } from '../../toolbox/wrapper/wrapper-xml.js';
import { isTrue } from '../source/server-settings.js';
import { formatConfigCommand, planOption, readOption } from './changes.js';
import { readConfigText, readConfigXml, readEachFile } from './config-files.js';
import { readShedOrigins } from './repositories.js';
import type { GalaxySetupContext } from './setup-context.js';

export interface GalaxySettingOutcome {
  name: string;
  /**
   * - `option`: the node's option has the same effect, or gets it.
   * - `imported`: the import reads the setting, or brings what it names.
   * - `recommended`: the old server was stricter, or did more for its users. `command` does the same here.
   * - `optional`: there is a counterpart, but it opens the node further or needs a decision.
   */
  outcome: 'option' | 'imported' | 'recommended' | 'optional' | 'not-needed' | 'no-counterpart';
  option?: string;
  /** Never contains a secret. */
  command?: string;
}

interface Counterpart {
  option: string;
  /** Returns the option's value. Without it, the report only names the option. */
  convert?(value: unknown, context: GalaxySetupContext): unknown;
  /** Whether to recommend this value in place of the current one. */
  isAdvised?(wanted: unknown, current: unknown): boolean;
}

const always = () => true;
const isOn = (wanted: unknown) => wanted === true;
const isOff = (wanted: unknown) => wanted === false;
const isLower = (wanted: unknown, current: unknown) => Number(wanted) < Number(current);
const toList = (value: unknown) =>
  (Array.isArray(value) ? value : String(value).split(',')).map((one) => String(one).trim());
const text = (option: string): Counterpart => ({ option, convert: String, isAdvised: always });
const registration: Counterpart = {
  option: 'allowRegistration',
  // Behind a proxy that signs users in, Galaxy has no sign-up form.
  convert: (value, { settings }) => isTrue(value) && !isTrue(settings.written.use_remote_user),
  isAdvised: isOff,
};

export const GALAXY_SETTING_COUNTERPARTS = new Map<string, Counterpart>(
  Object.entries({
    require_login: { option: 'requireLogin', convert: isTrue, isAdvised: isOn },
    allow_user_creation: registration,
    allow_local_account_creation: registration,
    disable_local_accounts: { option: 'accounts.providerOnly', convert: isTrue, isAdvised: isOn },
    allow_user_impersonation: { option: 'allowUserImpersonation', convert: isTrue, isAdvised: isOff },
    user_activation_on: { option: 'accounts.verifyEmail', convert: isTrue, isAdvised: isOn },
    email_domain_allowlist_file: { option: 'accounts.emailDomains', convert: readAllowedDomains, isAdvised: always },
    terms_url: text('accounts.termsUrl'),
    session_duration: {
      option: 'sessionHours',
      convert: (minutes) => Math.min(12, Number(minutes) / 60 || 12),
      isAdvised: isLower,
    },
    maximum_upload_file_size: { option: 'uploads.sizeMaxBytes', convert: Number, isAdvised: isLower },
    fetch_url_allowlist: { option: 'uploads.privateHosts', convert: toList },
    smtp_server: { option: 'mail.server', convert: toMailServer, isAdvised: always },
    smtp_ssl: { option: 'mail.security', convert: (value) => (isTrue(value) ? 'tls' : 'starttls'), isAdvised: always },
    smtp_username: text('mail.user'),
    smtp_password: {
      option: 'mail.passwordFile',
      convert: () => '/PATH/OF/PASSWORD_FILE',
      isAdvised: (_, current) => current === null,
    },
    email_from: { ...text('mail.from'), convert: (value) => /<(.+)>/.exec(String(value))?.[1] ?? value },
    error_email_to: text('mail.reportsTo'),
    enable_oidc: {
      option: 'openid.providers',
      convert: (value, context) => (isTrue(value) ? readProviders(context) : []),
    },
    oidc_backends_config_file: { option: 'openid.providers' },
    bootstrap_admin_api_key: { option: 'masterApiKey' },
    master_api_key: { option: 'masterApiKey' },
    interactivetools_enable: { option: 'interactive.enabled', convert: isTrue },
    interactivetools_proxy_host: { option: 'interactive.publicUrl' },
    conda_ensure_channels: {
      option: 'tools.condaChannels',
      convert: (value) => toList(value).map((one) => formatCondaChannels([one])),
    },
    tool_sheds_config_file: {
      option: 'tools.sheds',
      convert: async (_, context) => [...(await readShedOrigins(context)).values()],
    },
    galaxy_data_manager_data_path: { option: 'tools.dataManagerFolder' },
    sanitize_allowlist_file: { option: 'tools.htmlScripts' },
    tour_config_dir: { option: 'tours.folder' },
    log_level: { option: 'logLevel' },
  } satisfies Record<string, Counterpart>),
);

const words = (list: string) => new Set(list.trim().split(/\s+/));
const IMPORTED = words(`
  root_dir galaxy_external_url shed_tools_dir
  config_dir managed_config_dir data_dir database_connection database_file install_database_connection id_secret
  file_path object_store_config object_store_config_file object_store_store_by admin_users enable_quotas
  galaxy_infrastructure_url galaxy_url_prefix tool_config_file shed_tool_config_file migrated_tools_config tool_path
  integrated_tool_panel_config data_manager_config_file shed_data_manager_config_file tool_data_path shed_tool_data_path
  tool_data_table_config_path shed_tool_data_table_config builds_file_path len_file_path welcome_url static_dir
  datatypes_config_file`);
/** The settings that a part of the import turns into an option, if they name anything. */
const CONSUMED: [string, Set<string>][] = [
  ['brand', words('brand')],
  ['accounts.authConf', words('auth_config_file')],
  [
    'uploads.fileSourcesConf',
    words('file_sources file_sources_config_file library_import_dir user_library_import_dir'),
  ],
  ['uploads.userFolder', words('ftp_upload_dir ftp_upload_dir_identifier ftp_upload_dir_template')],
  ['uploads.userFolderSite', words('ftp_upload_site')],
  [
    'accounts.proxySignIn',
    words('use_remote_user remote_user_header remote_user_maildomain remote_user_secret remote_user_logout_href'),
  ],
  ['jobs.conf', words('job_config job_config_file')],
  [
    'tools.condaReadOnly',
    words('conda_prefix tool_dependency_dir dependency_resolvers dependency_resolvers_config_file'),
  ],
  ['uploads.fileSourceTemplates', words('file_source_templates file_source_templates_config_file')],
  ['tools.container', words('container_resolvers container_resolvers_config_file')],
];
/** Settings for the processes, caches and proxies of Galaxy itself. */
const NOT_NEEDED = words(`
  normalize_remote_user_email cache_dir templates_dir new_file_path job_working_directory cleanup_job template_cache_path tool_search_index_dir
  slow_query_log_threshold enable_per_request_sql_debugging history_audit_table_prune_interval amqp_internal_connection
  enable_celery_tasks track_jobs_in_database use_tasked_jobs local_task_queue_workers metadata_strategy debug use_lint
  use_profile use_printdebug use_heartbeat use_interactive use_pbkdf2 retry_metadata_internally outputs_to_working_directory
  retry_job_output_collection tool_evaluation_strategy preserve_python_environment cache_user_job_count apache_xsendfile
  chunk_upload_size enable_tool_document_cache conda_exec conda_debug conda_auto_init conda_copy_dependencies
  use_cached_dependency_manager tool_dependency_cache_dir precache_dependencies flush_per_n_datasets check_migrate_tools check_migrate_databases index_tool_help
  monitor_thread_join_timeout auto_configure_logging oidc_config_file interactivetools_map new_user_dataset_access_role_default_private`);
const NOT_NEEDED_PATTERN =
  /^(?:database_|watch_|celery_|nginx_|upstream_|tus_|dynamic_proxy|heartbeat_|involucro_|check_job_script|short_term_storage_|object_store_cache_|static_(?!dir))|_cache_(?:type|data_dir|lock_dir|url|table_name|schema_name|expire)$|_monitor_sleep$/;

export function planBrand({ settings, config, propose }: GalaxySetupContext): void {
  const { brand } = settings.written;
  if (brand) propose(planOption(config, 'brand', String(brand).slice(0, 200)));
}

/** `findOptionChange` returns what this import does to an option, if anything. */
export async function describeSettings(
  context: GalaxySetupContext,
  findOptionChange: (option: string) => { isKept: boolean; remedy?: string | undefined } | undefined,
): Promise<GalaxySettingOutcome[]> {
  const outcomes: GalaxySettingOutcome[] = [];
  for (const [name, value] of Object.entries(context.settings.written)) {
    const counterpart = GALAXY_SETTING_COUNTERPARTS.get(name);
    const [option] = CONSUMED.find(([, names]) => names.has(name)) ?? [];
    const change = option === undefined ? undefined : findOptionChange(option);
    const isEmpty = value === null || value === undefined || value === '';
    if (counterpart && !isEmpty) outcomes.push({ name, ...(await compare(context, counterpart, value)) });
    else if (change && !change.isKept) outcomes.push({ name, outcome: 'option', option });
    else if (option && !isEmpty) {
      outcomes.push({ name, outcome: 'optional', option, ...(change?.remedy && { command: change.remedy }) });
    } else if (IMPORTED.has(name)) outcomes.push({ name, outcome: 'imported' });
    else if (isEmpty || NOT_NEEDED.has(name) || NOT_NEEDED_PATTERN.test(name))
      outcomes.push({ name, outcome: 'not-needed' });
    else outcomes.push({ name, outcome: 'no-counterpart' });
  }
  return outcomes;
}

async function compare(
  context: GalaxySetupContext,
  { option, convert, isAdvised }: Counterpart,
  value: unknown,
): Promise<Omit<GalaxySettingOutcome, 'name'>> {
  if (convert === undefined) return { outcome: 'optional', option };
  const wanted = await convert(value, context);
  const current = readOption(context.config, option);
  if (isDeepStrictEqual(wanted, current)) return { outcome: 'option', option };
  const outcome = isAdvised?.(wanted, current) ? 'recommended' : 'optional';
  return { outcome, option, ...(wanted !== undefined && { command: formatConfigCommand(option, wanted) }) };
}

function toMailServer(value: unknown, { settings }: GalaxySetupContext): string {
  return /:\d+$/.test(String(value)) ? String(value) : `${value}:${isTrue(settings.written.smtp_ssl) ? 465 : 25}`;
}

async function readAllowedDomains(_: unknown, context: GalaxySetupContext): Promise<string[] | undefined> {
  const [list] = await readEachFile(context, 'email_domain_allowlist_file', readConfigText);
  return list
    ?.split('\n')
    .map((line) => line.trim().toLowerCase())
    .filter((line) => line !== '' && !line.startsWith('#'));
}

/** Returns the providers whose issuer is known, without their secrets. Undefined if there is none. */
async function readProviders(context: GalaxySetupContext): Promise<object[] | undefined> {
  const roots = await readEachFile(context, 'oidc_backends_config_file', async (file) =>
    // A syntax error's message could quote a secret.
    readConfigXml(file).catch(() => Promise.reject(new Error('It is missing, or not well-formed XML.'))),
  );
  const providers = roots
    .flatMap((root) => childElements(root, 'provider'))
    .flatMap((provider) => {
      const field = (name: string) => elementText(childElement(provider, name)).trim().replace(/\/+$/, '');
      const id = (provider.attributes.name ?? '').toLowerCase();
      const issuers = new Map([
        ['google', 'https://accounts.google.com'],
        ['cilogon', 'https://cilogon.org'],
        ['keycloak', field('url')],
        ['oidc', field('oidc_endpoint')],
      ]);
      const issuer = issuers.get(id);
      return issuer
        ? [{ id, issuer, clientId: field('client_id'), secretFile: `/PATH/OF/${id.toUpperCase()}_SECRET_FILE` }]
        : [];
    });
  return providers.length === 0 ? undefined : providers;
}
