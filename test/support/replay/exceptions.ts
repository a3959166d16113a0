/**
 * The differences from earlier releases that the replay accepts. An exception has one of three reasons, and fails the
 * replay if one of its changes does not occur.
 */
import type { ChangeSelector } from './changes.js';
import { type EarlyRelease, RELEASE_CONFLICTS } from './conflicts.js';

/**
 * The 29 ways in which 0.3.0 broke programs: tables and row numbers of "From 0.2.0 to 0.3.0" in
 * docs/operate/upgrading.md, as released. This list is closed.
 */
export const LISTED_BREAKS = [
  ...(['Access 4', 'Access 9'] as const),
  ...(['Network 1', 'Network 3', 'Network 7', 'Network 8', 'Network 10'] as const),
  ...(['Outside 1', 'Outside 2', 'Outside 3', 'Outside 4'] as const),
  ...(['API 3', 'API 4', 'API 5', 'API 6', 'API 7', 'API 10', 'API 14', 'API 15', 'API 16', 'API 17'] as const),
  ...(['Jobs 8', 'Jobs 9', 'Jobs 10', 'Jobs 11', 'Jobs 12', 'Jobs 13', 'Jobs 14', 'Jobs 15'] as const),
] as const;
export type ListedBreak = (typeof LISTED_BREAKS)[number];

export type ReplayException = ChangeSelector &
  (
    | { reason: 'a leak was closed' | 'the old result was wrong' }
    | { reason: 'a listed break'; row: ListedBreak; releases: readonly EarlyRelease[] }
  );

const EARLY: EarlyRelease[] = ['0.1.0', '0.2.0'];

function listedBreak(row: ListedBreak, releases = EARLY) {
  return { reason: 'a listed break', row, releases } as const;
}

const CLOSED_LEAKS: ReplayException[] = [
  {
    reason: 'a leak was closed',
    releases: ['0.2.0'],
    callers: ['other'],
    request: /\$(dataset|output|job|upload|task)\b|\$openDataset\?when=withdrawn$|\/contents\?when=unshared$/,
    changes: ['status 200 became 403', 'status 404 became 403'],
    note: 'Datasets and jobs are private unless shared, as in 0.1.0, because their ids can be guessed.',
  },
  {
    reason: 'a leak was closed',
    releases: ['0.2.0'],
    callers: ['other'],
    request: /\/api\/jobs\/\$job\/(build_for_rerun|error|resume)$/,
    changes: ['.err_code was 403003 and is 403002'],
    note: 'The job could be read, but not changed. Now it cannot be read either.',
  },
  {
    reason: 'a leak was closed',
    releases: EARLY,
    callers: ['anonymous', 'other'],
    request: /\?when=linked$/,
    changes: ['status 200 became 403'],
    note: '"Accessible by link" needs a session that presented the link, because ids can be guessed.',
  },
  {
    reason: 'a leak was closed',
    releases: EARLY,
    request: /^GET \/api\/datasets\/\$copy\?when=purged$/,
    changes: [/\.peek was ".*confidential.*" and is ".*<\/th><\/tr><\/table>"/],
    note: 'A purged dataset still showed its first lines.',
  },
  {
    reason: 'a leak was closed',
    releases: ['0.2.0', '0.3.0'],
    request: /^GET \/admin\/reset_user_password\b/,
    changes: ['.inputs also has "revoke_api_keys"', '.inputs[].value was string and is boolean|string'],
    note: 'A stolen API key outlived the reset of the password unnoticed, so the form offers to revoke the keys.',
  },
];

/** Matches a dataset's summary whose numbers changed from `before` to `after`. */
function changedSummary(before: string, after: string): RegExp {
  return new RegExp(`.*\\.misc_blurb was "${before}" and is "${after}"`);
}

