/**
 * Where two releases gave different responses to the same request, without any of the reasons for an exception. These
 * are faults of past releases. No response serves both, so 0.3.0's stays, and its record has the value that is required.
 * The list is closed: it cannot name 0.3.0 or a later release, so it cannot excuse a new change.
 */
import type { ChangePattern } from './changes.js';
import { TOOL_LIST_REQUEST } from './tool-list.js';

/** The releases that were made before values were compared. */
export type EarlyRelease = '0.1.0' | '0.2.0';
export type ReleaseConflict = ChangePattern & { releases: readonly EarlyRelease[] };

const OTHER_BYTES = /\.outputs\[\]\.bytes was .*/;

const OF_0_1_0: ChangePattern[] = [
  {
    callers: ['session'],
    request: TOOL_LIST_REQUEST,
    changes: [
      /the body lacks "Concatenate (datasets \(with sleep\)|multiple datasets)"/,
      /the body lacks "(Create two datasets|Job properties|Multiple datasets in two parameters)"/,
    ],
    note: 'Test tools are listed for scripts, but not in the web client.',
  },
  {
    request: /^GET \/api\/(histories|.*\/\$\w+)\?keys=/,
    changes: ['.id is missing', '[].id is missing'],
    note: 'For histories and single items, exactly the named keys are sent.',
  },
  {
    request: /^GET \/api\/dataset_collections\/\$list\/attributes$/,
    changes: ['.tags was string and is array'],
    note: "Tags are a list, as in Galaxy's types.",
  },
  {
    request: /^GET \/api\/histories(\?|\/count(\?when=unarchived)?$|$)/,
    changes: ['[] is missing', 'the body lacks "Unnamed history"', /the body was (4 and is 3|3 and is 2|2 and is 1)/],
    note: 'An account gets its "Unnamed history" when it first needs a current history, not when it is created.',
  },
  {
    callers: ['other', 'admin'],
    request: /^GET \/(api\/node\/datasets|history\/current_history_json)$/,
    changes: ['.name was "Unnamed history" and is "first"', /\.(history|id|url|contents_url) names another item/],
    note: 'Without "Unnamed history", another history is the current one.',
  },
  {
    callers: ['admin'],
    request: /^\w+ \/api\/jobs(\/\$|\?|$)|^GET \/api\/dataset_collections\/\$list\b/,
    changes: ['denied access is allowed: 404 became 200', /the body also has "(cat1|__DATA_FETCH__)"/],
    note: "As in Galaxy, an administrator manages every user's jobs and reads their collections.",
  },
  {
    callers: ['other'],
    request: /^GET \/api\/jobs\/\$openJob\?when=published$/,
    changes: ['denied access is allowed: 404 became 200'],
    note: 'A published history shows how its datasets were made.',
  },
  {
    callers: ['anonymous'],
    request: /^GET \/api\/notifications$/,
    changes: ['denied access is allowed: 403 became 200'],
    note: 'The web client requests this before sign-in. The list is empty.',
  },
  {
    request: /^GET \/(api\/configuration(\?.*)?)?$/,
    changes: [
      'status 302 became 200',
      '.require_login was true and is false',
      /\.enable_(quotas|notification_system) was false and is true/,
    ],
    note: 'A standalone node on a loopback address allows anonymous use, and has quotas and notifications.',
  },
  {
    callers: ['anonymous'],
    request: /^GET \/api\/remote_files\/plugins$/,
    changes: ['status 200 became 403'],
    note: 'The list was always empty. It now names file sources.',
  },
  {
    callers: ['owner', 'other'],
    request: /^GET \/api\/jobs\?(user_id|user_details|view=admin_job_list)/,
    changes: ['status 200 became 403'],
    note: 'As in Galaxy, these parameters are reserved for administrators.',
  },
  {
    callers: ['owner'],
    request: /^POST \/api\/tools$|\/slug\?when=invalid$/,
    changes: ['status 404 became 400', '.err_code was 400008 and is 400004'],
    note: "A request without a tool id, and an invalid slug, get Galaxy's errors.",
  },
  {
    callers: ['anonymous', 'other', 'admin'],
    request: /dataset|contents|jobs|tools/,
    changes: ['status 404 became 403', '.err_code was 403001 and is 403002'],
    note: "Access to another user's item is still denied, with Galaxy's status and code.",
  },
  {
    request: /^GET \/(dataset\/get_edit\?|api\/users\/\$owner\/permissions\/inputs$)/,
    changes: [
      '.permission_inputs lacks "permissions_not_offered"',
      '.permission_disable was true and is false',
      /\.(permission_)?inputs also has "DATASET_(MANAGE_PERMISSIONS|ACCESS)"/,
    ],
    note: 'Datasets have permissions.',
  },
  {
    request: /^GET \/api\/(jobs|datasets)\/\$\w+(\/metrics|\?full=true|\/build_for_rerun)$/,
    changes: [
      /\.(stderr|job_stdout|job_stderr) was null and is ""/,
      '.job_remap was null and is false',
      /(the body|\.job_metrics) also has "(node|environment)"/,
    ],
    note: 'Jobs have values where they had null, and two more metrics.',
  },
  {
    request: /\/api\/histories\/\$spare\?(purge=true|when=purged)$/,
    changes: ['.state was "new" and is "ok"'],
    note: "A history's state also counts its deleted datasets.",
  },
  {
    callers: ['owner'],
    request: /^PUT \/api\/jobs\/\$job\/resume$/,
    changes: ['status 501 became 200'],
    note: 'Resuming a job was not implemented.',
  },
  {
    request: /^POST \/user\/change_password$|^(POST|PATCH) \/api\/histories\/0+1$/,
    callers: ['session', 'public'],
    changes: ['status 501 became 400', 'status 501 became 404'],
    note: 'These requests were not implemented. Now they are rejected as incomplete, or as naming no history.',
  },
  {
    toolCase: /^(upload1|__DATA_FETCH__) /,
    changes: [/\.outputs\[\]\.extension was ("tabular" and is "txt"|"bed" and is "mothur\.sabund")/],
    note: 'These files of one line are detected as other datatypes.',
  },
];

