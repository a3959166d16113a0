/** Every option of a node, with its default and documentation. `galaxy-node config show` prints this table. */

import { isAbsolute } from 'node:path';
import { z } from 'zod';
import { httpBaseUrlSchema } from '../protocol/calls/shapes.js';
import { BLOB_DELETION_GRACE_DAYS_MIN } from '../protocol/deletion/decision.js';
import { ACCOUNT_CACHE_BYTES_DEFAULT, ACCOUNT_CACHE_BYTES_MIN } from '../protocol/log/memory-bound.js';
import { EVENT_LOOP_MONITOR_OPTIONS, METRICS_OPTIONS } from '../protocol/ops/monitor/options.js';
import { addressRangeSchema } from '../protocol/runtime/addresses.js';
import { defineLiveOption, defineOption, type OptionValues } from '../protocol/runtime/config/config.js';
import type { ReloadableConfig } from '../protocol/runtime/config/live-options.js';
import { withRetiredOptions } from '../protocol/runtime/config/retired-options.js';
import { PROXY_SECRET_OPTIONS } from '../protocol/runtime/http/proxy-secret.js';
import { EMAIL_DOMAINS_MAX } from '../protocol/runtime/text/email-domain.js';
import { emailDomainSchema } from './accounts/admission/policy.js';
import { AUDIT_EVENTS_MAX } from './accounts/audit-log.js';
import { historyIdSchema } from './accounts/courses/rules.js';
import { openIdProvidersSchema } from './accounts/openid/options.js';
import { proxySignInSchema } from './accounts/vouching/proxy-header.js';
import { fileSourcesSchema, linkedFoldersSchema } from './data/file-sources/file-sources.js';
import { ANY_BATCH_SYSTEM } from './jobs/batch-systems.js';
import { DEFAULT_TRANSFER_LIMITS } from './jobs/queue/transfer-allowance.js';
import { RESOURCE_LIMIT_BACKENDS } from './jobs/runners/resource-limits.js';
import { TIME_WINDOW_PATTERN } from './network/replication/hours.js';
import { allowedPrivateHostSchema } from './remote/allowed-hosts.js';
import { CONTAINER_ENGINES, IMAGE_PULL_POLICIES } from './toolbox/requirements/requirement-engine.js';
import { shedUrlSchema } from './toolbox/shed/names.js';
import { DEFAULT_WORKFLOW_REGISTRIES, workflowRegistriesSchema } from './workflows/registries.js';

const bytes = z.number().int().nonnegative();
const email = z.email().max(255);
const absolutePath = z
  .string()
  .max(4000)
  .regex(/^\/[^\0\r\n]*$/, 'must be an absolute path, for example /srv/programs');
const hostPort = z
  .string()
  .regex(/^(\[[0-9a-fA-F:]+\]|[^\s:]+):\d{1,5}$/, 'must be HOST:PORT, for example 127.0.0.1:8080');

