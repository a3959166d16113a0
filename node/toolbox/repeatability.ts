/**
 * Looks for signs that a job's result depends on more than its command and inputs. Wrappers do not declare that, so
 * the signs are broad: a false alarm only costs a run. Pure.
 */
import type { JsonValue } from '../../protocol/account/entry.js';
import { isObject } from './parameters/data-reference.js';
import type { Tool, ToolParameter } from './tool.js';

const NETWORK =
  /\b(?:https?|s?ftps?|s3|gs|drs|rsync|postgres(?:ql)?|mysql|mongodb):\/\/|\/dev\/(?:tcp|udp)\b|\s--?remote\b|\b(?:curl|wget|aria2c|ascp|ssh|scp|sftp|lftp|rsync|rclone|netcat|socat|urllib\d?|urlopen|httpx|aiohttp|http\.client|ftplib|socket|boto3|(?:import|from) requests|Entrez|bioblend|httr2?|RCurl|biomaRt|download\.file|LWP)\b/;
const NETWORK_PROGRAM =
  /^(?:nc|ncat|ftp|telnet|git|svn|dig|host|getent|nslookup|ping|aws|gsutil|psql|mysql|pip3?|conda)$/;
/** Matched against an installed tool's id, name, description and packages. */
const NETWORK_TOPIC =
  /download|fetch|retriev|remote|online|web ?service|sra-?tool|entrez|ncbi-datasets|biomart|curl|wget|requests/i;

/** What no seed makes repeatable. */
const ENTROPY = [
  // The shell's sources.
  /\/dev\/u?random|\$\{?(?:S?RANDOM|SECONDS|EPOCH\w+|BASHPID|PPID|HOSTNAME|USER)\b|\$\$/,
  // Programs and options, also where another program starts them.
  /\b(?:shuf|uuidgen)\b|--non-?deterministic|\bdate\s+['"]?\+%|"date"\s*\||\bsystem\(\s*['"]date\b/,
  /\bsort\b[^|;&\n]{0,200}\s-(?:[a-zA-Z]*R|k\s?['"]?[\d.,a-z]+R|-random|-sort=random)/,
  // Libraries' random numbers.
  /\b(?:urandom|SystemRandom|uuid[14]|getpid|(?:import|from) secrets)\b/,
  /\b(?:srand|seed|default_rng)\(\s*(?:\)|None|NULL|time)/,
  // Libraries' clocks.
  /\b(?:(?:sys|local|gm|strf)time|Sys\.(?:time|Date)|time\.c?time(?:_ns)?|from time import|new Date)\b/,
  /\.(?:now|utcnow|today)\(/,
];
const VARYING_PROGRAM =
  /^(?:shuf|date|uuidgen|mcookie|openssl|hostname|uname|whoami|id|pwd|nproc|printenv|ls|stat|ps|df)$/;
const CHANCE = /\b(?:random\w*|shuffle\w*|s?rand[n]?|rnorm|runif)\b|\bsample\(/i;
const CHANCE_TOPIC =
  /random|shuffl|(?:sub|down|re)-?sampl|bootstrap|permut|stochastic|monte.carlo|mcmc|rarefa|\bsimulat/i;
const LITERAL_SEED = /(?:seed|srand|random[_-]state|default_rng)[\s(='"]{1,4}[1-9]/i;
/** Leaves out the seeds of aligners, as in `seed_length`. */
const SEED_NAME = /^(?:\w*_|rand(?:om)?|rng)?seed(?:_?val(?:ue)?)?$|random_state/i;
const SEED_LABEL = /(?:random|RNG)\b.*\bseed|\bseed\b.*\b(?:random|RNG)/i;

export interface InspectedJob {
  tool: Pick<Tool, 'id' | 'name' | 'description' | 'requirements' | 'inputs' | 'bundled'>;
  state: JsonValue;
  /** The rendered command and files and, for an installed tool, its scripts. */
  code: string;
  programs: readonly string[];
}

export function mayUseNetwork({ tool, code, programs }: InspectedJob): boolean {
  return NETWORK.test(code) || programs.some((one) => NETWORK_PROGRAM.test(one)) || NETWORK_TOPIC.test(getTopic(tool));
}

export function mayVaryBetweenRuns({ tool, state, code, programs }: InspectedJob): boolean {
  if (ENTROPY.some((sign) => sign.test(code)) || programs.some((one) => VARYING_PROGRAM.test(one))) return true;
  // The bundled tools hide their seed only together with the random step.
  const seeds = listSeeds(tool.inputs, state).filter((seed) => seed !== undefined || !tool.bundled);
  // Many programs take 0 or -1 as the request to choose a seed. Those of the bundled tools do not.
  const isUsed = (seed = '') =>
    tool.bundled ? seed !== '' : Number(seed) > 0 && new RegExp(`(?<![\\w.])(?:-\\w)?${Number(seed)}\\b`).test(code);
  if (seeds.length > 0) return !seeds.every((seed) => isUsed(seed));
  // In a bundled tool's command, such a text could only be a user's.
  const hasLiteralSeed = !tool.bundled && LITERAL_SEED.test(code);
  return (CHANCE.test(code) || CHANCE_TOPIC.test(getTopic(tool))) && !hasLiteralSeed;
}

function getTopic({ id, name, description, requirements, bundled }: InspectedJob['tool']): string {
  return bundled ? '' : [id, name, description, ...requirements.map((one) => one.name)].join(' ');
}

/** Lists the values of a tool's seeds, with undefined for one in a part of the form that the job does not use. */
function listSeeds(parameters: readonly ToolParameter[], state: JsonValue | undefined): (string | undefined)[] {
  const values = state !== undefined && isObject(state) ? state : {};
  return parameters.flatMap(({ name, type, label, inputs, cases }) => {
    const value = values[name];
    const inner = cases?.flatMap((one) => one.inputs) ?? inputs;
    if (inner) return [value].flat().flatMap((group) => listSeeds(inner, group));
    const isSeed = ['integer', 'float', 'text'].includes(type) && (SEED_NAME.test(name) || SEED_LABEL.test(label));
    return isSeed ? [value === undefined ? undefined : String(value ?? '').trim()] : [];
  });
}
