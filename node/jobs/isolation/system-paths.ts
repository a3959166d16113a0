/**
 * The parts of the operating system that a sandbox shows. Each list has shell patterns, with `*` only in the last name,
 * so that a cluster's machine can expand them too.
 *
 * /etc, /opt, /var and /run are listed entry by entry, because servers keep their data, secrets and sockets there.
 */
import { readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { NETWORK_SETTINGS } from '../../toolbox/requirements/conda-sandbox.js';

const below = (folder: string, names: string) => names.split(' ').map((name) => `${folder}/${name}`);

/** Folders on some systems, and links into /usr on others. */
export const SYSTEM_FOLDERS = ['/usr', '/bin', '/sbin', '/lib', '/lib32', '/lib64', '/libx32'];

/** What every sandbox needs to start programs. */
export const BASIC_SETTINGS = below('/etc', 'R alternatives fonts java* ld.so.cache localtime perl');

/** What the programs of distributions read besides. None of it says anything about the machine's owner. */
export const PROGRAM_SETTINGS = [
  ...below('/etc', 'fastqc ghostscript ImageMagick* locale.alias magic magic.mime matplotlibrc mime.types os-release'),
  ...below('/etc', 'papersize protocols python* services snpeff ssl/openssl.cnf texmf timezone'),
  ...below('/var', 'cache/fontconfig lib/ghostscript lib/texmf'),
];

const NAME_SERVICES = [
  ...below('/etc', 'passwd group hostname host.conf gai.conf gnutls pki/tls/*.cnf pki/tls/cert.pem pki/java'),
  ...below('/run', 'nscd systemd/resolve systemd/userdb'),
  ...below('/var/lib', 'ca-certificates sss/mc sss/pipes/nss'),
];
const ACCELERATORS = [
  '/sys',
  ...below('/etc', 'OpenCL glvnd vulkan nvidia libibverbs.d rdma openmpi* ucx'),
  ...below('/opt', 'amdgpu cuda* nvidia rocm*'),
  ...below('/run', 'nvidia-persistenced opengl-driver'),
];
/** Stores of software, and the settings of shells and module systems. CernVM-FS also serves reference data. */
const SOFTWARE = [
  ...['/cvmfs', '/gnu/store', '/nix/store', '/run/current-system'],
  ...below('/etc', 'ld.so.conf* profile profile.d environment-modules lmod modulefiles debian_version redhat-release'),
];

/** What an isolated job sees of the system. Unlike a volunteer's, it keeps the network, the user's name and the GPUs. */
export const ISOLATED_JOB_SYSTEM_PATHS = [
  ...SYSTEM_FOLDERS,
  ...BASIC_SETTINGS,
  ...PROGRAM_SETTINGS,
  ...NETWORK_SETTINGS,
  ...NAME_SERVICES,
  ...ACCELERATORS,
  ...SOFTWARE,
];

/** Replaces each pattern that has a `*` with this machine's matching paths. The other paths may not exist. */
export function expandSystemPaths(patterns: readonly string[]): string[] {
  const listings = new Map<string, string[]>();
  return patterns.flatMap((pattern) => {
    const [start = '', end] = basename(pattern).split('*');
    if (end === undefined) return pattern;
    const folder = dirname(pattern);
    const names = listings.get(folder) ?? listNames(folder);
    listings.set(folder, names);
    return names.filter((name) => name.startsWith(start) && name.endsWith(end)).map((name) => join(folder, name));
  });
}

function listNames(folder: string): string[] {
  try {
    return readdirSync(folder).sort();
  } catch {
    // A job could not read such a folder either.
    return [];
  }
}
