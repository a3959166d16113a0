/**
 * Generators of random log entries. An entry type without a generator is a compile error. Ids, timestamps and values
 * come from small pools, so that entries often conflict.
 */
import * as fc from 'fast-check';
import type { CopyControl } from '../../../../protocol/account/copy-control.js';
import {
  type DatasetContent,
  LOG_ENTRY_SCHEMA_VERSION,
  type LogEntryPayload,
  type LogEntryType,
} from '../../../../protocol/account/entries.js';
import type { AccountLogEntry, JsonObject, JsonValue } from '../../../../protocol/account/entry.js';
import { formatHybridTime } from '../../../../protocol/log/hybrid-clock.js';

export const ACCOUNT = '00000000000000a1';

const id = (kind: number) => fc.integer({ min: 1, max: 3 }).map((n) => (kind * 16 + n).toString(16).padStart(16, '0'));
const account = fc.constant(ACCOUNT);
const key = id(2);
const history = id(3);
const dataset = id(4);
const collection = id(5);
const job = id(6);
const time = fc.integer({ min: 0, max: 5 });
const name = fc.constantFrom('', 'a', 'b', 'ü');
const cleanupRule = fc.constantFrom('purge-deleted' as const, 'expire-unused' as const);
const hid = fc.integer({ min: 1, max: 6 });
const json = fc.jsonValue({ maxDepth: 2 }) as fc.Arbitrary<JsonValue>;
// Names inherited from `Object.prototype` must work as ordinary field names.
const fieldName = fc.constantFrom('x', 'y', '__proto__', 'constructor', 'toString');
const jsonObject = fc.dictionary(fieldName, fc.oneof(json, fc.constant(null)), {
  maxKeys: 3,
}) as fc.Arbitrary<JsonObject>;
const tags = fc.array(name, { maxLength: 2 });
const optional = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined });

const run = { epoch: fc.integer({ min: 0, max: 2 }), attempt: fc.integer({ min: 0, max: 2 }) };
const made = fc.record(run);
const part = { part: fc.integer({ min: 0, max: 2 }), ...run };
const files = fc.array(
  fc.record({ role: fc.constantFrom('primary' as const, 'extra' as const), path: name, blob: name, size: time }),
  { maxLength: 2 },
);

const sourceDetails = { name, description: fc.option(name), hidden: fc.boolean(), active: fc.boolean() };
const sourceSettings = {
  type: fc.constantFrom('webdav' as const, 'posix' as const),
  ...{ templateId: name, templateVersion: time, secretNames: tags, sealed: fc.option(name), carried: fc.option(name) },
  variables: fc.dictionary(name, name, { maxKeys: 2, noNullPrototype: true }),
};

const memberChanges = optional(fc.dictionary(id(9), fc.constantFrom(0, 1, null), { noNullPrototype: true }));
const savedRight = {
  id: id(10),
  isNew: optional(fc.constant(true as const)),
  name: optional(name),
  users: memberChanges,
  purged: optional(fc.constant(true as const)),
};

const content: fc.Arbitrary<DatasetContent> = fc.record({
  state: fc.constantFrom('ok', 'empty', 'error', 'failed_metadata', 'discarded'),
  extension: name,
  files,
  size: time,
  peek: name,
  blurb: name,
  info: name,
  metadata: jsonObject,
  createdFrom: optional(name),
});

const elements = fc.array(
  fc.oneof(
    fc.record({ identifier: name, kind: fc.constant('dataset' as const), id: dataset }),
    // Collections may contain themselves or each other, to check that cycles cause no infinite loop.
    fc.record({ identifier: name, kind: fc.constant('collection' as const), id: collection }),
  ),
  { maxLength: 3 },
);

