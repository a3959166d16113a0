/** Every option of a node, with its default and documentation. `galaxy-node config show` prints this table. */

import { isAbsolute } from 'node:path';
import { z } from 'zod';
import { publicUrl } from '../protocol/calls/shapes.js';
import { GRACE_DAYS_MIN } from '../protocol/deletion/verdict.js';
import { MEMORY_BYTES, MEMORY_BYTES_MIN } from '../protocol/log/memory-bound.js';
import { LOOP_OPTIONS, METRICS_OPTIONS } from '../protocol/ops/monitor/options.js';
import { addressRange } from '../protocol/runtime/addresses.js';
import { liveOption, type OptionValues, option } from '../protocol/runtime/config/config.js';
import type { LiveOptions } from '../protocol/runtime/config/live-options.js';
import { emailDomain } from './accounts/admission/policy.js';
import { AUDIT_EVENTS_MAX } from './accounts/audit-log.js';
import { openIdProviders } from './accounts/openid/options.js';
import { fileSources } from './data/file-sources/file-sources.js';
import { BOUNDS } from './jobs/runners/bounds.js';
import { HOURS } from './network/replication/hours.js';
import { privateHost } from './remote/reach.js';
import { ENGINES, PULLING } from './toolbox/requirements/requirement-engine.js';
import { shedAddress } from './toolbox/shed/names.js';
import { REGISTRIES, registries } from './workflows/registries.js';

const bytes = z.number().int().nonnegative();
const email = z.email().max(255);
const absolutePath = z
  .string()
  .max(4000)
  .regex(/^\/[^\0\r\n]*$/, 'must be an absolute path, for example /srv/programs');
const hostPort = z
  .string()
  .regex(/^(\[[0-9a-fA-F:]+\]|[^\s:]+):\d{1,5}$/, 'must be HOST:PORT, for example 127.0.0.1:8080');

