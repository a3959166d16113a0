/**
 * The tables that the import reads, with the columns that Galaxy 21.01 to 26.2 have beside `id`. Each entry has up to
 * three lists, `REQUIRED | LATER | OTHERS`: the columns that are read and that every release has, those that are read
 * if a release has them, and those that are not needed or that a release has dropped.
 */
import type { GalaxyDatabase } from './database.js';

const TIMES = 'create_time update_time';
const HDA = 'history_dataset_association';
const LDDA = 'library_dataset_dataset_association';
const DATASET_ITEM = `${TIMES} dataset_id state name info blurb peek tool_version extension metadata deleted visible
  validated_state validated_state_message copied_from_${HDA}_id copied_from_${LDDA}_id`;
const DATASET_ITEM_OTHERS = 'parent_id extended_metadata_id metadata_deferred designation';
const SHARED_ITEM = `${TIMES} user_id deleted importable slug published`;
const NOTED_ITEMS = `history ${HDA} history_dataset_collection stored_workflow workflow_step page visualization`;
const INVOKED_STEP = 'workflow_invocation_id workflow_step_id';

const splitWords = (text = '') => text.match(/\S+/g) ?? [];
/** Describes one table for each item. `*` stands for the item's name. */
const forEach = (items: string, table: string, columns: string) =>
  Object.fromEntries(splitWords(items).map((item) => [table.replace('*', item), columns.replace('*', item)]));