const datasetFields = {
  name: optional(name),
  extension: optional(name),
  genomeBuild: optional(name),
  info: optional(name),
  annotation: optional(fc.option(name)),
  tags: optional(tags),
  deleted: optional(fc.boolean()),
  visible: optional(fc.boolean()),
  access: optional(fc.array(id(10), { maxLength: 2 })),
  manage: optional(fc.array(id(10), { maxLength: 2 })),
  modify: optional(fc.array(id(10), { maxLength: 2 })),
  message: optional(name),
};

const historyFields = {
  name: optional(name),
  annotation: optional(fc.option(name)),
  tags: optional(tags),
  deleted: optional(fc.boolean()),
  archived: optional(fc.boolean()),
  published: optional(fc.boolean()),
  importable: optional(fc.boolean()),
  slug: optional(fc.option(name)),
  genomeBuild: optional(name),
  newAccess: optional(fc.array(id(10), { maxLength: 2 })),
};

const rights = {
  add: optional(fc.array(id(10), { maxLength: 2 })),
  modify: optional(fc.array(id(10), { maxLength: 2 })),
  manage: optional(fc.array(id(10), { maxLength: 2 })),
};

const libraryFields = {
  name: optional(name),
  description: optional(name),
  synopsis: optional(name),
  deleted: optional(fc.boolean()),
  access: optional(fc.array(id(10), { maxLength: 2 })),
  ...rights,
};

const folderFields = {
  name: optional(name),
  description: optional(name),
  deleted: optional(fc.boolean()),
  ...rights,
};

const shareableFields = {
  annotation: optional(fc.option(name)),
  tags: optional(tags),
  deleted: optional(fc.boolean()),
  published: optional(fc.boolean()),
  importable: optional(fc.boolean()),
  slug: optional(fc.option(name)),
};

const pageFields = { title: optional(name), ...shareableFields };

const workflowFields = {
  name: optional(name),
  ...shareableFields,
  hidden: optional(fc.boolean()),
  showInToolPanel: optional(fc.boolean()),
};

const shared = (thing: fc.Arbitrary<string>) =>
  fc.record({ id: thing, with: fc.dictionary(id(9), fc.option(name), { maxKeys: 2 }) });

