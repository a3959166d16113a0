/** Galaxy's defaults for the settings that an import reads, and the folders against which it resolves paths. */

/** The defaults that are neither paths, nor empty or false. */
export const GALAXY_SETTING_DEFAULTS: Readonly<Record<string, unknown>> = {
  id_secret: 'USING THE DEFAULT IS NOT SECURE!',
  object_store: 'disk',
  welcome_url: '/static/welcome.html',
  galaxy_url_prefix: '/',
  galaxy_infrastructure_url: 'http://localhost:8080',
  allow_user_creation: true,
  allow_user_dataset_purge: true,
  use_pbkdf2: true,
  activation_grace_period: 3,
  conda_auto_init: true,
  conda_ensure_channels: 'conda-forge,bioconda',
  remote_user_header: 'HTTP_REMOTE_USER',
};

/**
 * For each folder, the settings whose relative paths start there, with their default names. Of several names, the
 * first that exists applies, or else the last. Any other path starts at Galaxy's root.
 */
export const GALAXY_PATH_SETTINGS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  root: {
    tool_path: ['tools'],
    tool_data_path: ['tool-data'],
    static_dir: ['static'],
    visualization_plugins_directory: ['config/plugins/visualizations'],
    tour_config_dir: ['config/plugins/tours'],
    webhooks_dir: ['config/plugins/webhooks'],
  },
  config_dir: {
    auth_config_file: ['auth_conf.xml'],
    build_sites_config_file: ['build_sites.yml'],
    container_resolvers_config_file: [],
    data_manager_config_file: ['data_manager_conf.xml'],
    datatypes_config_file: ['datatypes_conf.xml'],
    dependency_resolvers_config_file: ['dependency_resolvers_conf.xml'],
    email_domain_allowlist_file: [],
    email_domain_blocklist_file: [],
    file_source_templates_config_file: ['file_source_templates.yml'],
    file_sources_config_file: ['file_sources_conf.yml'],
    job_config_file: ['job_conf.yml', 'job_conf.xml'],
    job_metrics_config_file: ['job_metrics_conf.xml'],
    job_resource_params_file: ['job_resource_params_conf.xml'],
    local_conda_mapping_file: ['local_conda_mapping.yml'],
    object_store_config_file: ['object_store_conf.xml'],
    object_store_templates_config_file: ['object_store_templates.yml'],
    oidc_backends_config_file: ['oidc_backends_config.xml'],
    oidc_config_file: ['oidc_config.xml'],
    themes_config_file: ['themes_conf.yml'],
    tool_config_file: ['tool_conf.xml'],
    tool_data_table_config_path: ['tool_data_table_conf.xml'],
    tool_destinations_config_file: ['tool_destinations.yml'],
    tool_sheds_config_file: ['tool_sheds_conf.xml'],
    user_preferences_extra_conf_path: ['user_preferences_extra_conf.yml'],
    vault_config_file: ['vault_conf.yml'],
  },
  managed_config_dir: {
    integrated_tool_panel_config: ['integrated_tool_panel.xml'],
    migrated_tools_config: ['migrated_tools_conf.xml'],
    sanitize_allowlist_file: ['sanitize_allowlist.txt'],
    shed_data_manager_config_file: ['shed_data_manager_conf.xml'],
    shed_tool_config_file: ['shed_tool_conf.xml'],
    shed_tool_data_table_config: ['shed_tool_data_table_conf.xml'],
  },
  data_dir: {
    cache_dir: ['cache'],
    file_path: ['files', 'objects'],
    job_working_directory: ['jobs_directory'],
    new_file_path: ['tmp'],
    shed_tools_dir: ['shed_tools'],
    tool_dependency_dir: ['dependencies'],
  },
  cache_dir: { object_store_cache_path: ['object_store_cache'] },
  tool_data_path: { builds_file_path: ['shared/ucsc/builds.txt'], len_file_path: ['shared/ucsc/chrom'] },
};

/** Settings that take a list of paths, which may be written with commas. */
export const GALAXY_PATH_LISTS = [
  'tool_config_file',
  'tool_data_table_config_path',
  'datatypes_config_file',
  'tour_config_dir',
  'webhooks_dir',
  'visualization_plugins_directory',
];

/** Settings whose default is Galaxy's sample file, if the server has no file of its own. */
export const GALAXY_SAMPLED_SETTINGS = [
  'build_sites_config_file',
  'datatypes_config_file',
  'tool_config_file',
  'tool_data_table_config_path',
];
