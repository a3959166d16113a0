/**
 * The differences from the last release that the replays of requests, tool runs and unfinished jobs accept. An exception
 * fails its replay if one of its changes does not occur.
 */
import type { ChangeSelector } from './changes.js';
import type { ReplayStep } from './steps.js';

export type ReplayException = ChangeSelector & {
  reason: 'a leak was closed' | 'the old result was wrong' | 'the changelog lists it with its upgrade step';
};

const LISTED = { reason: 'the changelog lists it with its upgrade step', releases: ['0.6.0'] } as const;
const TIMES = '(start_epoch|end_epoch|runtime_seconds)';

/** Each request has one behaviour, which is Galaxy's. */
const ONE_BEHAVIOUR = [
  {
    request: /^GET \/api\/configuration/,
    callers: ['anonymous', 'other', 'owner'],
    changes: [/\.(allow_user_deletion|library_import_dir|tool_shed_urls) is missing/],
    note: 'Only administrators get these keys.',
  },
  {
    request: /^GET \/api\/configuration/,
    changes: ['.enable_celery_tasks was false and is true'],
    note: 'Scripts get what the web client gets.',
  },
  {
    request: /^GET \/api\/datatypes\/sniffers/,
    changes: [/the body lacks "galaxy\.datatypes\.[\w.]+"/],
    note: 'A sniffer is named `module:Class`.',
  },
  { request: /\/test_data$/, changes: ['[].maxseconds is missing'], note: "A test runner's own limit applies." },
  { request: /histor/, changes: [/(\[\])?\.owner is missing/], note: 'Galaxy has no such flag.' },
  {
    request: /^GET \/api\/histories\/\$\w+\/contents/,
    changes: [/(\.contents)?\[dataset\]\.copied_from_ldda_id is missing/],
    note: 'A summary has no details that were not requested.',
  },
  {
    request: /\/metrics$|^GET \/api\/jobs\/\$\w+\?full=true$/,
    changes: [
      new RegExp(`(\\.job_metrics)?\\[${TIMES}#2\\] is missing`),
      new RegExp(`(the body|\\.job_metrics) lacks "${TIMES}"`),
    ],
    note: "A job's times appear once.",
  },
  {
    request: /^GET \/dataset\/get_edit/,
    changes: [/\.conversion_inputs\[\]\.(type|name) was .*/, '.conversion_disable was true and is false'],
    note: 'The form lists the conversions.',
  },
  {
    request: /^PUT \/api\/histories\/\$history\/contents$/,
    changes: ['the body was object and is array'],
    note: 'The changed items are a list.',
  },
  {
    request: /^POST \/api\/histories\/\$\w+\/contents|\$copy\b/,
    changes: ['.dataset_id names another item'],
    note: "A copy has its original's `dataset_id`.",
  },
  {
    request: /^POST \/api\/tools$/,
    changes: ['.implicit_collections[dataset_collection].populated was false and is true'],
    note: 'A collection is populated once its elements are known.',
  },
  { request: /^PUT .*\/exports$/, changes: ['status 200 became 202'], note: 'The first request starts the export.' },
  {
    request: /^GET \/api\/histories\/most_recently_used$/,
    callers: ['anonymous'],
    changes: ['status 200 became 404'],
    note: 'A caller without a history gets an error instead of null.',
  },
  {
    request: /\/raw_tool_source$/,
    callers: ['anonymous'],
    changes: ['status 200 became 403'],
    note: 'A visitor must sign in first.',
  },
  {
    request: /^POST \/api\/dataset_collections\?when=unshared$/,
    callers: ['other'],
    changes: ['status 404 became 403'],
    note: 'A private element gets the error that reading it gives.',
  },
  { request: /^GET \/api\/workflows\/menu$/, changes: ['.workflows is reordered'], note: 'The menu is sorted.' },
  { request: /^GET \/api\/pages(\?|$)/, changes: ['the body is reordered'], note: 'The oldest page comes first.' },
  { request: /\/api\/pages/, changes: [/(\[\])?\.edit_source was string and is null/], note: 'No source was sent.' },
  {
    request: /^GET \/api\/exports$/,
    callers: ['owner'],
    changes: ['the body also has "<id>"'],
    note: 'Prepared downloads are listed.',
  },
  {
    request: /^GET \/api\/workflow_landings\//,
    callers: ['anonymous'],
    changes: ['.err_code was 403002 and is 403001'],
    note: 'A visitor must sign in first.',
  },
  {
    request: /^POST \/api\/histories\/\$otherHistory\/contents$/,
    changes: ['.copied_from_history_dataset_association_id was string and is null'],
    note: "A library dataset's copy names only the library's dataset.",
  },
  {
    request: /\/api\/tool_shed_repositories/,
    changes: [/(\[\])?\.tool_shed_status was null and is \{"revision_update".*/],
    note: "The Tool Shed's verdict on the revision is known.",
  },
  {
    request: /\/objectstore_usage$/,
    changes: ['[].object_store_id was "default" and is "blobs"'],
    note: 'Scripts get what the web client gets.',
  },
  {
    request: /^GET \/api\/libraries\/.*\/contents\//,
    changes: ['.tags was string and is array'],
    note: 'Tags are a list.',
  },
  {
    jobCase: /single owner PUT .*\$output \{"deleted":true\}$|mapped owner PUT .*\/bulk \{"operation":"delete"/,
    changes: ['.state was "ok" and is "deleted"', /\.output was .* and is \{"state":"discarded".*/],
    note: 'A job whose outputs are all deleted is cancelled.',
  },
  {
    jobCase: /discovered owner DELETE .*\?stop_job=false$|mapped session DELETE .*\$outputList \|/,
    changes: ['.state was "deleted" and is "ok"', /\.(output|elements) was .* and is \[?\{"state":"ok".*/],
    note: 'Deleting only a collection, or sending `stop_job=false`, lets the job finish.',
  },
];

const SAFE_DEFAULTS = [
  {
    request: /./,
    changes: [/\S*\.(slug|username_and_slug|url) was .* and is ".*-<secret>"/],
    note: 'The link of an item that is not published cannot be guessed.',
  },
  {
    request: /^GET \/u\/owner\/.\/open/,
    changes: ['status 302 became 404', 'status 200 became 404'],
    note: 'A link is read from `username_and_slug`, and not composed.',
  },
  {
    request: /\/can-stop$/,
    changes: [/\.onlyHere\.changes was .*/],
    note: 'New slugs and notifications are changes.',
  },
  {
    request: /^GET \/api\/notifications/,
    callers: ['other'],
    changes: [/(the body|\.notifications) also has .*/, '.total_unread_count was 0 and is 4'],
    note: 'The recipient of a share is notified.',
  },
];

/** Tables are read in the dialect in which they were saved. */
const TABLE_DIALECTS = [
  {
    request: /^GET \/api\/datasets\/\$csvSemicolons/,
    changes: [
      /\.(extension|file_ext) was "txt" and is "csv"/,
      /\.(metadata_data_lines|data_type|misc_blurb|peek) was .*/,
      'the body was text/plain and is text/csv',
    ],
    note: 'A table with semicolons is CSV.',
  },
  {
    request: /^GET \/api\/(tools\/.*\/build\?history_id=\$tables|histories\/\$tables\/contents)/,
    changes: [/\.inputs\[\]\.options\.hda also has "semicolons.*"/, '[dataset].extension was "txt" and is "csv"'],
    note: 'Forms offer that table.',
  },
  {
    request: /\$tables|\/\$(csvHead|csvConverted|picked|report|pickedChosen|reportChosen|parts)$/,
    changes: [/\S*\.hid was \d+ and is \d+/, 'the body also has "plain"'],
    note: 'Cut reads a hidden copy of a CSV file, which takes a number.',
  },
  {
    request: /^GET \/api\/histories\/\$tables\/citations/,
    changes: [/\[\]\.(type|content) was .*/, '[].doi is missing', /the body also has .*/],
    note: "The converter's citation moves the later ones.",
  },
  {
    toolCase: /^(addValue|Cut1|Count1|tabular_to_csv) .*@comments\.tabular|^csv_to_tabular .*@quoted\.csv/,
    changes: [/\.outputs\[\]\.bytes was .*/],
    note: 'An empty row is no data.',
  },
  {
    toolCase: /^Paste1 .*@comments\.tabular/,
    changes: [/\.states\[.*/, /\.outputs\[\]\.state was "ok" and is "error"/, /\.outputs\[\]\.(bytes|tags) .*/],
    note: 'One table is longer by just its empty row, so it is not clear which rows belong together.',
  },
  {
    toolCase: /^csv_to_tabular .*@semicolons\.csv/,
    changes: [/\.outputs\[\]\.bytes was .*1,5.* and is .*1\.5.*/],
    note: 'A decimal comma becomes a point.',
  },
];

const WEB_CLIENT = [
  {
    request: /^GET \/api\/configuration/,
    changes: [/\.version_extra was .*/],
    note: 'The client announces an empty list.',
  },
  {
    request: /./,
    changes: [/\S*\.((galaxy|generate)_version|version_major|version) was "25\.1(\.2)?" and is "26\.1(\.2)?"/],
    note: 'The node reports the version of its web client.',
  },
  {
    request: /^GET \/api\/configuration/,
    changes: ['.prefer_custos_login is missing'],
    note: 'Galaxy has renamed it.',
  },
  { request: /^GET \/api\/webhooks$/, changes: [/the body also has "node-\w+"/], note: 'The masthead has our icons.' },
  { request: /^GET \/static\/dist\/base\.css$/, changes: ['status 200 became 302'], note: 'Its path has the version.' },
  { request: /\/pick-value\.js$/, changes: ['status 200 became 404'], note: 'The client needs no such script.' },
];

const CORRECTIONS = [
  {
    toolCase: /^CONVERTER_fasta_to_len /,
    changes: [/\.outputs\[\]\.bytes was "one\\t9.* and is "one\\t8.*/],
    note: 'A blank among the bases is not a base.',
  },
  {
    toolCase: /^(addValue|cat1) .*@endings\.tabular/,
    changes: [/\.outputs\[\]\.bytes was .*/],
    note: 'A CR does not end up within a line, and two lines do not become one.',
  },
  {
    toolCase: /^Filter1 \| input=@dots\.tabular/,
    changes: ['.outputs[].bytes was "" and is "a\\t9\\n"'],
    note: 'A "." in a column does not hide its numbers.',
  },
  { request: /^GET \/admin\/users_list/, changes: [/\.rows\[\]\.last_login was null .*/], note: 'Sign-ins are shown.' },
  {
    request: /^GET \/api\/licenses/,
    changes: [/\.referenceNumber was .*/],
    note: 'SPDX numbers its licences anew in each edition.',
  },
];

const RUNS = [
  {
    request: /^GET \/api\/(workflows\/\$workflow\/)?(invocations|usage)/,
    changes: [/(\[\w*\])?\.state was "scheduled" and is "completed"/],
    note: 'An invocation whose jobs have ended is completed.',
  },
  {
    request: /^GET \/api\/workflows\/\$workflow\/counts$/,
    changes: ['.scheduled is missing'],
    note: 'Such invocations are counted as `completed`.',
  },
  {
    request: /^GET \/api\/jobs\/\$chosenJob\?full=true$/,
    changes: ['.inputs.table.id names another item', '.inputs.table.uuid names another item'],
    note: "A job's inputs name the converted dataset that it read.",
  },
  {
    request: /\/metrics$|^GET \/api\/jobs\/\$\w+\?full=true$/,
    callers: ['admin', 'curator', 'owner', 'session'],
    changes: [/(the body|\.job_metrics) also has "(cpu\.stat\.usage_usec|memory\.peak|(in|out)put_bytes)"/],
    note: "A job's metrics include its measured figures.",
  },
];

const STORAGE_DASHBOARD = [
  {
    request: /^(GET|DELETE) \/api\/storage\//,
    callers: ['owner'],
    changes: [/(\[\]\.size|\.total_size|\.total_free_bytes) was \d+ and is 0/],
    note: 'A size is the fall in usage, and other datasets have the same files.',
  },
  {
    request: /^(GET|DELETE) \/api\/storage\/(datasets|histories\/archived)/,
    callers: ['owner'],
    changes: [
      '[] is missing',
      /the body lacks "confidential (output|history)"/,
      /\.(total_items|success_item_count) was \d and is \d/,
      /\.errors also has .*/,
    ],
    note: 'What is still needed is neither offered nor purged.',
  },
  {
    request: /^GET \/api\/storage\/datasets\/discarded/,
    callers: ['admin'],
    changes: ['[] is missing', 'the body lacks "renamed"', /\.total_(items|size) was \d+ and is 0/],
    note: "A library's deleted datasets count towards nobody's usage.",
  },
];

/** Follows the changelog's upgrade step for a script that waits for a `scheduled` invocation. */
export function upgradeInvocationWait(step: ReplayStep): ReplayStep {
  const until = step.until.map(([field, value]): [string, string] => [
    field,
    step.path.startsWith('/api/invocations/') && field === 'state' && value === 'scheduled' ? 'completed' : value,
  ]);
  return { ...step, until };
}

export const REPLAY_EXCEPTIONS: ReplayException[] = [
  ...[...ONE_BEHAVIOUR, ...SAFE_DEFAULTS, ...TABLE_DIALECTS, ...WEB_CLIENT, ...STORAGE_DASHBOARD, ...RUNS].map(
    (selector) => ({
      ...selector,
      ...LISTED,
    }),
  ),
  ...CORRECTIONS.map((selector) => ({ ...selector, ...LISTED, reason: 'the old result was wrong' as const })),
];