export const entryPayloadArbitraries: { [T in LogEntryType]: fc.Arbitrary<LogEntryPayload<T>> } = {
  'account.created': fc.record({ id: account, email: name, username: name, passwordHash: name, createdAt: time }),
  'account.purged': fc.record({ id: account }),
  'account.updated': fc.record({
    id: account,
    email: optional(name),
    username: optional(name),
    passwordHash: optional(name),
    currentHistory: optional(fc.option(history)),
    deleted: optional(fc.boolean()),
    preferences: optional(jsonObject),
    newAccess: optional(fc.array(id(10), { maxLength: 2 })),
  }),
  'key.created': fc.record({
    id: key,
    hash: fc.constantFrom('a'.repeat(64), 'b'.repeat(64)),
    sealed: name,
    createdAt: time,
  }),
  'key.revoked': fc.record({ id: key }),
  'session.revoked': fc.record({ id: id(7), expiresAt: time }),
  'vouched_user.saved': fc.record({
    id: id(15),
    state: fc.constantFrom('expected', 'active', 'released'),
    source: fc.constant('ldap'),
    subject: fc.constantFrom('a', 'b'),
    handle: fc.constant(''),
    granted: fc.array(id(15), { maxLength: 2 }),
  }),
  'server.imported': fc.record({ id: id(15), hosts: tags }),
  'account.imported': fc.record({ id: account, server: id(15), isReadOnly: fc.boolean() }),
  'datatypes.declared': fc.record({ id: id(15), datatypes: fc.subarray([{ extension: 'plate', parent: 'tabular' }]) }),
  'cleanup_rule.set': fc.record({
    id: id(15),
    name: cleanupRule,
    setting: fc.option(fc.record({ version: id(15), periodMs: fc.constant(5000), noticeMs: time, setAt: time })),
  }),
  'cleanup.counted': fc.record({
    id: account,
    reading: fc.record({
      ...{ epoch: time, serial: time, node: name, storeId: name, countedMs: time, runningMs: time },
      isMixed: fc.boolean(),
      isLockedOut: fc.boolean(),
      tracksUse: fc.boolean(),
      starts: fc.record({ 'purge-deleted': name, 'expire-unused': name }),
    }),
  }),
  'cleanup.timed': fc.record({
    timers: fc.dictionary(history, fc.option(fc.record({ state: name, sinceMs: time })), { minKeys: 1, maxKeys: 2 }),
  }),
  'cleanup.used': fc.record({ id: history, usedAt: time }),
  'cleanup.applied': fc.record({
    rule: cleanupRule,
    periodMs: fc.constant(5000),
    histories: fc.tuple(history),
    datasets: fc.array(dataset, { maxLength: 2 }),
  }),
  'cleanup.noticed': fc.record({ id: id(15), histories: optional(fc.tuple(history)), startMs: optional(time) }),
  'alias.created': fc.record({ id: id(15), target: dataset }),
  'alias_table.created': fc.record({
    id: id(15),
    targets: fc.dictionary(id(15), collection, { noNullPrototype: true }),
  }),
  'share.limited': fc.record({
    kind: fc.constant('history' as const),
    id: history,
    audience: fc.option(id(15)),
    published: optional(fc.boolean()),
    importable: optional(fc.boolean()),
  }),
  'history.created': fc.record({ id: history, createdAt: time, ...historyFields, name }),
  'history.updated': fc.record({ id: history, ...historyFields }),
  'history.shared': shared(history),
  'history.purged': fc.record({ id: history }),
  'dataset.created': fc.record({
    id: dataset,
    history,
    hid,
    uuid: name,
    createdAt: time,
    job: optional(job),
    output: optional(fc.constantFrom('out', 'log')),
    copiedFrom: optional(dataset),
    content: optional(content),
    made: optional(made),
    ...datasetFields,
    name,
    extension: name,
  }),
  'dataset.files': fc.record({ id: dataset, ...part, files }),
  'dataset.updated': fc.record({ id: dataset, ...datasetFields, metadata: optional(jsonObject) }),
  'dataset.hashed': fc.record({ id: dataset, hashes: fc.dictionary(fc.constantFrom('md5 a', 'sha1 a'), name) }),
  'dataset.kept': fc.record({ id: dataset, files: fc.constant([]) }),
  'dataset.purged': fc.record({ id: dataset }),
  'dataset.controlled': fc.record({
    id: dataset,
    control: fc.constantFrom<CopyControl | null>(null, {
      original: '00000000000000d1',
      owner: '00000000000000a1',
      access: [],
      manage: [],
    }),
  }),
  'collection.created': fc.record({
    id: collection,
    history,
    hid,
    name,
    collectionType: fc.constantFrom('list', 'paired', 'list:paired'),
    elements,
    parent: optional(collection),
    discovered: optional(fc.boolean()),
    implicit: optional(fc.boolean()),
    job: optional(job),
    output: optional(name),
    createdAt: time,
    visible: optional(fc.boolean()),
    tags: optional(tags),
  }),
  'collection.elements': fc.record({ id: collection, ...part, elements }),
  'collection.rows': fc.record({
    id: collection,
    part: part.part,
    rows: fc.array(fc.record({ identifier: name, values: fc.array(name, { maxLength: 2 }) }), { maxLength: 2 }),
  }),
  'collection.updated': fc.record({
    id: collection,
    name: optional(name),
    tags: optional(tags),
    deleted: optional(fc.boolean()),
    visible: optional(fc.boolean()),
  }),
  'tool_request.created': fc.record({ id: id(9), history, createdAt: time, request: jsonObject }),
  'tool_request.jobs': fc.record({ id: id(9), ...part, jobs: fc.array(job, { maxLength: 2 }) }),
  'export.requested': fc.record({
    id: id(31),
    createdAt: time,
    of: fc.constant('history'),
    item: history,
    uri: name,
    format: fc.constantFrom('tar', 'rocrate.zip'),
    includeFiles: fc.boolean(),
    includeDeleted: fc.boolean(),
    includeHidden: fc.boolean(),
    origin: fc.constant('0a1b2c3d'),
  }),
  'export.ended': fc.record({ id: id(31), state: fc.constantFrom('ok', 'error'), endedAt: time }),
  'landing.claimed': fc.record({
    id: id(17),
    uuid: fc.constant('5b0e4c1c-7f0e-4c8e-9d0a-0a4b5c6d7e8f'),
    claimedAt: time,
    runs: fc.constantFrom('tool', 'workflow'),
    target: name,
    state: jsonObject,
  }),
  'notice.asked': fc.record({ id: id(12), jobs: fc.array(job, { minLength: 1, maxLength: 2 }), createdAt: time }),
  'notice.sent': fc.record({ id: id(12) }),
  'impersonation.begun': fc.record({ id: id(13), by: id(9), byEmail: name, createdAt: time }),
  'impersonation.ended': fc.record({ id: id(13), endedAt: time }),
  'invocation.created': fc.record({
    id: id(16),
    createdAt: time,
    workflow: id(9),
    version: id(9),
    history,
    inputs: fc.dictionary(
      fc.constantFrom('0', '2'),
      fc.oneof(
        fc.record({ kind: fc.constant('dataset' as const), id: dataset }),
        fc.record({ kind: fc.constant('value' as const), value: fc.constantFrom(1, 'a', [true]) }),
      ),
    ),
    parameters: optional(fc.constant({ '1': { 'queries_0|lines': 3 } })),
    replacements: optional(fc.dictionary(name, name, { maxKeys: 2 })),
    useCached: optional(fc.boolean()),
    parent: optional(fc.record({ invocation: id(16), step: fc.nat(9) })),
  }),
  'invocation.advanced': fc.record({
    id: id(16),
    steps: fc.dictionary(fc.constantFrom('1', '2'), fc.record({ jobs: fc.nat(9), implicit: fc.constant(['out']) })),
  }),
  'invocation.forked': fc.record({
    id: id(16),
    steps: fc.dictionary(fc.constantFrom('1', '2'), fc.record({ jobs: fc.nat(9), base: id(16) })),
  }),
  'invocation.revised': fc.record({
    id: id(16),
    revision: fc.record({
      id: id(17),
      number: fc.integer({ min: 1, max: 2 }),
      inputs: fc.dictionary(fc.constant('0'), fc.record({ kind: fc.constant('collection' as const), id: collection })),
      steps: fc.dictionary(fc.constantFrom('1', '2'), id(17)),
    }),
    cause: optional(
      fc.record({
        action: fc.constantFrom('add' as const, 'leave_out' as const),
        samples: fc.array(name, { maxLength: 2 }),
        at: time,
        by: name,
        before: fc.dictionary(fc.constant('0'), collection),
        after: fc.dictionary(fc.constant('0'), collection),
      }),
    ),
  }),
  'invocation.replanned': fc.record({
    id: id(16),
    revision: id(17),
    step: fc.nat(2),
    plan: fc.record({ jobs: fc.nat(9), base: id(16) }),
  }),
  'invocation.repaired': fc.record({ id: id(16), repairs: fc.integer({ min: 1, max: 2 }) }),
  'invocation.output_missing': fc.record({
    id: id(16),
    missingOutput: fc.option(dataset.map((one) => ({ dataset: one, step: 1, details: '', changes: 0, at: 1 }))),
  }),
  'invocation.reviewed': fc.record({
    id: id(16),
    reviews: fc.dictionary(fc.constantFrom('1', '2'), fc.boolean()),
    revision: optional(id(17)),
  }),
  'invocation.pinned': fc.record({
    id: id(16),
    needs: fc.subarray([{ need: { kind: 'tool' as const, id: 'cat1', version: '1' }, steps: [1] }]),
  }),
  'invocation.shared': fc.record({ id: id(16), linkSecret: fc.constantFrom('a', 'b') }),
  'invocation.tidied': fc.record({ id: id(16), changes: optional(fc.integer({ min: 1, max: 2 })) }),
  'invocation.ended': fc.record({
    id: id(16),
    state: fc.constantFrom('scheduled' as const, 'failed' as const, 'cancelled' as const),
    endedAt: time,
    messages: optional(fc.constant([{ reason: 'user_request' }])),
    yields: optional(fc.constant(true as const)),
    revision: optional(id(17)),
    repairs: optional(fc.integer({ min: 1, max: 2 })),
  }),
  'notification.received': fc.record({
    id: id(21),
    source: name,
    variant: fc.constantFrom('info' as const, 'urgent' as const),
    category: fc.constant('message'),
    content: jsonObject,
    createdAt: time,
    publishedAt: time,
    expiresAt: fc.option(time),
  }),
  'notification.updated': fc.record({
    id: id(21),
    seenAt: optional(fc.option(time)),
    deleted: optional(fc.boolean()),
  }),
  'identity.linked': fc.record({
    id: id(20),
    provider: name,
    issuer: name,
    hash: fc.constantFrom('c'.repeat(64), 'd'.repeat(64)),
    email: name,
    createdAt: time,
  }),
  'identity.unlinked': fc.record({ id: id(20) }),
  'page.created': fc.record({ id: id(10), createdAt: time, ...pageFields, title: name }),
  'page.updated': fc.record({ id: id(10), ...pageFields }),
  'page.shared': shared(id(10)),
  'page.revised': fc.record({
    id: id(11),
    page: id(10),
    createdAt: time,
    title: name,
    format: fc.constantFrom('markdown' as const, 'html' as const),
    source: optional(name),
    parts: fc.integer({ min: 0, max: 3 }),
  }),
  'page.text': fc.record({ id: id(11), ...part, text: name }),
  'visualization.created': fc.record({
    id: id(12),
    createdAt: time,
    type: name,
    ...pageFields,
    title: name,
    genomeBuild: optional(fc.option(name)),
  }),
  'visualization.updated': fc.record({ id: id(12), ...pageFields, genomeBuild: optional(fc.option(name)) }),
  'visualization.shared': shared(id(12)),
  'genome_build.created': fc.record({
    id: id(13),
    createdAt: time,
    key: fc.constantFrom('own', 'other'),
    name,
    lengths: fc.record({ blob: name, size: time }),
    chromosomes: time,
    fasta: optional(dataset),
  }),
  'secret.sealed': fc.record({ id: id(13), part: fc.nat(1), count: fc.constant(2), sealed: name }),
  'tool_credential.saved': fc.record({
    id: id(13),
    savedAt: time,
    ...{ tool: name, toolVersion: name, service: name, serviceVersion: name, name },
    variables: fc.array(fc.record({ name, value: name }), { maxLength: 2 }),
    secrets: fc.array(fc.record({ name, value: name }), { maxLength: 2 }),
  }),
  'tool_credential.selected': fc.record({ id: id(13), selectedAt: fc.option(time) }),
  'tool_credential.deleted': fc.record({ id: id(13) }),
  'file_source.created': fc.record({ id: id(13), uuid: fc.uuid({ version: 4 }), ...sourceDetails, ...sourceSettings }),
  'file_source.updated': fc.record({ id: id(13), ...sourceDetails }, { requiredKeys: ['id'] }),
  'file_source.configured': fc.record({ id: id(13), ...sourceSettings }),
  'file_source.purged': fc.record({ id: id(13) }),
  'institution_key.sealed': fc.record({ id: id(13), node: name, sealed: name }),
  'genome_build.deleted': fc.record({ id: id(13) }),
  'visualization.revised': fc.record({
    id: id(13),
    visualization: id(12),
    createdAt: time,
    title: name,
    genomeBuild: optional(fc.option(name)),
    config: jsonObject,
  }),
  'workflow.created': fc.record({ id: id(16), createdAt: time, ...workflowFields, name, source: optional(name) }),
  'workflow.updated': fc.record({ id: id(16), ...workflowFields }),
  'workflow.shared': shared(id(16)),
  'workflow.revised': fc.record({
    id: id(17),
    workflow: id(16),
    createdAt: time,
    steps: fc.integer({ min: 0, max: 3 }),
    parts: fc.integer({ min: 1, max: 3 }),
    uuids: optional(fc.array(fc.uuid(), { minLength: 1, maxLength: 3 })),
  }),
  'workflow.definition': fc.record({ id: id(17), ...part, definition: fc.constantFrom('H4sI', 'AAAA') }),
  'library.created': fc.record({ id: id(14), createdAt: time, root: id(15), ...libraryFields, name }),
  'library.updated': fc.record({ id: id(14), ...libraryFields }),
  'library_folder.created': fc.record({
    id: id(15),
    createdAt: time,
    library: id(14),
    parent: optional(id(15)),
    ...folderFields,
    name,
  }),
  'library_folder.updated': fc.record({ id: id(15), ...folderFields }),
  'library.linked': fc.record({ id: id(14), library: id(14), curator: id(1) }),
  'library.copied': fc.record({
    type: fc.constant('library_folder.updated'),
    payload: fc.record({ id: id(15), deleted: fc.boolean() }),
  }),
  'library.edited': fc.record({ id: id(15), revision: fc.nat(3), ...folderFields }),
  'user_tool.created': fc.record({
    id: id(8),
    createdAt: time,
    representation: jsonObject,
    active: fc.boolean(),
    hidden: fc.boolean(),
  }),
  'user_tool.updated': fc.record({ id: id(8), active: optional(fc.boolean()), hidden: optional(fc.boolean()) }),
  'role.created': fc.record({ id: id(10), createdAt: time, name, users: fc.array(id(9), { maxLength: 2 }) }),
  'institution_role.saved': fc.record({ ...savedRight, description: optional(name) }),
  'group.saved': fc.record({ ...savedRight, roles: memberChanges }),
  'quota.saved': fc.record({ ...savedRight, amount: optional(fc.option(time)), groups: memberChanges }),
  'course.created': fc.record({
    ...{ id: id(11), name, role: id(10), grantsAccess: fc.boolean(), trainers: fc.array(id(9), { maxLength: 2 }) },
    ...{ startsAt: time, endsAt: time, endedAt: fc.option(time), places: fc.option(hid) },
    secret: fc.constant('a'.repeat(32)),
  }),
  'course.updated': fc.record({ id: id(11), name: optional(name), endsAt: optional(time), endedAt: optional(time) }),
  'course.participant': fc.record({ id: id(11), account: id(9), joinedAt: fc.option(time) }),
  'enrolment.saved': fc.record({ id: id(11), joinedAt: fc.option(time) }),
  'upload.carried': fc.record({
    id: fc.constantFrom('a'.repeat(32), 'b'.repeat(32)),
    file: fc.option(fc.record({ blob: optional(name), offset: time, metadata: fc.constant({}), carriedAt: time })),
  }),
  'item.hid': fc.oneof(
    fc.record({ kind: fc.constant('dataset' as const), id: dataset, hid }),
    fc.record({ kind: fc.constant('collection' as const), id: collection, hid }),
  ),
  'job.submitted': fc.record({
    id: job,
    tool: name,
    toolVersion: name,
    history,
    params: jsonObject,
    inputs: fc.dictionary(
      fieldName,
      fc.array(fc.record({ kind: fc.constantFrom('dataset' as const, 'collection' as const), id: dataset }), {
        maxLength: 2,
      }),
      { maxKeys: 2 },
    ),
    outputs: fc.dictionary(fieldName, dataset, { maxKeys: 2 }),
    outputCollections: optional(fc.dictionary(fieldName, collection, { maxKeys: 1 })),
    createdAt: time,
  }),
  'job.started': fc.record({ id: job, attempt: fc.integer({ min: 1, max: 3 }), executor: name, startedAt: time }),
  'job.pinned': fc.record({ id: job, references: fc.subarray([{ table: 'all_fasta', key: 'hg38', digest: 'a' }]) }),
  'job.cancelled': fc.record({ id: job, reason: optional(name) }),
  'job.reused': fc.record({ id: job, copiedFrom: job }),
  'job.not_reused': fc.record({ id: job, reasons: fc.array(name, { maxLength: 2 }) }),
  'job.transfer_claimed': fc.record({ id: job, node: name }),
  'job.transfer_files': fc.record({
    id: job,
    files: fc.array(fc.record({ key: fc.constantFrom('0', '1-0'), blob: name, size: fc.nat() }), { maxLength: 2 }),
  }),
  'job.result_kept': fc.record({ id: job, result: name }),
  'job.inputs': fc.record({ id: job, inputs: fc.constant({}), params: jsonObject, submittedInputs: fc.constant({}) }),
  'job.outcome': fc.record({
    result: optional(name),
    id: job,
    epoch: fc.integer({ min: 0, max: 2 }),
    attempt: fc.integer({ min: 1, max: 2 }),
    state: fc.constantFrom('ok', 'error', 'deleted', 'failed', 'stopped', 'skipped'),
    executor: name,
    exitCode: fc.option(time),
    message: optional(name),
    unable: optional(fc.constant(true)),
    commandLine: name,
    stdout: name,
    stderr: name,
    stdoutBlob: optional(name),
    stderrBlob: optional(name),
    startedAt: fc.option(time),
    endedAt: time,
    outputs: fc.dictionary(fc.constantFrom('out', 'log'), content, { maxKeys: 2 }),
    inputBlobs: optional(fc.dictionary(fieldName, name, { maxKeys: 2 })),
    metrics: optional(jsonObject),
  }),
};