const OF_BOTH: ChangePattern[] = [
  {
    request: TOOL_LIST_REQUEST,
    changes: [
      '[].version was "1.0.3" and is "1.0.1"',
      '[].version was "1.0.1" and is "1.0.0"',
      '[].version was "0.1.0" and is "0.0.2"',
      '[].version was "0.1.0" and is "1.0.0"',
      /\[\]\.version was "1\.1\.1" and is "[\d.]+"/,
      '[].requirements lacks "datamash"',
      /\[\]\.description was "(makes the index of a sorted BAM|for trying out parameters) .*/,
    ],
    note: 'Eight tools are listed with another version and two with another description. Group does not need datamash.',
  },
  {
    request: /^GET .*&q=tag-has&qv=group$/,
    changes: ['status 400 became 200'],
    note: 'The filter `tag-has` was unknown.',
  },
  {
    request: /\/api\/(dataset_collections|histories\/\$history\/contents|datasets\?view=detailed)/,
    changes: [/\S*\.object\.peek was null and is "<table .*"/],
    note: "A collection's elements have a peek.",
  },
  {
    request: /^POST \/api\/histories\/\$(spare|otherHistory)\/contents|\/api\/datasets\/\$copy/,
    changes: ['.creating_job was "" and is "<id>"'],
    note: "A copy names its original's job.",
  },
  {
    request: /^GET \/api\/datasets\/\$output\/storage$/,
    changes: ['.name was "Blob store of this network" and is "Galaxy node"'],
    note: 'The storage is named after the node.',
  },
  {
    toolCase: /^(mergeCols1 \| input1=@comments|trimmer \| input1=@odd|sort1 \| input=@(rows|comments))/,
    changes: [OTHER_BYTES],
    note: 'Merge Columns, Trim and Sort drop blank lines, and Merge Columns also comments.',
  },
  {
    toolCase: /^Count1 \| input=@ties/,
    changes: [OTHER_BYTES],
    note: 'Equal counts are in reverse order.',
  },
];

