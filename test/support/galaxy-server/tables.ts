/**
 * The tables that an import reads, with the columns of Galaxy 24.2. Each also has an `id`.
 *
 * A column is written `name:type=default`. Without a type, `*_id` is an indexed `int`, `*_time` a `time`, `uuid` a
 * `uuid`, one of `FLAGS` a `flag`, and any other `text`. A flag's default is false.
 */
const FLAGS = ['deleted', 'purged', 'importable', 'published'];
const TIMES = 'create_time update_time';
const DATASET_ITEM = `${TIMES} dataset_id state name=Dataset info blurb peek tool_version extension=txt metadata:json
  metadata_deferred:flag parent_id designation deleted visible:flag=true validated_state=unvalidated
  validated_state_message copied_from_history_dataset_association_id copied_from_library_dataset_dataset_association_id`;
const USER_STORAGE = `${TIMES} user_id uuid name description hidden:flag active:flag=true purged template_id:text
  template_version:int`;
const NOTED_ITEMS = `history history_dataset_association history_dataset_collection stored_workflow workflow_step page
  visualization library_dataset_collection`;
const SHARED_ITEMS = 'history page visualization';
const GUARDED_ITEMS = 'dataset library library_folder library_dataset library_dataset_dataset_association';

const words = (text: string) => text.trim().split(/\s+/);
/** Describes one table for each item. `*` stands for the item's name. */
const forEach = (items: string, table: string, columns: string) =>
  Object.fromEntries(words(items).map((item) => [table.replace('*', item), columns.replace('*', item)]));