const WRONG_RESULTS: ReplayException[] = [
  {
    reason: 'the old result was wrong',
    releases: [...EARLY, '0.3.0', '0.4.0'],
    request: /^GET \/api\/datatypes\?extension_only=false$/,
    changes: ['[].display_behavior was "download" and is "inline"'],
    note: 'The web client offered only a download for datatypes that Galaxy shows.',
  },
  {
    reason: 'the old result was wrong',
    releases: [...EARLY, '0.3.0', '0.4.0'],
    request: /^(GET|POST|PUT|DELETE) /,
    changes: [changedSummary('1', '1 [34]'), changedSummary('2', '2 2')],
    note: "A table's summary lacked the number of columns.",
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.4.0'],
    request: /^GET \/api\/datasets\/\$(csv|tsv|url|picked)/,
    changes: [
      ...[changedSummary('3', '3 [12]'), changedSummary('4', '4 2')],
      ...[changedSummary('2', '1 3 1'), changedSummary('3', '2 [12] 1'), changedSummary('4', '3 [123] 1')],
    ],
    note: "A table's summary lacked the number of columns, and counted the header of a CSV or TSV file as a data line.",
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.4.0'],
    request: /^GET \/api\/(tools\/\$wrapper|histories\/\$tables)\/citations$/,
    changes: [/\[\]\.content was "10\.1000\/182" and is "@misc\{10\.1000\/182,.*/],
    note: 'A bare DOI was declared to be BibTeX, so the web client dropped it.',
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.2.0', '0.3.0', '0.4.0'],
    request: /^GET \/api\/tools\/cat1\/test_data$/,
    changes: ['[].maxseconds was null and is 86400'],
    note: "Galaxy's test runners took null for a time limit, and failed every test.",
  },
  {
    reason: 'the old result was wrong',
    releases: [...EARLY, '0.3.0'],
    request: /^(GET|POST|PUT|DELETE) /,
    changes: [/.*\.peek was "<table [^>]*><tr><th>1<\/th>.* and is "<table [^>]*><tr><th>1\.Chrom<\/th>.*/],
    note: 'The preview of an interval file did not show which columns tools read.',
  },
  {
    reason: 'the old result was wrong',
    releases: EARLY,
    request: /^GET \/api\/datatypes\/sniffers$/,
    changes: [/the body lacks "galaxy\.datatypes\.[\w.]+"/],
    note: 'The list named every datatype, with invented classes, instead of those that are detected.',
  },
  {
    reason: 'the old result was wrong',
    releases: EARLY,
    request: /^GET \/api\/datatypes\/edam_(data|formats)\/detailed$/,
    changes: [
      /\.fasta\.label was "Sequences" and is "(Sequence|FASTA)"/,
      '.fasta.definition was null and is "Sequences"',
    ],
    note: "The label was the datatype's description instead of EDAM's term.",
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.1.0'],
    request: /^POST \/api\/histories\/\$history\/tags\/colour$/,
    changes: ['.user_value was null and is "red"', '.id names another item'],
    note: "A tag's value was dropped. The tag's id is derived from its text.",
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.1.0'],
    request: /\/api\/(histories(\/\$history\/archive.*|\/archived.*)?|users\/(current|\$owner))$/,
    changes: [/(\[\])?\.tags(_used)?\[\] was "colour" and is "colour:red"/],
    note: "A tag's value was dropped.",
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.1.0'],
    request: /^GET \/api\/(histories\/\$history\/jobs_summary\?|tools\/cat1\/test_data$)/,
    changes: ['the body also has "<id>"', /the body also has "Concatenate datasets \(cat1\) > Test-\d"/],
    note: 'These lists were empty although the job and the tests existed.',
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.1.0'],
    request: /^GET \/api\/jobs\?search=tool:cat1$/,
    changes: ['the body lacks "Show beginning1"', 'the body lacks "__DATA_FETCH__"'],
    note: 'The search was ignored.',
  },
  {
    reason: 'the old result was wrong',
    releases: EARLY,
    request: /^PUT \/api\/histories\/batch\/delete\?purge=true$/,
    changes: ['[].purged was false and is true'],
    note: '`purge` was ignored.',
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.2.0'],
    request: /\/api\/(datasets|(histories|folders|libraries)\/\$\w+\/contents|libraries\/datasets)\b/,
    changes: [/(\[dataset\])?\.created_from_basename was null and is "[\w. ]+"/],
    note: 'An upload had no file name, unlike in 0.1.0 and in Galaxy.',
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.2.0'],
    request: /^POST \/api\/histories\/\$otherHistory\/contents$/,
    changes: [/\.copied_from_(ldda|library_dataset_dataset_association)_id was null and is "<id>"/],
    note: 'A copy of a library dataset did not name its source.',
  },
  {
    reason: 'the old result was wrong',
    releases: ['0.2.0'],
    request: /\/api\/workflows\/(download\/\$workflow|\$workflow\/(download\?style=ga|refactor))$/,
    changes: [
      /(\.workflow)?\.steps\.0\.inputs also has "text"/,
      /(\.workflow)?\.steps\.1\.outputs also has "out_file1"/,
    ],
    note: 'Steps were exported without their inputs and outputs.',
  },
];

const BROKEN_REQUESTS: ReplayException[] = [
  {
    ...listedBreak('Access 4', ['0.2.0']),
    request: /^GET \/api\/short_term_storage\/\$flyExport$/,
    changes: ['.forgotten was false and is true'],
    note: 'Exports name deleted datasets.',
  },
  {
    ...listedBreak('API 3', ['0.2.0']),
    request: /\/slug\?when=taken$/,
    changes: ['status 400 became 409'],
    note: 'A taken slug is a conflict, as in Galaxy and 0.1.0.',
  },
  {
    ...listedBreak('API 3', ['0.2.0']),
    request: /^GET \/api\/(jobs|datasets)\/\$\w+(\/metrics|\?full=true)$/,
    changes: [/(the body|\.job_metrics) also has "(start_epoch|end_epoch|runtime_seconds)"/],
    note: 'Three metrics are listed twice, as in 0.1.0.',
  },
  {
    ...listedBreak('API 4'),
    request: /^GET \/api\/datasets\/\$nothing$/,
    changes: ['.state was "empty" and is "ok"'],
    note: 'An empty output is `ok`.',
  },
  {
    ...listedBreak('API 4', ['0.2.0']),
    request: /^GET \/api\/jobs\/\$orphan$/,
    changes: ['.state was "error" and is "paused"'],
    note: 'A job with a deleted input is paused.',
  },
  {
    ...listedBreak('API 5', ['0.2.0']),
    request: /^POST \/api\/tools\/fetch\?when=collection$/,
    changes: ['.outputs also has "uploaded"'],
    note: 'An uploaded collection is also listed under `outputs`.',
  },
  {
    ...listedBreak('API 7'),
    request:
      /^GET \/galaxy-node\/(reachability|hand-off)$|^POST \/(api\/(tools\/fetch|dataset_collections|workflows|pages|invocations\/from_store)|user\/change_password)$/,
    changes: ['.err_code was 400008 and is 400007'],
    note: 'A missing parameter has its own code.',
  },
  {
    ...listedBreak('API 7'),
    request: /&range=reversed$/,
    changes: ['status 200 became 416'],
    note: 'An invalid range is rejected.',
  },
  {
    ...listedBreak('API 7', ['0.2.0']),
    request: /^POST \/api\/pages\?when=malformed$|^PATCH \/api\/folders\/\$deletedFolder$/,
    changes: ['status 200 became 400', 'status 400 became 403'],
    note: 'A malformed directive gets 400, and a change to a deleted folder 403.',
  },
  {
    ...listedBreak('API 10'),
    request: /^GET .*&q=tag&qv=group$/,
    changes: ['the body also has "alpha"', 'the body also has "zebrafish"'],
    note: '`tag=group` also matches `group:x`.',
  },
  {
    ...listedBreak('API 10'),
    request: /^GET \/api\/histories\/count\?when=archived$/,
    changes: [/the body was [34] and is 2/],
    note: 'The count omits archived histories. In 0.1.0 it also included "Unnamed history".',
  },
  {
    ...listedBreak('API 14', ['0.2.0']),
    callers: ['curator'],
    request: /^PATCH \/api\/libraries\/datasets\/\$sharedItem$/,
    changes: ['denied access is allowed: 403 became 200'],
    note: "A new library dataset inherits its folder's roles.",
  },
  {
    ...listedBreak('API 15', ['0.2.0']),
    request: /^GET \/api\/datasets\/\$fetched$/,
    changes: ['.name was "download" and is "served.txt"'],
    note: '`Content-Disposition` names a fetched file.',
  },
  {
    ...listedBreak('Jobs 12', ['0.2.0']),
    request: /\/api\/users\/(current|\$owner)|\/admin\/users_list$|\/archive/,
    changes: [/\S*(size|disk_usage) was (49 and is 50|"49 bytes" and is "50 bytes")/],
    note: "The owner's one line of CSV ends in CR LF.",
  },
];

/** The later release's record has the bytes that are now expected. */
const OTHER_BYTES = /\.outputs\[\]\.bytes was .*/;

const BROKEN_TOOL_RUNS: ReplayException[] = [
  {
    ...listedBreak('API 4', ['0.2.0']),
    toolCase: /^__(CROSS_PRODUCT_\w+|FILTER_FROM_FILE|MERGE_COLLECTION|SORTLIST)__ .*@other/,
    changes: [/\.collections\[\](\.elements\[\])+\.state was "empty" and is "ok"/],
    note: 'An empty dataset is `ok`.',
  },
  {
    ...listedBreak('Jobs 8'),
    toolCase: /^Grep1 .*pattern=\\<cat/,
    changes: [OTHER_BYTES],
    note: 'Select uses Perl patterns.',
  },
  {
    ...listedBreak('Jobs 9'),
    toolCase: /^Filter1 \| input=@dots/,
    changes: [OTHER_BYTES],
    note: 'A column with a `.` is compared as text.',
  },
  {
    ...listedBreak('Jobs 10'),
    toolCase:
      /^(sort1 \| input=@ties|comp1 |Count1 \| input=@comments|Summary_Statistics1 |Grouping1 \| input1=@means)/,
    changes: [OTHER_BYTES],
    note: 'Ties and matches are sorted, Count includes comments, and means and deviations follow Galaxy.',
  },
  {
    ...listedBreak('Jobs 11'),
    toolCase: /^random_lines1 \| num_lines=2 /,
    changes: [OTHER_BYTES],
    note: 'A seed selects other lines.',
  },
  {
    ...listedBreak('Jobs 11'),
    toolCase: /^random_lines1 \| num_lines=99 /,
    changes: [/\.(states\[\]|outputs\[\]\.state) was "ok" and is "error"/, /\.outputs\[\]\.(tags|bytes) is missing/],
    note: 'Requesting more lines than exist fails.',
  },
  {
    ...listedBreak('Jobs 12'),
    toolCase: /^(head |Cut1 .*@genes\.bed)/,
    changes: [
      '.outputs[].output_name was "output" and is "out_file1"',
      '.outputs[].extension was "tabular" and is "interval"',
    ],
    note: "Text tools use Galaxy's output names and datatypes.",
  },
  {
    ...listedBreak('Jobs 12', ['0.2.0']),
    toolCase: /^(csv_to_tabular|tabular_to_csv|CONVERTER_fasta_to_tabular) /,
    changes: [/\.outputs\[\]\.output_name was "output1" and is "(tabular|csv|output)"/],
    note: "Converters use Galaxy's output names.",
  },
  {
    ...listedBreak('Jobs 12', ['0.2.0']),
    toolCase: /^(tabular_to_csv|CONVERTER_uncompressed_to_gz) /,
    changes: [
      /\.outputs\[\]\.bytes was "gzip of (.*)" and is "BGZF of \1"/,
      /\.outputs\[\]\.bytes was ".*\\n" and is ".*\\r\\n"/,
    ],
    note: 'CSV lines end in CR LF, and compression writes BGZF.',
  },
  {
    ...listedBreak('Jobs 15', ['0.2.0']),
    toolCase: /^__APPLY_RULES__ /,
    changes: ['.collections[].elements[].tags lacks "group:input"'],
    note: 'Apply Rules keeps only mapped tags.',
  },
];

export const REPLAY_EXCEPTIONS = [...CLOSED_LEAKS, ...WRONG_RESULTS, ...BROKEN_REQUESTS, ...BROKEN_TOOL_RUNS];

/**
 * The one deliberate change to 0.3.0's behaviour, which protects programs from a listed break. 0.2.0 and 0.3.0 purge
 * different items for this request, and a purge cannot be undone.
 */
export const PURGE_SAFEGUARD: ChangeSelector & { row: ListedBreak } = {
  row: 'API 10',
  releases: [...EARLY, '0.3.0'],
  request: /\/\$fish\/contents(\/bulk\?q=tag&qv=group|\?v=dev&when=purged-by-tag)$/,
  changes: ['status 200 became 400', '[].deleted was true and is false', '[].purged was true and is false'],
  note: 'A bulk purge by tag is rejected if the two meanings of `tag=group` select different items.',
};

export const KNOWN_CHANGES: ChangeSelector[] = [...REPLAY_EXCEPTIONS, ...RELEASE_CONFLICTS, PURGE_SAFEGUARD];