export type GeneratedEntryBody = Pick<AccountLogEntry, 'type' | 'version' | 'payload'>;

/** Generates the type, version and payload of an entry, after a JSON round trip. */
export const entryBodyArbitrary: fc.Arbitrary<GeneratedEntryBody> = fc.oneof(
  ...(Object.keys(entryPayloadArbitraries) as LogEntryType[]).map((type) =>
    (entryPayloadArbitraries[type] as fc.Arbitrary<object>).map((payload) => ({
      type,
      version: LOG_ENTRY_SCHEMA_VERSION,
      payload: JSON.parse(JSON.stringify(payload)) as JsonObject,
    })),
  ),
  fc.record({ type: fc.constant('of.tomorrow'), version: fc.constant(2), payload: jsonObject }),
);

const WRITERS = ['1111111111111111', '2222222222222222', '3333333333333333'];

/**
 * Generates a few segments of one account. Within a segment, sequence numbers have no gaps and timestamps increase;
 * across segments, timestamps may be equal.
 */
export const segmentsArbitrary: fc.Arbitrary<AccountLogEntry[][]> = fc
  .array(fc.array(fc.record({ step: fc.integer({ min: 1, max: 3 }), entry: entryBodyArbitrary }), { maxLength: 12 }), {
    minLength: 1,
    maxLength: WRITERS.length,
  })
  .map((lists) =>
    lists.map((list, index) => {
      let counter = 0;
      return list.map(({ step, entry }, position) => {
        counter += step;
        const writer = WRITERS[index] as string;
        return {
          account: ACCOUNT,
          epoch: index,
          writer,
          seq: position + 1,
          time: formatHybridTime(1000, counter),
          ...entry,
        };
      });
    }),
  );