export const GALAXY_TABLES: Readonly<Record<string, string>> = {
  galaxy_user: `${TIMES} email username password last_password_change:time external:flag preferred_object_store_id:text
    deleted purged disk_usage:size active:flag=true`,
  dynamic_tool: `uuid ${TIMES} tool_id:text tool_version tool_format hidden:flag=true active:flag=true value:json`,
  job: `${TIMES} history_id library_folder_id tool_id:text=cat1 tool_version=1.0.0 galaxy_version dynamic_tool_id
    state=ok info copied_from_job_id command_line dependencies:json job_messages:json job_stdout job_stderr
    tool_stdout tool_stderr exit_code:int traceback user_id job_runner_name job_runner_external_id:text
    destination_id:text destination_params:json object_store_id:text imported:flag params handler
    preferred_object_store_id:text object_store_id_overrides:json`,
  job_parameter: 'job_id name value',
  job_state_history: 'create_time job_id state info',
  implicitly_created_dataset_collection_inputs: 'dataset_collection_id input_dataset_collection_id name',
  implicit_collection_jobs: 'populated_state=ok',
  implicit_collection_jobs_job_association: 'implicit_collection_jobs_id job_id order_index:int',
  post_job_action: 'workflow_step_id action_type output_name action_arguments:json',
  post_job_action_association: 'job_id post_job_action_id',
  galaxy_group: `${TIMES} name deleted`,
  user_group_association: `user_id group_id ${TIMES}`,
  history: `${TIMES} user_id name=History hid_counter:int=1 deleted purged importing:flag genome_build importable slug
    published preferred_object_store_id:text archived:flag archive_export_id`,
  user_role_association: `user_id role_id ${TIMES}`,
  group_role_association: `group_id role_id ${TIMES}`,
  role: `${TIMES} name description type deleted`,
  user_quota_source_usage: 'user_id quota_source_label disk_usage:size=0',
  user_quota_association: `user_id quota_id ${TIMES}`,
  group_quota_association: `group_id quota_id ${TIMES}`,
  quota: `${TIMES} name description bytes:bigint operation== deleted quota_source_label`,
  default_quota_association: `${TIMES} type quota_id`,
  default_user_permissions: 'user_id action role_id',
  default_history_permissions: 'history_id action role_id',
  dataset: `job_id ${TIMES} state=ok deleted purged purgable:flag=true object_store_id:text external_filename
    _extra_files_path created_from_basename file_size:size total_size:size uuid`,
  dataset_source: 'dataset_id source_uri extra_files_path transform:json',
  dataset_source_hash: 'dataset_source_id hash_function hash_value',
  dataset_hash: 'dataset_id hash_function hash_value extra_files_path',
  history_dataset_association_history: `history_dataset_association_id update_time version:int name extension
    metadata:json`,
  library: `root_folder_id ${TIMES} name deleted purged description synopsis`,
  library_folder: `parent_id ${TIMES} name description order_id item_count:int deleted purged genome_build`,
  library_dataset: `library_dataset_dataset_association_id folder_id order_id ${TIMES} name info deleted purged`,
  implicitly_converted_dataset_association: `${TIMES} hda_id ldda_id hda_parent_id ldda_parent_id deleted
    metadata_safe:flag=true type`,
  dataset_collection: `collection_type populated_state=ok populated_state_message element_count:int ${TIMES}`,
  history_dataset_collection_association: `collection_id history_id name hid:int visible:flag=true deleted
    copied_from_history_dataset_collection_association_id implicit_output_name job_id implicit_collection_jobs_id
    ${TIMES}`,
  library_dataset_collection_association: 'collection_id folder_id name deleted update_time',
  dataset_collection_element: `dataset_collection_id hda_id ldda_id child_collection_id element_index:int
    element_identifier`,
  stored_workflow: `${TIMES} user_id latest_workflow_id name deleted hidden:flag importable slug from_path published`,
  workflow: `${TIMES} stored_workflow_id parent_workflow_id name has_cycles:flag has_errors:flag reports_config:json
    creator_metadata:json license source_metadata:json uuid`,
  workflow_step: `${TIMES} workflow_id subworkflow_id dynamic_tool_id type tool_id:text tool_version tool_inputs:json
    tool_errors:json position:json config:json order_index:int when_expression:json uuid label parent_comment_id`,
  workflow_step_input: `workflow_step_id name merge_type scatter_type value_from:json value_from_type
    default_value:json default_value_set:flag runtime_value:flag`,
  workflow_step_connection: 'output_step_id input_step_input_id output_name input_subworkflow_step_id',
  workflow_output: 'workflow_step_id output_name label uuid',
  workflow_comment: 'order_index:int workflow_id position:json size:json type color data:json parent_comment_id',
  stored_workflow_menu_entry: 'stored_workflow_id user_id order_index:int',
  workflow_invocation: `${TIMES} workflow_id state=scheduled scheduler handler uuid history_id`,
  workflow_invocation_to_subworkflow_invocation_association: `workflow_invocation_id subworkflow_invocation_id
    workflow_step_id`,
  workflow_invocation_message: `workflow_invocation_id reason details output_name workflow_step_id
    dependent_workflow_step_id job_id hda_id hdca_id`,
  workflow_invocation_step: `${TIMES} workflow_invocation_id workflow_step_id state=scheduled job_id
    implicit_collection_jobs_id action:json`,
  workflow_request_input_parameters: 'workflow_invocation_id name value type',
  workflow_request_step_states: 'workflow_invocation_id workflow_step_id value:json',
  workflow_request_to_input_dataset: 'name workflow_invocation_id workflow_step_id dataset_id request:json',
  workflow_request_to_input_collection_dataset: `name workflow_invocation_id workflow_step_id dataset_collection_id
    request:json`,
  workflow_request_input_step_parameter: 'workflow_invocation_id workflow_step_id parameter_value:json request:json',
  workflow_invocation_output_dataset_association: `workflow_invocation_id workflow_step_id dataset_id
    workflow_output_id`,
  workflow_invocation_output_dataset_collection_association: `workflow_invocation_id workflow_step_id
    dataset_collection_id workflow_output_id`,
  workflow_invocation_output_value: 'workflow_invocation_id workflow_step_id workflow_output_id value:json',
  workflow_invocation_step_output_dataset_association: 'workflow_invocation_step_id dataset_id output_name',
  workflow_invocation_step_output_dataset_collection_association: `workflow_invocation_step_id workflow_step_id
    dataset_collection_id output_name`,
  metadata_file: `name hda_id lda_id ${TIMES} object_store_id:text uuid deleted purged`,
  user_address: `${TIMES} user_id desc name institution address city state postal_code country phone deleted purged`,
  oidc_user_authnz_tokens: 'user_id uid provider extra_data:json lifetime:int assoc_type',
  custos_authnz_token: `user_id external_user_id:text provider access_token id_token refresh_token expiration_time
    refresh_expiration_time`,
  page: `${TIMES} user_id latest_revision_id title deleted importable slug published`,
  page_revision: `${TIMES} page_id title content content_format=markdown`,
  visualization: `${TIMES} user_id latest_revision_id title type dbkey deleted importable slug published`,
  visualization_revision: `${TIMES} visualization_id title dbkey config:json`,
  tag: 'type:int parent_id name',
  data_manager_job_association: `${TIMES} job_id data_manager_id:text`,
  user_preference: 'user_id name value',
  api_keys: 'create_time user_id key deleted',
  tool_shed_repository: `${TIMES} tool_shed name description owner installed_changeset_revision changeset_revision
    ctx_rev metadata:json includes_datatypes:flag tool_shed_status:json deleted uninstalled:flag dist_to_shed:flag
    status error_message`,
  history_dataset_association: `${DATASET_ITEM} history_id hid:int version:int=1 purged
    hidden_beneath_collection_instance_id`,
  library_dataset_dataset_association: `${DATASET_ITEM} library_dataset_id user_id message`,
  job_metric_text: 'job_id plugin metric_name metric_value',
  job_metric_numeric: 'job_id plugin metric_name metric_value:decimal',
  job_to_input_dataset: 'job_id name dataset_id dataset_version:int',
  job_to_output_dataset: 'job_id name dataset_id',
  job_to_input_dataset_collection_element: 'job_id name dataset_collection_element_id',
  ...forEach('input output implicit_output', 'job_to_*_dataset_collection', 'job_id name dataset_collection_id'),
  ...forEach('input output', 'job_to_*_library_dataset', 'job_id name ldda_id'),
  ...forEach('object_store file_source', 'user_*', USER_STORAGE),
  ...forEach(GUARDED_ITEMS, '*_permissions', `${TIMES} *_id action role_id`),
  ...forEach(SHARED_ITEMS, '*_user_share_association', '*_id user_id'),
  stored_workflow_user_share_connection: 'stored_workflow_id user_id',
  ...forEach(
    `${NOTED_ITEMS} library_dataset_dataset_association`,
    '*_tag_association',
    '*_id tag_id user_id user_tname value user_value',
  ),
  tool_tag_association: 'tool_id:text tag_id user_id user_tname value user_value',
  ...forEach(NOTED_ITEMS, '*_annotation_association', '*_id user_id annotation'),
  ...forEach(
    `${SHARED_ITEMS} stored_workflow history_dataset_association history_dataset_collection`,
    '*_rating_association',
    '*_id user_id rating:int',
  ),
};