const OF_0_2_0: ChangePattern[] = [
  {
    request: TOOL_LIST_REQUEST,
    changes: [
      '[].version was "1.0.0" and is "1.1.0"',
      '[].version was "1.0.1" and is "1.0.2"',
      /\[\]\.description was "(as a file says|as many times as wanted)" and is .*/,
    ],
    note: 'The panel has a newer version of seven collection tools, and two have another description.',
  },
  {
    request: /^GET \/(api\/datatypes(\?extension_only=false|\/types_and_mapping)?|admin\/data_types_list)$/,
    changes: [
      /(the body|\.datatypes) lacks "(data_manager_json|fli|interval_index|linecount)"/,
      '.data[].display_in_upload was true and is false',
      /\[\]\.composite_files( was null and is .*| also has "[\w.]+")/,
      /\[\]\.composite_files\[\]\.(is_binary was true and is false|to_posix_lines was false and is true)/,
    ],
    note: 'Four datatypes are not offered for upload, and composite datatypes list other parts.',
  },
  {
    request: /^GET \/api\/datatypes\/converters$/,
    changes: [
      /the body lacks "(tabular_to_csv|CONVERTER_interval_to_bed_0)"/,
      /\[\]\.tool_id was "CONVERTER_(interval_to_bed|vcf_to_vcf_bgzip)_0" and is "CONVERTER_\w+"/,
    ],
    note: 'Compressed datatypes have other converters.',
  },
  {
    request: /^GET \/api\/tools\/cat1\/test_data$/,
    changes: ['[].required_files[][].dbkey was null and is "?"', /\[\]\.required_files lacks \["names\.txt",.*/],
    note: "A test's files are listed once, with a build.",
  },
  {
    request: /\/sample_sheet_workbook\/parse$/,
    changes: [/\.parse_log also has .*"text\/csv"\}/],
    note: 'The log names the format.',
  },
  {
    request: /\/api\/histories\/\$history\/exports(\/\$export)?$/,
    changes: [
      /(\[\])?\.job_id was null and is "<id>"/,
      /(\[\])?\.external_download_\w+_url was "(\S+)<id>" and is "http:\/\/<address>\2(<id>|latest)"/,
      '.err_code was 403001 and is 403002',
    ],
    note: 'An export has a job id and absolute links, and is denied to anonymous users with another code.',
  },
  {
    request: /\/\$invocation\/report$/,
    changes: [
      /\.(invocation_)?markdown was "# Workflow Execution Report\\n.*" and is "# Workflow Execution Report: .*/,
    ],
    note: "The report's title names the workflow.",
  },
  {
    request: /^\w+ \/api\/workflows\/\$workflow\/(download\?style=format2|refactor)$/,
    changes: [/the body was "class: GalaxyWorkflow.*/, '.workflow.uuid names another item'],
    note: 'Format 2 has the UUIDs of steps, and the result of a dry run has a UUID of its own.',
  },
  {
    request: /\/api\/groups\/\$group\/users?\b/,
    changes: [/(\[\])?\.url was "\/api\/groups\/<id>\/users\/<id>" and is "\/api\/groups\/<id>\/user\/<id>"/],
    note: 'Both addresses are served, but the response names the other one.',
  },
  {
    callers: ['admin'],
    request: /^GET \/api\/roles$|\/api\/(libraries|folders)\/.*\/permissions/,
    changes: [
      /(the body|\.roles) also has "\w+@example\.org"/,
      '.total was 1 and is 5',
      /\.\w+\[\]\[\] was "A user" and is "\w+@example\.org"/,
    ],
    note: "Administrators see users' private roles, named by address.",
  },
  {
    request: /^GET \/admin\/(edit|create)_quota/,
    changes: [/\.inputs\[\]\.options\[\]\[\] was "([+-]) \(.*\)" and is "\1 \(.*\)"/],
    note: 'Two labels were reworded.',
  },
  {
    toolCase: /^ucsc_table_direct1 \| URL=\$site\/download /,
    changes: ['.status was 400 and is 200'],
    note: 'This run of a data source was rejected.',
  },
  {
    toolCase: /^CONVERTER_to_(coordinate|qname)_sorted_bam /,
    changes: [OTHER_BYTES],
    note: 'The header has no @PG line for the sort.',
  },
  {
    toolCase: /^__TAG_FROM_FILE__ /,
    changes: ['.collections[].elements[].tags is reordered'],
    note: 'Tags are in another order.',
  },
];

export const RELEASE_CONFLICTS: ReleaseConflict[] = [
  ...OF_0_1_0.map((conflict) => ({ ...conflict, releases: ['0.1.0'] as const })),
  ...OF_BOTH.map((conflict) => ({ ...conflict, releases: ['0.1.0', '0.2.0'] as const })),
  ...OF_0_2_0.map((conflict) => ({ ...conflict, releases: ['0.2.0'] as const })),
];