export const GALAXY_COLUMNS: Readonly<Record<string, string>> = {
  galaxy_user: `${TIMES} email username password last_password_change external deleted purged active disk_usage ||
    form_values_id preferred_object_store_id activation_token person_metadata display_name`,
  api_keys: 'create_time user_id key | deleted',
  user_preference: 'user_id name value',
  oidc_user_authnz_tokens: 'user_id uid provider extra_data || assoc_type lifetime',
  custos_authnz_token: `|| user_id external_user_id provider id_token access_token refresh_token expiration_time
    refresh_expiration_time`,
  role: `${TIMES} name description type deleted`,
  galaxy_group: `${TIMES} name deleted`,
  quota: `${TIMES} name description bytes operation deleted | quota_source_label`,
  ...forEach('group role quota', 'user_*_association', `user_id *_id || ${TIMES}`),
  ...forEach('role quota', 'group_*_association', `group_id *_id || ${TIMES}`),
  default_quota_association: `type quota_id || ${TIMES}`,
  ...forEach('user history', 'default_*_permissions', '*_id action role_id'),
  ...forEach(
    `dataset library library_folder library_dataset ${LDDA}`,
    '*_permissions',
    `*_id action role_id || ${TIMES}`,
  ),
  ...forEach('history page visualization', '*_user_share_association', '*_id user_id'),
  stored_workflow_user_share_connection: 'stored_workflow_id user_id',
  ...forEach(`${NOTED_ITEMS} ${LDDA}`, '*_tag_association', '*_id user_id user_tname value || tag_id user_value'),
  ...forEach(NOTED_ITEMS, '*_annotation_association', '*_id user_id annotation'),

  history: `${SHARED_ITEM} name hid_counter purged importing genome_build | archived archive_export_id |
    preferred_object_store_id`,
  history_audit: '| history_id update_time',
  store_export_association: '| create_time task_uuid object_type object_id export_metadata',
  [HDA]: `${DATASET_ITEM} history_id hid purged || ${DATASET_ITEM_OTHERS} version hidden_beneath_collection_instance_id`,
  dataset: `${TIMES} state deleted purged object_store_id external_filename _extra_files_path created_from_basename
    file_size total_size uuid | job_id | purgable`,
  dataset_source: 'dataset_id source_uri extra_files_path transform | requested_transform',
  dataset_source_hash: 'dataset_source_id hash_function hash_value',
  dataset_hash: 'dataset_id hash_function hash_value extra_files_path',
  metadata_file: `name hda_id lda_id object_store_id uuid || ${TIMES} deleted purged`,
  implicitly_converted_dataset_association: `hda_id hda_parent_id || ${TIMES} ldda_id ldda_parent_id deleted type
    metadata_safe`,
  dataset_collection: `${TIMES} collection_type populated_state populated_state_message | column_definitions fields |
    element_count`,
  dataset_collection_element: `dataset_collection_id hda_id ldda_id child_collection_id element_identifier
    element_index | columns`,
  history_dataset_collection_association: `${TIMES} collection_id history_id name hid visible deleted job_id
    copied_from_history_dataset_collection_association_id implicit_output_name implicit_collection_jobs_id`,

  library: `${TIMES} root_folder_id name deleted purged description synopsis`,
  library_folder: `${TIMES} parent_id name description deleted purged genome_build || order_id item_count`,
  library_dataset: `${TIMES} ${LDDA}_id folder_id name info deleted purged || order_id`,
  [LDDA]: `${DATASET_ITEM} library_dataset_id user_id message || ${DATASET_ITEM_OTHERS}`,

  job: `${TIMES} history_id user_id tool_id tool_version state info exit_code command_line job_messages job_stdout
    job_stderr tool_stdout tool_stderr copied_from_job_id | galaxy_version | dynamic_tool_id dependencies object_store_id
    imported params library_folder_id param_filename runner_name traceback session_id job_runner_name handler
    job_runner_external_id destination_id destination_params preferred_object_store_id object_store_id_overrides
    tool_request_id tool_state working_directory`,
  job_parameter: 'job_id name value',
  ...forEach('text numeric', 'job_metric_*', 'job_id plugin metric_name metric_value'),
  ...forEach('input output', 'job_to_*_dataset', 'job_id name dataset_id || dataset_version adapter'),
  ...forEach(
    'input output implicit_output',
    'job_to_*_dataset_collection',
    'job_id name dataset_collection_id || adapter',
  ),
  job_to_input_dataset_collection_element: 'job_id name dataset_collection_element_id || adapter',
  job_to_input_library_dataset: 'job_id name ldda_id',
  implicit_collection_jobs_job_association: 'implicit_collection_jobs_id job_id order_index',
  dynamic_tool: `${TIMES} uuid tool_format active value || tool_id tool_version tool_path tool_directory hidden public`,
  user_dynamic_tool_association: '| dynamic_tool_id user_id hidden active | create_time',

  stored_workflow: `${SHARED_ITEM} latest_workflow_id name hidden || from_path`,
  stored_workflow_menu_entry: 'stored_workflow_id user_id || order_index',
  workflow: `${TIMES} stored_workflow_id name reports_config creator_metadata license uuid has_cycles | source_metadata
    readme help logo_url doi | parent_workflow_id has_errors`,
  workflow_step: `workflow_id subworkflow_id dynamic_tool_id type tool_id tool_version tool_inputs position uuid label
    order_index | when_expression parent_comment_id | ${TIMES} tool_errors config`,
  workflow_step_input: `workflow_step_id name default_value default_value_set || merge_type scatter_type value_from
    value_from_type runtime_value`,
  workflow_step_connection: 'output_step_id input_step_input_id output_name input_subworkflow_step_id',
  workflow_output: 'workflow_step_id output_name label uuid',
  workflow_comment: '| workflow_id order_index position size type color data parent_comment_id',
  post_job_action: 'workflow_step_id action_type output_name action_arguments',
  workflow_invocation: `${TIMES} workflow_id state uuid history_id || scheduler handler on_complete`,
  workflow_invocation_to_subworkflow_invocation_association: `${INVOKED_STEP} subworkflow_invocation_id`,
  workflow_invocation_message: `| ${INVOKED_STEP} reason details output_name dependent_workflow_step_id job_id hda_id
    hdca_id | workflow_step_id_path workflow_step_index_path`,
  workflow_invocation_step: `${INVOKED_STEP} state job_id implicit_collection_jobs_id action || ${TIMES} output_mapping`,
  workflow_invocation_output_value: `${INVOKED_STEP} value || workflow_output_id`,
  ...forEach(
    'dataset dataset_collection',
    'workflow_invocation_step_output_*_association',
    'workflow_invocation_step_id *_id output_name || workflow_step_id',
  ),
  workflow_request_input_parameters: 'workflow_invocation_id name value type',
  workflow_request_to_input_dataset: `${INVOKED_STEP} dataset_id || name request`,
  workflow_request_to_input_collection_dataset: `${INVOKED_STEP} dataset_collection_id || name request`,
  workflow_request_input_step_parameter: `${INVOKED_STEP} parameter_value || request`,

  page: `${SHARED_ITEM} latest_revision_id title | history_id source_invocation_id`,
  page_revision: `${TIMES} page_id title content content_format | edit_source`,
  visualization: `${SHARED_ITEM} latest_revision_id title type dbkey`,
  visualization_revision: `${TIMES} visualization_id title dbkey config`,
};

/** Each list has tables, or `TABLE.COLUMN`. */
export interface GalaxySchemaDifferences {
  /** Without these, data or restrictions would be lost unnoticed. */
  missingRequired: string[];
  /** The latest release has these, but earlier ones lack them too. */
  missingLater: string[];
  unknown: string[];
}

export function compareGalaxyColumns(database: Pick<GalaxyDatabase, 'listColumns'>): GalaxySchemaDifferences {
  const found: GalaxySchemaDifferences = { missingRequired: [], missingLater: [], unknown: [] };
  for (const [table, described] of Object.entries(GALAXY_COLUMNS)) {
    const [required = [], later = [], others = []] = described.split('|').map((list) => splitWords(list));
    const present = database.listColumns(table);
    const subtract = (all: readonly string[], known: readonly string[]) =>
      all.flatMap((column) => (known.includes(column) ? [] : `${table}.${column}`));
    if (present.length > 0) {
      found.missingRequired.push(...subtract(required, present));
      found.missingLater.push(...subtract(later, present));
      found.unknown.push(...subtract(present, ['id', ...required, ...later, ...others]));
    } else if (required.length > 0) found.missingRequired.push(table);
    else if (later.length > 0) found.missingLater.push(table);
  }
  return found;
}