/** The declared types in PostgreSQL and in SQLite. */
export const COLUMN_TYPES = {
  int: { postgres: 'INTEGER', sqlite: 'INTEGER' },
  bigint: { postgres: 'BIGINT', sqlite: 'BIGINT' },
  size: { postgres: 'NUMERIC(15, 0)', sqlite: 'NUMERIC(15, 0)' },
  decimal: { postgres: 'NUMERIC(26, 7)', sqlite: 'NUMERIC(26, 7)' },
  flag: { postgres: 'BOOLEAN', sqlite: 'BOOLEAN' },
  time: { postgres: 'TIMESTAMP', sqlite: 'DATETIME' },
  json: { postgres: 'BYTEA', sqlite: 'BLOB' },
  uuid: { postgres: 'CHAR(32)', sqlite: 'CHAR(32)' },
  text: { postgres: 'TEXT', sqlite: 'TEXT' },
};

export interface FixtureColumn {
  name: string;
  type: keyof typeof COLUMN_TYPES;
  fallback: string | number | boolean | null;
}

function inferType(name: string): FixtureColumn['type'] {
  if (name === 'id' || name.endsWith('_id')) return 'int';
  if (name.endsWith('_time')) return 'time';
  return name === 'uuid' ? 'uuid' : FLAGS.includes(name) ? 'flag' : 'text';
}

export function parseColumns(description: string): FixtureColumn[] {
  return words(`id ${description}`).map((word) => {
    const [, name = '', stated, text] = /^(\w+)(?::(\w+))?(?:=(.*))?$/.exec(word) ?? [];
    const type = (stated as FixtureColumn['type'] | undefined) ?? inferType(name);
    if (type === 'flag') return { name, type, fallback: text === 'true' };
    return { name, type, fallback: text === undefined ? null : type === 'text' ? text : Number(text) };
  });
}