export const NODE_OPTIONS = withRetiredOptions(['api.strictGalaxy'], {
  dataFolder: defineOption(
    z.string().min(1),
    './galaxy-data',
    'The folder that holds all data of this node. This is the folder to back up.',
  ),
  name: defineOption(
    z.string().min(1).max(200),
    'Galaxy node',
    "The institution's name, as other nodes and users see it.",
  ),
  brand: defineLiveOption(z.string().max(200), '', 'Text next to the Galaxy logo. Empty: use the name option.'),
  listen: defineOption(
    hostPort,
    '127.0.0.1:8080',
    'Address and port of the web interface and API. Port 0 picks a free port.',
  ),
  publicUrl: defineOption(
    z.union([httpBaseUrlSchema, z.literal('listen')]).nullable(),
    null,
    'The URL under which browsers reach this node. The coordinator checks it before it redirects users there.\n"listen": the address listened on. null: users reach this node through the coordinator only.',
  ),
  trustedProxies: defineLiveOption(
    z.array(addressRangeSchema),
    [],
    'Address ranges of reverse proxies whose X-Forwarded-For header is trusted. Otherwise all clients behind a proxy share\none address, and failed sign-ins by some users lock out all of them.',
  ),
  ...PROXY_SECRET_OPTIONS,
  logLevel: defineLiveOption(
    z.enum(['silent', 'error', 'warn', 'info', 'debug']),
    'info',
    'The log level. Logs are written to standard error.',
  ),
  masterApiKey: defineLiveOption(
    z.string().min(16).max(200).nullable(),
    null,
    'An API key with all rights, for setting up and for tests. null: none.',
    { secret: true },
  ),
  ...METRICS_OPTIONS,
  ...EVENT_LOOP_MONITOR_OPTIONS,
  rehearsal: defineOption(
    z.boolean(),
    false,
    'Whether this node only rehearses the import of a Galaxy server. It then sends no mail, exports to no file source,\nuses no cluster and joins no network, and its jobs are isolated and offline.',
  ),
  allowRegistration: defineLiveOption(
    z.boolean().nullable(),
    null,
    'Whether users may create their own accounts. If null, a node that other machines can reach admits only invited people, unless it can prove addresses.',
  ),
  'accounts.providerOnly': defineLiveOption(
    z.boolean(),
    false,
    "Whether this institution's users sign up and sign in only through openid.providers. Their passwords are refused; API keys still work.",
  ),
  'accounts.authConf': defineLiveOption(
    z.string().min(1).nullable(),
    null,
    "Path of a Galaxy auth_conf.xml, with which this institution's users sign in through LDAP or Active Directory.\n`galaxy-node config validate` checks it. null: Galaxy passwords only.",
  ),
  'accounts.proxySignIn': defineOption(
    proxySignInSchema.nullable(),
    null,
    'Signs in the user whom the reverse proxy names in a header, as for Shibboleth: {secretFile, header, mailDomain, logoutUrl, lapseDays}.\nThe proxy must also send the secret in GX-Secret. null: such headers are ignored.',
  ),
  'accounts.recheckSeconds': defineLiveOption(
    z.number().int().min(1).max(86_400),
    300,
    'How often the users of the directories in accounts.authConf are checked. Those who have left lose their sessions and API keys.',
  ),
  'accounts.emailDomains': defineLiveOption(
    z.array(emailDomainSchema).min(1).max(EMAIL_DOMAINS_MAX).nullable(),
    null,
    'The e-mail domains that users may sign up with or change to, for example [uni.example, "*.uni.example"]. Existing accounts, and\naddresses that an administrator enters, are exempt. null: all domains.',
  ),
  'accounts.verifyEmail': defineLiveOption(
    z.boolean(),
    true,
    'Whether users must confirm a new or changed address with a mailed link. This needs mail.server.',
  ),
  'accounts.termsUrl': defineLiveOption(
    z
      .url({ protocol: /^https?$/ })
      .max(1024)
      .nullable(),
    null,
    'The URL of the terms of use. Each user must accept them in the browser, and again when this URL changes. null: none.',
  ),
  'openid.providers': defineLiveOption(
    openIdProvidersSchema,
    [],
    'OpenID Connect providers that users may sign in with: [{id: institute, label: Institute login,\nissuer: "https://login.institute.example", clientId: galaxy, secretFile: /etc/galaxy-node/openid-secret}]. Register this Galaxy\'s\nURL followed by /authnz/ID/callback as the redirect URI at the provider. `scopes` and an `icon` URL are optional.',
  ),
  'audit.eventsMax': defineOption(
    z.number().int().min(1000).max(10_000_000),
    AUDIT_EVENTS_MAX,
    'How many events of each type the audit log keeps. An event takes about 200 bytes. `galaxy-node audit` prints them.',
  ),
  allowUserImpersonation: defineLiveOption(
    z.boolean(),
    false,
    "Whether administrators may impersonate other users. Each impersonation is recorded in the account's log.",
  ),
  requireLogin: defineLiveOption(
    z.boolean().nullable(),
    null,
    'Whether users must sign in before they can work. Otherwise anonymous users get a history, can upload and run tools, and\nkeep their work when they sign up or sign in. In a network, signing in is always required.\nnull: required, except on a node that only this machine reaches.\ntrue: also required to open a published or linked item in the web client.',
  ),
  'sharing.visitors': defineLiveOption(
    z.boolean(),
    true,
    'Whether anonymous users may read items that are published or shared by link.',
  ),
  'sharing.readById': defineOption(
    z.boolean(),
    false,
    "Relaxes privacy for the data of this institution's own users: every signed-in user of this node may read an\nunrestricted dataset and its job by id, and an id replaces a sharing link. Ids can be guessed, so use it only in a closed lab.",
  ),
  'reuse.enabled': defineLiveOption(
    z.boolean(),
    false,
    'Whether a job that asks for the job cache may take the result of an equal job in a published history.',
  ),
  'reuse.trustedInstitutions': defineLiveOption(
    z.array(z.string().min(1).max(200)).max(1000),
    [],
    "The other institutions whose published results are reused, by their names in the network. This node's own is always trusted.",
  ),
  'reuse.histories': defineLiveOption(
    z.array(historyIdSchema).max(100),
    [],
    "Ids of the published histories that are searched for every user, besides those of a job's inputs and of its owner's courses.",
  ),
  'reuse.excludedTools': defineLiveOption(
    z.array(z.string().min(1).max(255)).max(10_000),
    [],
    'Ids of tools that never take an earlier result, because their results vary in a way that their wrappers do not show.\nA Tool Shed id may omit the version.',
  ),
  'reuse.repeatableTools': defineLiveOption(
    z
      .array(
        z
          .string()
          .max(512)
          .regex(/^.+\/[^/]+$/, 'must be ID/VERSION, such as edger/3.24.1'),
      )
      .max(10_000),
    [],
    'Tool versions, as ID/VERSION, whose jobs may take an earlier result despite signs of the network, the clock or chance.\nA Tool Shed id already ends with its version.',
  ),
  passwordHashing: defineOption(
    z.object({
      memoryKiB: z.number().int().min(8),
      iterations: z.number().int().min(1),
      parallelism: z.number().int().min(1),
    }),
    { memoryKiB: 19_456, iterations: 2, parallelism: 1 },
    'Cost of argon2id (OWASP: 19 MiB, 2 iterations). Lower it only for tests.',
  ),
  sessionHours: defineLiveOption(
    z
      .number()
      .positive()
      .max(
        12,
        'must be at most 12, because no node accepts a longer session. Each use renews a session, so this limits only idle time',
      ),
    12,
    'Hours of inactivity after which a session expires, at most 12. Each use renews the session.',
  ),
  'uploads.sizeMaxBytes': defineLiveOption(
    bytes,
    50 * 2 ** 30,
    'Maximum size of one upload, in bytes. An account may have up to 500 unfinished or unused uploads, totalling four times this size.',
  ),
  'uploads.privateHosts': defineLiveOption(
    z.array(allowedPrivateHostSchema),
    [],
    'Hosts that users may fetch data from by URL although they are not public, as names, addresses or ranges, for example\n[data.institute.example, 192.0.2.0/24]. Everything else on this machine and in its private networks is refused.',
  ),
  'workflows.registries': defineLiveOption(
    workflowRegistriesSchema,
    DEFAULT_WORKFLOW_REGISTRIES,
    'GA4GH TRS registries from which users can import workflows, for example through links in tutorials.',
  ),
  'uploads.fileSources': defineLiveOption(
    fileSourcesSchema,
    [],
    'Local folders and S3-compatible buckets that signed-in users may browse and import files from:\n[{id: sequencer, label: Sequencer runs, folder: /srv/runs}, {id: archive, label: Archive, bucket: "https://s3.example.org/archive",\nkeyFile: /etc/galaxy-node/archive.key}]. The key file holds the access key and its secret; omit it for a public bucket.\n`doc` (a description), `prefix` and `region` are optional. Files are copied unless the user chooses to link a file in a folder.\nWith `linked: true`, a folder\'s files are linked unless the user chooses a copy.\n`groups: [NAME]` restricts a source to administrators and the members of these groups.',
  ),
  'uploads.linkedFolders': defineLiveOption(
    linkedFoldersSchema,
    [],
    'The folders whose files `import galaxy --keep-linked` has left in place, as [{id, folder}]. Users cannot browse them.\nIf one moves, change its `folder` and keep its `id`. Removing one makes its datasets unreadable.',
  ),
  'uploads.fileSourceTemplates': defineLiveOption(
    z.string().min(1).nullable(),
    null,
    'Path of a Galaxy file_source_templates.yml, from which users add their own WebDAV, SFTP, FTP, S3 and folder sources.\n`galaxy-node config validate` checks it. null: none.',
  ),
  'uploads.fileSourcesConf': defineLiveOption(
    z.string().min(1).nullable(),
    null,
    'Path of a Galaxy file_sources_conf.yml: folders, buckets and servers from which users import, and to which they export.\n`galaxy-node config validate` checks it. null: none.',
  ),
  'uploads.userFolder': defineLiveOption(
    z.string().min(1).nullable(),
    null,
    "A folder in which each user gets a subfolder, named by e-mail address, for imports and exports. It replaces Galaxy's\nftp_upload_dir. For other names, write a path such as /srv/incoming/$user.username. null: none.",
  ),
  'uploads.userFolderSite': defineLiveOption(
    z.string().min(1).max(255).nullable(),
    null,
    "The address of your FTP or SFTP server for uploads.userFolder, which the upload dialog shows (Galaxy's ftp_upload_site).",
  ),
  'storage.minFreeBytes': defineLiveOption(
    bytes,
    512 * 2 ** 20,
    'Minimum free disk space, in bytes. Below it, uploads and replicas are rejected.',
  ),
  'storage.capacityBytes': defineLiveOption(
    bytes.nullable(),
    null,
    'Space that this node offers for replicas from other nodes, in bytes. null: limited only by the disk.',
  ),
  'storage.sharedFolder': defineOption(
    z.string().refine(isAbsolute, 'must be an absolute path, for example /mnt/storage/galaxy').nullable(),
    null,
    "A folder shared by this institution's nodes (NFS, Lustre). Each node stores its files in a subfolder, and reads the other\nnodes' files from there. Cluster jobs run there too. Existing files are moved at the next start. null: store files in the data folder.",
  ),
  'storage.graceDays': defineLiveOption(
    z.number().min(BLOB_DELETION_GRACE_DAYS_MIN).max(3650),
    30,
    'Days until a file is deleted from disk after everything that refers to it has been purged.',
  ),
  'storage.scrubDays': defineLiveOption(
    z.number().min(1).max(3650),
    30,
    'Every file is verified at least once in this many days. A damaged file is quarantined and fetched again from another holder.',
  ),
  'storage.memoryBytes': defineOption(
    bytes.min(ACCOUNT_CACHE_BYTES_MIN),
    ACCOUNT_CACHE_BYTES_DEFAULT,
    'Approximate memory for caching recently used accounts, in bytes. Other accounts are loaded from disk on demand. The default is reduced to half of the heap if that is less.',
  ),
  'usage.keepDays': defineOption(
    z.number().int().min(1).max(36_500).nullable(),
    null,
    'Days of records to retain in the usage tables, which `query` and `report` read. null: retain all.',
  ),
  'jobs.handlers': defineOption(z.number().int().min(1).max(64), 1, 'Number of job handler processes.'),
  'jobs.slots': defineLiveOption(
    z.number().int().min(1).max(10_000),
    2,
    'Number of job slots on this machine. A running job takes one slot for each of its cores. A new data folder gets its default from the cores and memory.',
  ),
  'jobs.threads': defineLiveOption(
    z.number().int().min(1).max(10_000),
    1,
    'Number of threads for tools that can use several, unless jobs.cores or a routing rule sets their cores. Each uses one slot, and\na machine with fewer slots runs such a job alone. A new data folder has the default 4; nodes reuse results only between equal numbers.',
  ),
  'jobs.cores': defineLiveOption(
    z.number().int().min(1).max(10_000).nullable(),
    null,
    'Default number of cores per job, unless a routing rule sets it. Each core uses one slot. null: a job is assigned one core or jobs.threads, but may use idle ones.',
  ),
  'jobs.memoryMb': defineLiveOption(
    z.number().int().min(16).nullable(),
    null,
    "Default memory per job in MiB, unless a routing rule sets it. null: a tool is told its slots' share but at least 8 GiB, and is killed only at 90 % of the machine's memory.",
  ),
  'jobs.walltimeMinutes': defineLiveOption(
    z.number().positive().nullable(),
    null,
    'Default time limit per job in minutes, unless a routing rule sets it. null: no limit.',
  ),
  'jobs.processesMax': defineLiveOption(
    z.number().int().min(16),
    4096,
    'Maximum number of processes and threads per job.',
  ),
  'jobs.bounds': defineOption(
    z.enum(RESOURCE_LIMIT_BACKENDS),
    'cgroup v2',
    'How the memory, core and process limits of jobs are enforced: "cgroup v2", "cgroup v1", "prlimit" or "none". If a method is unavailable, the next is used. `status` shows the active one.',
  ),
  'jobs.isolation': defineOption(
    z.enum(['auto', 'required', 'off']),
    'auto',
    'Whether jobs run in a sandbox that shows only what they need, also in a cluster. "auto": where bubblewrap works. Elsewhere, a node that other\nmachines can reach runs only bundled tools. "required": no job runs without it. "off": jobs can read and change all that the node can.',
  ),
  'jobs.readable': defineOption(
    z.array(absolutePath).max(100),
    [],
    'Paths that every isolated job may read besides the system, programs, tools and reference data, for example a tree of software modules.',
  ),
  'jobs.writable': defineOption(
    z.array(absolutePath).max(100),
    [],
    'Folders and devices that every isolated job may write to, besides its own folders. All jobs share them.',
  ),
  'jobs.hidden': defineOption(
    z.array(absolutePath).max(100),
    [],
    'Files and folders that isolated jobs must not see although they lie in a visible folder.',
  ),
  'jobs.batchSlots': defineLiveOption(
    z.number().int().min(1).max(10_000),
    200,
    `Maximum number of this node's jobs that are pending or running in ${ANY_BATCH_SYSTEM}. Further jobs wait in the node's queue.`,
  ),
  'jobs.transfers': defineLiveOption(
    z.number().int().min(1).max(1000),
    DEFAULT_TRANSFER_LIMITS.transfersMax,
    'Maximum number of downloads, by URL or from file sources, that run at a time. They use no job slot. A request for many files\ncounts once, because it fetches them one after another.',
  ),
  'jobs.transfersPerAccount': defineLiveOption(
    z.number().int().min(1).max(1000),
    DEFAULT_TRANSFER_LIMITS.transfersPerAccountMax,
    'Maximum number of downloads that run for one user at a time. Keep it below jobs.transfers, so that others need not wait.',
  ),
  'jobs.offload': defineLiveOption(
    z.boolean(),
    false,
    'Whether jobs may run on other nodes that lend slots. Their inputs are sent there, so only institutions in replication.maySendTo qualify.',
  ),
  'jobs.lend': defineLiveOption(
    z.boolean(),
    false,
    "Whether to lend free slots to other nodes' jobs, which run with this node's tools and rules. Only institutions in replication.mayHoldFrom qualify.",
  ),
  'jobs.lendSlots': defineLiveOption(
    z.number().int().min(1).max(10_000).nullable(),
    null,
    'Maximum number of slots lent to other nodes at a time. null: half of jobs.slots, and at least one.',
  ),
  'jobs.lendClusterCores': defineLiveOption(
    z.number().int().min(0).max(1_000_000),
    0,
    `Cores in ${ANY_BATCH_SYSTEM} that each institution's borrowed jobs may use at a time, if jobs.lend is on. 0: the cluster is not lent.`,
  ),
  'jobs.lendClusterBudgets': defineLiveOption(
    z
      .array(z.strictObject({ institution: z.string().min(1), cores: z.number().int().min(0).max(1_000_000) }))
      .max(1000),
    [],
    'Institutions that get another number of cores than jobs.lendClusterCores, for example [{institution: Lyon, cores: 64}].',
  ),
  'jobs.lendClusterWaitMinutes': defineLiveOption(
    z.number().min(1).max(10_080),
    10,
    "Minutes that a borrowed job may wait in the cluster's queue before it returns to its home node.",
  ),
  'jobs.keepFromVolunteers': defineLiveOption(
    z.array(z.string().max(255)).max(1000),
    [],
    'Ids of tools whose jobs, own or borrowed, this node never gives to volunteers, such as tools that need a network or a licence. A Tool Shed id may omit the version.',
  ),
  'volunteers.checkEvery': defineLiveOption(
    z.number().int().min(1).max(1_000_000),
    20,
    "This node runs about one in this many of its volunteers' jobs again, to check the result. 1: all. New machines and tools get further checks.",
  ),
  'jobs.queueMax': defineLiveOption(
    z.number().int().min(1),
    100_000,
    'Maximum number of waiting jobs. Further submissions are rejected.',
  ),
  'jobs.conf': defineLiveOption(
    z.string().min(1).nullable(),
    null,
    "Path of a Galaxy job_conf.yml or job_conf.xml: environments, tool destinations, limits, and this node's `fairness` settings.\n`galaxy-node config validate` checks it. null: none.",
  ),
  'jobs.tpv': defineLiveOption(
    z.array(z.string().min(1)).max(100),
    [],
    'Paths of Total Perspective Vortex (TPV) rule files, read after those listed in jobs.conf. Later files override earlier ones.',
  ),
  'tools.folders': defineLiveOption(
    z.array(z.string()),
    [],
    'Folders with Galaxy tool wrappers (XML) besides the bundled ones.',
  ),
  'tools.sheds': defineLiveOption(
    z.array(shedUrlSchema).max(100),
    [],
    'Tool Sheds from which administrators may install through the API, as Ephemeris does. Their tools run on this machine. Empty: the API installs nothing.\nThe first also replaces the main Tool Shed as the default of `galaxy-node tool install`.',
  ),
  'tools.dataTables': defineLiveOption(
    z.array(absolutePath).max(100),
    [],
    'Paths of tool_data_table_conf.xml files from another Galaxy or a shared folder. They are read in place.',
  ),
  'tools.datatypesConf': defineLiveOption(
    z.array(absolutePath).max(100),
    [],
    "Paths of Galaxy datatypes_conf.xml files. Their subclasses of built-in datatypes are added, also at the network's other nodes.\n`galaxy-node config validate` checks them.",
  ),
  'tools.dataManagerFolder': defineOption(
    absolutePath.nullable(),
    null,
    'Where data managers put genomes and indexes. null: tool-data/managed in the data folder.',
  ),
  'tools.environment': defineOption(
    z.string().max(10_000).nullable(),
    null,
    'Shell code that runs before a job, once for each required package that is not on PATH. {name} and {version}\nare substituted, for example: "module load {name}/{version}". null: none.',
  ),
  'tools.container': defineOption(
    z
      .strictObject({
        engine: z.enum(CONTAINER_ENGINES),
        images: z.record(z.string(), z.string()).default({}),
        folder: absolutePath.optional(),
        pull: z.enum(IMAGE_PULL_POLICIES).optional(),
        readable: z.array(z.string()).default([]),
        network: z.boolean().default(false),
        networkFor: z.array(z.string().max(255)).max(1000).optional(),
        limits: z.boolean().default(true),
        arguments: z.array(z.string().max(1000)).max(100).optional(),
      })
      .nullable(),
    null,
    'Container engine for tools whose packages are neither on PATH nor provided by tools.environment:\n{engine: podman, images: {samtools: IMAGE}, readable: [/srv/references]}. The image comes from the wrapper, then from\n`images` (by package), then from BioContainers: in `folder` for apptainer, or among the local images of podman and docker.\n`pull`: which images may be downloaded: never, named (by a wrapper or `images`; the default) or all.\n`readable`: folders that every container may read.\n`network: true`: all containers get network access. `networkFor`: only the tools with these ids do.\n`limits: false`: do not limit cores, memory and processes, for machines that cannot enforce limits.\n`arguments`: extra arguments for the engine, such as --nv for GPUs. null: no containers.',
  ),
  'tools.conda': defineOption(
    absolutePath.nullable(),
    null,
    'A conda installation (the folder that has envs) whose environments are named as Galaxy names them, for example\n__samtools@1.20. The node creates its environments there. null: the folder conda in the data folder.',
  ),
  'tools.condaReadOnly': defineOption(
    z.array(absolutePath).max(20),
    [],
    "Further conda installations, such as another Galaxy's, whose environments the node uses but never changes.",
  ),
  'tools.condaChannels': defineOption(
    z
      .array(z.string().regex(/^[\w/][^\s]*$/, 'must be the name or the address of a channel'))
      .min(1)
      .max(20),
    ['conda-forge', 'bioconda'],
    'The channels from which the node creates conda environments, by priority.',
  ),
  'tools.userTools': defineLiveOption(
    z.enum(['nobody', 'admins', 'everyone']),
    'admins',
    'Who may add and run user-defined tools (GalaxyUserTool). These always run in a container or under bubblewrap.\n"admins" includes users who have a role of the type user_tool_execute.\nWith open registration, "everyone" lets anyone run programs on this machine.',
  ),
  'tools.htmlScripts': defineLiveOption(
    z.array(z.string().min(1).max(255)).max(1000),
    [
      'fastp',
      'multiqc',
      'toolshed.g2.bx.psu.edu/repos/iuc/fastp/fastp',
      'toolshed.g2.bx.psu.edu/repos/iuc/multiqc/multiqc',
    ],
    'Ids of the tools whose HTML reports may run scripts, in a sandbox. A Tool Shed tool needs its full id, with or without\nthe version. Empty: no HTML runs scripts.',
  ),
  'interactive.enabled': defineOption(
    z.boolean(),
    false,
    'Whether interactive tools (Jupyter and the like) run, in podman. Their pages are served under the address of this node\nand can act as the user who opens them: install only those that you trust.',
  ),
  'interactive.publicUrl': defineOption(
    httpBaseUrlSchema.nullable(),
    null,
    'A second URL of this node, with its own host name, that serves interactive tools and never proxies requests to other nodes.\nAn entrance cannot serve interactive tools without it.',
  ),
  'interactive.walltimeMinutes': defineLiveOption(
    z.number().positive(),
    480,
    'Time limit for interactive tools, in minutes. If the job has a shorter limit, that one applies.',
  ),
  'mail.server': defineLiveOption(
    hostPort.nullable(),
    null,
    'The SMTP server for outgoing e-mail, as HOST:PORT, for example smtp.institute.example:587. It enables password reset\nlinks, optional job notifications and error reports. null: no e-mail is sent.',
  ),
  'mail.security': defineLiveOption(
    z.enum(['starttls', 'tls', 'none']),
    'starttls',
    'Encryption of the SMTP connection. "starttls": require STARTTLS before sending. "tls": implicit TLS (port 465).\n"none": unencrypted, for a relay on this machine.',
  ),
  'mail.from': defineLiveOption(email.nullable(), null, "The sender address of this node's e-mail."),
  'mail.user': defineLiveOption(z.string().min(1).max(320).nullable(), null, 'The user name for the SMTP server.'),
  'mail.passwordFile': defineLiveOption(z.string().min(1).nullable(), null, 'A file that contains the SMTP password.'),
  'mail.password': defineLiveOption(
    z.string().min(1).max(1024).nullable(),
    null,
    'The SMTP password, best set through GALAXY_NODE_MAIL_PASSWORD. mail.passwordFile takes precedence.',
    { secret: true },
  ),
  'mail.reportsTo': defineLiveOption(
    email.nullable(),
    null,
    "The address that receives users' error reports about failed datasets. null: none.",
  ),
  'client.folder': defineOption(
    z.string().nullable(),
    null,
    'The wheel of the Galaxy web client, or a folder with it or its unpacked files, for a node that cannot download it. Only the version that this release pins is served. null: the copy that came with the installation, or else a download with pip.',
  ),
  'tours.folder': defineLiveOption(
    z.string().min(1).nullable(),
    null,
    "A folder of additional interactive tours, in the YAML format of Galaxy's training material. null: none.",
  ),
  'network.listen': defineOption(
    z.array(z.string()),
    ['/ip4/0.0.0.0/tcp/0'],
    'libp2p addresses to listen on, as multiaddrs. Used once the node has joined a network. Port 0 picks a free port at the first start, and keeps it.',
  ),
  'network.announce': defineOption(
    z.array(z.string()),
    [],
    'Multiaddrs to announce to peers instead of the listen addresses, for example behind a NAT.',
  ),
  'network.relay': defineOption(
    z.boolean(),
    false,
    'Whether this node relays encrypted connections between members that cannot dial each other. They must be able to dial this node.',
  ),
  'network.relayBytesPerSecond': defineLiveOption(
    z.number().int().min(1_000_000).nullable(),
    50_000_000,
    'Bandwidth limit for all relayed connections together, in bytes per second. null: no limit.',
  ),
  'network.fastLane': defineOption(
    z.boolean(),
    true,
    'Whether large files are transferred over separate TLS connections to the network.listen ports. false: use libp2p, which is slower.',
  ),
  'network.directBytesMin': defineOption(
    z.number().int().nonnegative().nullable(),
    8 * 2 ** 20,
    'Proxied downloads of at least this many bytes are redirected to publicUrl if the client supports it, and resumable uploads if it asks. null: never.',
  ),
  'network.quietMinutes': defineLiveOption(
    z.number().min(0.01).max(10_080),
    5,
    'Minutes that a user must be idle before this node hands the account back to its preferred node, once that node is healthy again.',
  ),
  'network.heartbeatMs': defineOption(
    z.number().int().min(50).max(60_000),
    1000,
    'Interval between heartbeats to the coordinator, in milliseconds.',
  ),
  'replication.copies': defineLiveOption(
    z.number().int().min(1).max(10),
    2,
    'Number of holders, other than this node, that must confirm a copy before data counts as safe.',
  ),
  'replication.waitSeconds': defineLiveOption(
    z.number().min(0).max(20),
    5,
    'Maximum seconds that a response waits for a second holder to store the change. 0: responses never wait.',
  ),
  'replication.paused': defineLiveOption(
    z.boolean(),
    false,
    'Pauses replication of files and changes. New data stays at risk until replication resumes.',
  ),
  'replication.maxBytesPerSecond': defineLiveOption(
    z.number().int().min(100_000).nullable(),
    null,
    'Total bandwidth limit for sending file copies and bundles, in bytes per second. Account changes are small and exempt. null: no limit.',
  ),
  'replication.busyBytesPerSecond': defineLiveOption(
    z.number().int().min(100_000).nullable(),
    40_000_000,
    'Bandwidth limit for sending file copies and bundles during the second after each user request, in bytes per second, to keep responses fast. It does not apply to a drain, and applies to a node that is stopping only if you have set it. null: no limit.',
  ),
  'replication.hours': defineLiveOption(
    z.string().regex(TIME_WINDOW_PATTERN, 'must be like "22:00-06:00"').nullable(),
    null,
    'Local time window for sending additional copies, for example "22:00-06:00". The first copy of a file is sent at any time. null: always.',
  ),
  'replication.graceMinutes': defineLiveOption(
    z.number().min(0).max(43_200),
    30,
    'Minutes to wait for an unreachable holder before replacing its copies. The data is shown as at risk in the meantime.',
  ),
  'replication.compareHours': defineLiveOption(
    z.number().positive().max(8760),
    24,
    'Hours between checks that each holder still has all the files that it confirmed. Missing files are copied again.',
  ),
  'replication.repairBytesPerSecond': defineLiveOption(
    z.number().int().min(100_000).nullable(),
    25_000_000,
    'Bandwidth limit for replacing lost copies, in bytes per second, within replication.maxBytesPerSecond. Files with no other copy are exempt. It applies to a node that is stopping only if you have set it. null: no separate limit.',
  ),
  'replication.prefetchBytes': defineLiveOption(
    z.number().int().min(0),
    128 * 2 ** 20,
    "Bytes of a user's recent histories to prefetch when the account moves to this node. 0: fetch files only on demand.",
  ),
  'replication.mayHoldFrom': defineLiveOption(
    z.array(z.string()).nullable(),
    null,
    "Other institutions whose users' data this node may store: as a replica, as their home node, or to show shared items. null: all.",
  ),
  'replication.maySendTo': defineLiveOption(
    z.array(z.string()).nullable(),
    null,
    "Other institutions that may store this institution's user data (whatever the home node) and the replicas that this node sends. The repository is always allowed. null: all.",
  ),
  'replication.mayUseVolunteersOf': defineLiveOption(
    z.array(z.string().max(200)).max(200).nullable(),
    null,
    "Other institutions whose volunteers may run this institution's jobs and read its users' datasets (whatever the home node). null: those that the institution's other nodes list, or else none.",
  ),
  'hosting.institutions': defineLiveOption(
    z.array(z.string().max(200)).max(1000).nullable(),
    null,
    'Names of other institutions whose users may have their home at this node. null: all.',
  ),
  'hosting.quotaBytes': defineLiveOption(
    z.number().int().nonnegative().nullable(),
    null,
    'Disk quota in bytes for each user of another institution who is hosted on this node. A lower quota from that institution still applies. null: only that quota applies.',
  ),
  'network.onTerminate': defineLiveOption(
    z.enum(['away', 'drain']).nullable(),
    null,
    'What SIGTERM does in a network. "away": stop temporarily, as for a reboot. "drain": hand over all users and data first,\nhowever long that takes. null: "away", or "drain" if the data folder predates this option.',
  ),
  'network.gameDay': defineOption(
    z.boolean(),
    false,
    "For test networks only: lets the coordinator's operator kill this node or disconnect it temporarily.",
  ),
  'network.awayMinutes': defineLiveOption(
    z
      .number()
      .positive()
      .max(24 * 60),
    20,
    "Default expected downtime of a temporary stop, in minutes. Other nodes keep counting this node's copies for that long.",
  ),
  'drain.deadlineMinutes': defineLiveOption(
    z.number().positive(),
    24 * 60,
    'Minutes after which an unfinished drain reports the data that is not yet safe.',
  ),
});

export type NodeOptions = OptionValues<typeof NODE_OPTIONS>;

export type LiveNodeOptions = ReloadableConfig<typeof NODE_OPTIONS>;

export const NODE_OPTION_ENV_VAR_PREFIX = 'GALAXY_NODE_';