export const NODE_OPTIONS = {
  dataFolder: option(
    z.string().min(1),
    './galaxy-data',
    'Where everything of this node lives. This is the folder to back up.',
  ),
  name: option(z.string().min(1).max(200), 'Galaxy node', "The institution's name, as other nodes and users see it."),
  brand: liveOption(z.string().max(200), '', 'Text beside the Galaxy logo. Empty: the name.'),
  listen: option(hostPort, '127.0.0.1:8080', 'Address and port of the web interface and API. Port 0 takes a free one.'),
  publicUrl: option(
    z.union([publicUrl, z.literal('listen')]).nullable(),
    null,
    'The URL under which browsers reach this node. The coordinator checks it before it redirects users there.\n"listen": the address listened on. null: users reach this node through the coordinator only.',
  ),
  trustedProxies: liveOption(
    z.array(addressRange),
    [],
    'Address ranges of reverse proxies whose X-Forwarded-For is believed. Without it everybody behind one proxy counts as one\nvisitor, and wrong passwords of some lock the sign-in of all.',
  ),
  logLevel: liveOption(
    z.enum(['silent', 'error', 'warn', 'info', 'debug']),
    'info',
    'How much is logged (to standard error).',
  ),
  masterApiKey: liveOption(
    z.string().min(16).max(200).nullable(),
    null,
    'An API key with all rights, for setting up and for tests. null: none.',
    { secret: true },
  ),
  ...METRICS_OPTIONS,
  ...LOOP_OPTIONS,
  allowRegistration: liveOption(z.boolean(), true, 'Whether visitors may create their own account.'),
  'accounts.providerOnly': liveOption(
    z.boolean(),
    false,
    "Whether this institution's users sign up and sign in only through openid.providers. Their passwords are refused; API keys still work.",
  ),
  'accounts.emailDomains': liveOption(
    z.array(emailDomain).min(1).max(1000).nullable(),
    null,
    'The e-mail domains that users may sign up with or change to, for example [uni.example, "*.uni.example"]. Existing accounts, and\naddresses that an administrator enters, are exempt. null: all domains.',
  ),
  'accounts.verifyEmail': liveOption(
    z.boolean(),
    true,
    'Whether users must confirm a new or changed address with a mailed link. This needs mail.server.',
  ),
  'accounts.termsUrl': liveOption(
    z
      .url({ protocol: /^https?$/ })
      .max(1024)
      .nullable(),
    null,
    'The URL of the terms of use. Each user must accept them in the browser, and again when this URL changes. null: none.',
  ),
  'openid.providers': liveOption(
    openIdProviders,
    [],
    'OpenID Connect providers by which users may sign in: [{id: institute, label: Institute login,\nissuer: "https://login.institute.example", clientId: galaxy, secretFile: /etc/galaxy-node/openid-secret}]. The provider must know\nthe address to come back to: that of this Galaxy with /authnz/ID/callback. `scopes` and the URL of an `icon` may be said as well.',
  ),
  'audit.eventsMax': option(
    z.number().int().min(1000).max(10_000_000),
    AUDIT_EVENTS_MAX,
    'How many events of each type the audit log keeps. An event takes about 200 bytes. `galaxy-node audit` prints them.',
  ),
  allowUserImpersonation: liveOption(
    z.boolean(),
    false,
    'Whether administrators may use the accounts of others as if they were theirs. Each time is written to the log of the account.',
  ),
  requireLogin: liveOption(
    z.boolean().nullable(),
    null,
    'Whether everybody must sign in before working here. Otherwise visitors have a history of their own, upload and run tools, and\ntake what they made along when they sign up or in. In a network everybody must sign in.\nnull: not on a node that stands alone and listens on this machine only.',
  ),
  'sharing.visitors': liveOption(
    z.boolean(),
    true,
    'Whether visitors who are not signed in may read what users share by link or publish.',
  ),
  'sharing.readById': option(
    z.boolean(),
    false,
    "Restores the rule of 0.2.0 for the data of this institution's own users: every signed-in user of this node may read an\nunrestricted dataset and its job by id, and an id replaces a sharing link. Ids can be guessed, so use it only in a closed lab.",
  ),
  passwordHashing: option(
    z.object({
      memoryKiB: z.number().int().min(8),
      iterations: z.number().int().min(1),
      parallelism: z.number().int().min(1),
    }),
    { memoryKiB: 19_456, iterations: 2, parallelism: 1 },
    'Cost of argon2id (OWASP: 19 MiB, 2 iterations). Lower it only for tests.',
  ),
  sessionHours: liveOption(
    z
      .number()
      .positive()
      .max(
        12,
        'must be at most 12: no node accepts a longer sign-in. Each use renews it, so only so many idle hours end it',
      ),
    12,
    'How long a sign-in lasts without activity, hours. Each use renews it. No node accepts one of more than 12 hours.',
  ),
  'uploads.sizeMaxBytes': liveOption(
    bytes,
    50 * 2 ** 30,
    'Largest single upload, bytes. One account may have 500 that are not finished or not used, of four times this together.',
  ),
  'uploads.privateHosts': liveOption(
    z.array(privateHost),
    [],
    'Hosts that users may fetch data from by URL although they are not public, as names, addresses or ranges, for example\n[data.institute.example, 192.0.2.0/24]. Everything else on this machine and in its private networks is refused.',
  ),
  'workflows.registries': liveOption(
    registries,
    REGISTRIES,
    'Registries from which users import workflows by their address there, as links of tutorials do (GA4GH TRS).',
  ),
  'uploads.fileSources': liveOption(
    fileSources,
    [],
    'Folders of this machine, and buckets of S3-compatible stores, that signed-in users may browse and take files from:\n[{id: sequencer, label: Sequencer runs, folder: /srv/runs}, {id: archive, label: Archive, bucket: "https://s3.example.org/archive",\nkeyFile: /etc/galaxy-node/archive.key}], with a `doc` that describes it if need be. A key file holds the key and its secret;\nwithout one the bucket is public. `prefix` and `region` may be said as well. Files are copied,\nunless somebody asks for a link to one in a folder; with `linked: true` those of a folder stay there unless a copy is asked for.\n`groups: [NAME]` restricts a source to administrators and the members of these groups.',
  ),
  'storage.minFreeBytes': liveOption(
    bytes,
    512 * 2 ** 20,
    'Uploads and replicas are refused when the disk has less than this left, bytes.',
  ),
  'storage.capacityBytes': liveOption(
    bytes.nullable(),
    null,
    'How much this node offers for copies of other nodes, bytes. null: what the disk has.',
  ),
  'storage.sharedFolder': option(
    z.string().refine(isAbsolute, 'must be an absolute path, for example /mnt/storage/galaxy').nullable(),
    null,
    'A folder that the nodes of this institution share (NFS, Lustre). The node keeps its files in a subfolder of it, and takes\nthose of its siblings from there. Files are moved at the next start. null: they are in the data folder.',
  ),
  'storage.graceDays': liveOption(
    z.number().min(GRACE_DAYS_MIN).max(3650),
    30,
    'Bytes that nothing refers to any more, because everything that held them was purged, are deleted after so many days.',
  ),
  'storage.scrubDays': liveOption(
    z.number().min(1).max(3650),
    30,
    'Every file is read again within so many days. One that the disk has damaged is moved aside and fetched again from others.',
  ),
  'storage.memoryBytes': option(
    bytes.min(MEMORY_BYTES_MIN),
    MEMORY_BYTES,
    'About so much memory holds the accounts that were used last, bytes. Others are read from the disk when they are asked for.',
  ),
  'usage.keepDays': option(
    z.number().int().min(1).max(36_500).nullable(),
    null,
    'The usage tables, which `query` and `report` read, keep the records of so many days; null keeps all.',
  ),
  'jobs.handlers': option(z.number().int().min(1).max(64), 1, 'Job handler processes.'),
  'jobs.slots': liveOption(z.number().int().min(1).max(10_000), 2, 'Jobs that run at the same time on this machine.'),
  'jobs.cores': liveOption(
    z.number().int().min(1).max(10_000).nullable(),
    null,
    'Cores of a job for which no rule says otherwise; it takes as many slots. null: it is told of one, and may use what others leave.',
  ),
  'jobs.memoryMb': liveOption(
    z.number().int().min(16).nullable(),
    null,
    "Memory of a job for which no rule says otherwise, MiB. null: it is told of its slot's share, and is killed at 90 % of the machine's.",
  ),
  'jobs.walltimeMinutes': liveOption(
    z.number().positive().nullable(),
    null,
    'How long a job may run for which no rule says otherwise. null: for ever.',
  ),
  'jobs.processesMax': liveOption(z.number().int().min(16), 4096, 'Processes and threads of one job.'),
  'jobs.bounds': option(
    z.enum(BOUNDS),
    'cgroup v2',
    'What holds jobs to their memory, cores and processes: this, or the next best that is there of "cgroup v2", "cgroup v1", "prlimit", "none". `status` says which.',
  ),
  'jobs.isolation': option(
    z.enum(['auto', 'required', 'off']),
    'auto',
    'Whether bubblewrap hides the data folder, secrets and other jobs from local jobs. "auto": where it works; elsewhere jobs run\nwithout it, and the node warns. "required": jobs fail where it does not work. "off": jobs can read and change all that the node can.',
  ),
  'jobs.readable': option(
    z.array(absolutePath).max(100),
    [],
    'Paths that every isolated job may read although they are hidden by default, for example a folder in a file source.',
  ),
  'jobs.writable': option(
    z.array(absolutePath).max(100),
    [],
    'Folders and devices that every isolated job may write to, besides its own folder and the temporary folders.',
  ),
  'jobs.hidden': option(
    z.array(absolutePath).max(100),
    [],
    'Further files and folders that isolated jobs must not see, for example snapshots of the data folder.',
  ),
  'jobs.batchSlots': liveOption(
    z.number().int().min(1).max(10_000),
    200,
    'Jobs that Slurm has of this node at a time, waiting or running there. Further ones take their turns here.',
  ),
  'jobs.offload': liveOption(
    z.boolean(),
    false,
    'Whether jobs that would wait here may run at other nodes that lend slots. Their inputs go there: only to institutions of replication.maySendTo.',
  ),
  'jobs.lend': liveOption(
    z.boolean(),
    false,
    "Whether free slots run other nodes' jobs, with this node's tools and rules: only for institutions of replication.mayHoldFrom.",
  ),
  'jobs.lendSlots': liveOption(
    z.number().int().min(1).max(10_000).nullable(),
    null,
    "Slots that other nodes' jobs may have at a time. null: half of jobs.slots, and at least one.",
  ),
  'jobs.queueMax': liveOption(
    z.number().int().min(1),
    100_000,
    'Jobs that may wait; more are refused with a clear message.',
  ),
  'jobs.conf': liveOption(
    z.string().min(1).nullable(),
    null,
    "The path of a job_conf.yml as Galaxy has it: environments, which tool goes where, limits, and this node's `fairness`.\n`galaxy-node config validate` checks it. null: none.",
  ),
  'jobs.tpv': liveOption(
    z.array(z.string().min(1)).max(100),
    [],
    'Paths of files with rules of Total Perspective Vortex (TPV), read after those that jobs.conf names. A later one overrides.',
  ),
  'tools.folders': liveOption(
    z.array(z.string()),
    [],
    'Folders with Galaxy tool wrappers (XML) besides the bundled ones.',
  ),
  'tools.sheds': liveOption(
    z.array(shedAddress).max(100),
    [],
    'Tool Sheds from which administrators may install by the API, as Ephemeris does; their tools run on this machine. Empty: none.\nThe first is also the one that `galaxy-node tool install` asks, instead of the main Tool Shed.',
  ),
  'tools.dataTables': liveOption(
    z.array(absolutePath).max(100),
    [],
    'Paths of the tool_data_table_conf.xml files of another Galaxy or a shared folder. They are read where they are.',
  ),
  'tools.dataManagerFolder': option(
    absolutePath.nullable(),
    null,
    'Where data managers put genomes and indexes. null: tool-data/managed in the data folder.',
  ),
  'tools.environment': option(
    z.string().max(10_000).nullable(),
    null,
    'Shell text that is read before a job, once for each package of the tool that is not on PATH, with {name} and {version}\nreplaced, for example: "module load {name}/{version}". null: none.',
  ),
  'tools.container': option(
    z
      .strictObject({
        engine: z.enum(ENGINES),
        images: z.record(z.string(), z.string()).default({}),
        folder: absolutePath.optional(),
        pull: z.enum(PULLING).optional(),
        readable: z.array(z.string()).default([]),
        network: z.boolean().default(false),
        networkFor: z.array(z.string().max(255)).max(1000).optional(),
        limits: z.boolean().default(true),
        arguments: z.array(z.string().max(1000)).max(100).optional(),
      })
      .nullable(),
    null,
    'A container program for tools whose packages are neither on PATH nor given by tools.environment:\n{engine: podman, images: {samtools: IMAGE}, readable: [/srv/references]}. A wrapper names its own image, else\n`images` does, by package, else it is that of BioContainers: in `folder` for apptainer, among their own for podman and\ndocker. `pull`: what may be fetched: never, named (by a wrapper or `images`; the default), all.\n`readable`: folders that every container may read. `network: true`: containers reach the\nnetwork; `networkFor`: only those of the tools with these ids.\n`limits: false`: no bounds on cores, memory and processes, where the machine cannot set them.\n`arguments`: further arguments for the engine, such as --nv for GPUs. null: none.',
  ),
  'tools.conda': option(
    absolutePath.nullable(),
    null,
    'A conda installation (the folder that has envs) whose environments are named as Galaxy names them, for example\n__samtools@1.20. The node creates its environments there. null: the folder conda in the data folder.',
  ),
  'tools.condaChannels': option(
    z
      .array(z.string().regex(/^[\w/][^\s]*$/, 'must be the name or the address of a channel'))
      .min(1)
      .max(20),
    ['conda-forge', 'bioconda'],
    'The channels from which the node creates conda environments, by priority.',
  ),
  'tools.userTools': liveOption(
    z.enum(['nobody', 'admins', 'everyone']),
    'admins',
    'Who may add tools of their own (GalaxyUserTool) and run them, always confined: by a container, or by bubblewrap.\nWhere registration is open, "everyone" lets any visitor run programs of this machine.',
  ),
  'interactive.enabled': option(
    z.boolean(),
    false,
    'Whether interactive tools (Jupyter and the like) run, in podman. Their pages are served under the address of this node\nand can act as the user who opens them: install only those that you trust.',
  ),
  'interactive.publicUrl': option(
    publicUrl.nullable(),
    null,
    'A second host name of this node, under which it serves interactive tools and proxies nothing.\nAn entrance needs it to serve them at all.',
  ),
  'interactive.walltimeMinutes': liveOption(
    z.number().positive(),
    480,
    'How long an interactive tool may run. A shorter time that holds for its job goes first.',
  ),
  'mail.server': liveOption(
    hostPort.nullable(),
    null,
    'The SMTP server that takes e-mail of this node, HOST:PORT, for example smtp.institute.example:587. With it users get\nlinks to choose a new password, word of finished jobs if they ask for it, and can report failed ones. null: none is sent.',
  ),
  'mail.security': liveOption(
    z.enum(['starttls', 'tls', 'none']),
    'starttls',
    '"starttls": the connection is encrypted before anything is said, or nothing is sent. "tls": from its first byte (port 465).\n"none": in the clear, for a relay on this machine.',
  ),
  'mail.from': liveOption(email.nullable(), null, 'The sender of e-mail of this node.'),
  'mail.user': liveOption(z.string().min(1).max(320).nullable(), null, 'The name to sign in with at the SMTP server.'),
  'mail.passwordFile': liveOption(z.string().min(1).nullable(), null, 'A file that holds the password for it.'),
  'mail.password': liveOption(
    z.string().min(1).max(1024).nullable(),
    null,
    'The password itself, best given as GALAXY_NODE_MAIL_PASSWORD. The file wins.',
    { secret: true },
  ),
  'mail.reportsTo': liveOption(
    email.nullable(),
    null,
    'Who gets the reports that users send about failed datasets. null: nobody.',
  ),
  'client.folder': option(
    z.string().nullable(),
    null,
    "The unpacked Galaxy web client: the folder that contains dist/. null: the node's own copy, fetched at installation or at the first start.",
  ),
  'tours.folder': liveOption(
    z.string().min(1).nullable(),
    null,
    "A folder with interactive tours in YAML, as Galaxy's training material writes them, besides the node's own. null: none.",
  ),
  'network.listen': option(
    z.array(z.string()),
    ['/ip4/0.0.0.0/tcp/0'],
    'libp2p addresses to listen on, as multiaddrs. Used once the node has joined a network.',
  ),
  'network.announce': option(
    z.array(z.string()),
    [],
    'Addresses told to peers instead of those listened on, behind a NAT.',
  ),
  'network.fastLane': option(
    z.boolean(),
    true,
    'Large files travel on TLS connections of their own, to the ports of network.listen. false: they stay inside libp2p, which is slower.',
  ),
  'network.directBytesMin': option(
    z.number().int().nonnegative().nullable(),
    8 * 2 ** 20,
    'Proxied downloads and resumable uploads of this size or more are sent to publicUrl, if the client can follow. null: never.',
  ),
  'network.quietMinutes': liveOption(
    z.number().min(0.01).max(10_080),
    5,
    'Whose own node was away works here meanwhile, and goes back to it when it is well and she has asked for nothing for so many minutes.',
  ),
  'network.heartbeatMs': option(
    z.number().int().min(50).max(60_000),
    1000,
    'How often this node reports to the coordinator, ms.',
  ),
  'replication.copies': liveOption(
    z.number().int().min(1).max(10),
    2,
    'Confirmed holders, other than this node, before data is called safe.',
  ),
  'replication.waitSeconds': liveOption(
    z.number().min(0).max(20),
    5,
    'The longest that the response to a change waits for a second holder to store the change, seconds. 0: responses never wait.',
  ),
  'replication.paused': liveOption(
    z.boolean(),
    false,
    'Stops sending copies of data and of changes: both stay at risk until it is turned off again.',
  ),
  'replication.maxBytesPerSecond': liveOption(
    z.number().int().min(100_000).nullable(),
    null,
    'How fast copies of data and bundles are sent, to all holders together, bytes a second. Changes are small and never wait. null: as fast as it goes.',
  ),
  'replication.busyBytesPerSecond': liveOption(
    z.number().int().min(100_000).nullable(),
    40_000_000,
    'How fast copies of data and bundles are sent for a second after each request of a user, bytes a second, so that answers stay quick. A node that leaves does not keep to it. null: copies do not give way.',
  ),
  'replication.hours': liveOption(
    z.string().regex(HOURS, 'must be like "22:00-06:00"').nullable(),
    null,
    'When further copies are sent, by this machine\'s time, for example "22:00-06:00". What nobody else has yet is sent at any hour. null: always.',
  ),
  'replication.graceMinutes': liveOption(
    z.number().min(0).max(43_200),
    30,
    'How long a holder that does not answer is waited for before its copies are replaced, minutes. They are shown as at risk meanwhile.',
  ),
  'replication.compareHours': liveOption(
    z.number().positive().max(8760),
    24,
    'Each holder is asked about all files that it has confirmed once in so many hours. Those that it lacks are copied again.',
  ),
  'replication.repairBytesPerSecond': liveOption(
    z.number().int().min(100_000).nullable(),
    25_000_000,
    'How fast lost copies are replaced, bytes a second, within replication.maxBytesPerSecond. What nobody else has does not wait for it. null: no cap of its own.',
  ),
  'replication.prefetchBytes': liveOption(
    z.number().int().min(0),
    128 * 2 ** 20,
    "Bytes of a user's recent histories that are fetched when her account moves to this node. 0: files are fetched only on demand.",
  ),
  'replication.mayHoldFrom': liveOption(
    z.array(z.string()).nullable(),
    null,
    "Names of other institutions whose users' data this node may hold, as a copy, as their home or to show what they share. null: all.",
  ),
  'replication.maySendTo': liveOption(
    z.array(z.string()).nullable(),
    null,
    "Names of other institutions that may hold the data of this institution's users, wherever their homes are, and the copies that this node places. null: all. The repository is always one.",
  ),
  'hosting.institutions': liveOption(
    z.array(z.string().max(200)).max(1000).nullable(),
    null,
    'Names of other institutions whose users may have their home at this node. null: all.',
  ),
  'hosting.quotaBytes': liveOption(
    z.number().int().nonnegative().nullable(),
    null,
    'The most that a user of another institution may keep while her home is here. A lower quota of her own institution still applies. null: only that quota.',
  ),
  'network.onTerminate': liveOption(
    z.enum(['away', 'drain']).nullable(),
    null,
    'What SIGTERM does in a network. "away": the node goes for a while, and is back soon (a reboot). "drain": it hands everything over first,\nhowever long that takes. null: "away"; in a data folder that was made before there was a choice, "drain".',
  ),
  'network.gameDay': option(
    z.boolean(),
    false,
    "For test networks only: the coordinator's operator may kill this node, or cut it off for a while.",
  ),
  'network.awayMinutes': liveOption(
    z
      .number()
      .positive()
      .max(24 * 60),
    20,
    'How long a node that goes for a while is away, when nobody says it: so long its copies count at other nodes.',
  ),
  'drain.deadlineMinutes': liveOption(
    z.number().positive(),
    24 * 60,
    'How long a drain may take before it says what is not safe yet.',
  ),
} as const;

export type NodeOptions = OptionValues<typeof NODE_OPTIONS>;

export type LiveNodeOptions = LiveOptions<typeof NODE_OPTIONS>;

export const NODE_ENVIRONMENT_PREFIX = 'GALAXY_NODE_';
