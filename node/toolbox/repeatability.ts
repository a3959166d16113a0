/**
 * Looks for signs that a job's result depends on more than its command and inputs. Wrappers do not declare that, so
 * the signs are broad: a false alarm only costs a run. Pure.
 */
import type { JsonValue } from '../../protocol/account/entry.js';
import { isObject } from './parameters/data-reference.js';
import type { Tool, ToolParameter } from './tool.js';

const NETWORK =
  /\b(?:https?|s?ftps?|s3|gs|drs|rsync|postgres(?:ql)?|mysql|mongodb):\/\/|\/dev\/(?:tcp|udp)\b|\s--?(?:remote|download|update[-_](?:data|db))\b|\b(?:curl|wget|aria2c|ascp|ssh|scp|sftp|lftp|rsync|rclone|netcat|socat|urllib\d?|urlopen|httpx|aiohttp|http\.client|ftplib|socket|boto3|(?:import|from) requests|Entrez|bioblend|httr2?|RCurl|biomaRt|download\.file|LWP)\b/;
const NETWORK_PROGRAM =
  /^(?:nc|ncat|ftp|telnet|git|svn|dig|host|getent|nslookup|ping|aws|gsutil|psql|mysql|pip3?|conda)$/;
/** Matched against an installed tool's id, name, description and packages. */
const NETWORK_TOPIC =
  /download|fetch|retriev|remote|online|web ?service|sra-?tool|entrez|ncbi-datasets|biomart|kegg|pathview|rnalien|jupyter|curl|wget|requests/i;
const ARCHIVE_TOPIC =
  /\b(?:search|query|get|from)\b.{0,20}\b(?:ENA|EBI|SRA|NCBI|GEO|Ensembl|UniProt|KEGG|PubMed|PubChem|ChEMBL|ChEBI)\b/i;
/** A link in a page, or the name of an XML namespace. */
const MARKUP_LINK = /(?:<a\s[^<>]{0,200}?href|\bxmlns(?::\w+)?)=\\?['"]?https?:\/\//g;
/** A link to a paper or manual within a sentence, or to a Bioconductor guide. A whole text could be an address to fetch. */
const CITED_LINK =
  /(?<=[\w.,:] |\()https?:\/\/(?:[\w-]+\.)?(?:doi\.org|readthedocs\.\w+|wikipedia\.org)\/|\bhttps?:\/\/(?:www\.)?bioconductor\.org\/packages\/[\w.]+\/bioc\/(?!src|bin)/g;
/** A reading of the clock that times the run for a report, which then has the times of the original run. */
const STOPWATCH =
  /\b(?:time_?(?:start|end)|(?:start|end)_?time)\s*(?:=|<-)\s*(?:as\.character\()?(?:Sys|time)\.time\(\)\)?[ \t]*$/gim;
/** Every triple-quoted text is matched, so that the end of one is not taken for the start of a docstring. */
const TRIPLE_QUOTED = /("""|''')[\s\S]*?\1/g;
const BEFORE_DOCSTRING = /(?:^|:[ \t]*\n)\s*[ru]?$/;

/** What no seed makes repeatable. */
const ENTROPY = [
  // The shell's sources.
  /\/dev\/u?random|\$\{?(?:S?RANDOM|SECONDS|EPOCH\w+|BASHPID|PPID|HOSTNAME|USER)\b|\$\$/,
  // Programs and options, also where another program starts them.
  /\b(?:shuf|uuidgen)\b|--non-?deterministic|\bdate\s+['"]?\+%|"date"\s*\||\bsystem\(\s*['"]date\b/,
  /\bsort\b[^|;&\n]{0,200}\s-(?:[a-zA-Z]*R|k\s?['"]?[\d.,a-z]+R|-random|-sort=random)/,
  // A listing with more than names, which shows or sorts by times and owners.
  /\bls\s+(?:-[1aAdp]+\s+)*-[1aAdp]*[^1aAdp\s]/,
  // Libraries' random numbers.
  /\b(?:urandom|SystemRandom|uuid[14]|getpid|(?:import|from) secrets)\b/,
  /\b(?:srand|seed|default_rng)\(\s*(?:\)|None|NULL)/,
  /\b(?:srand|seed|default_rng|random_state) ?[(=][^\n,)]{0,60}time/i,
  // Libraries' clocks.
  /\b(?:(?:sys|local|gm|strf)time|Sys\.(?:time|Date)|time\.c?time(?:_ns)?|from time import|new Date)\b/,
  /\.(?:now|utcnow|today)\(/,
];
const VARYING_PROGRAM = /^(?:shuf|date|uuidgen|mcookie|openssl|hostname|uname|whoami|id|nproc|printenv|stat|ps|df)$/;
const CHANCE = /\b(?:random\w*|shuffle\w*|s?rand[n]?|rnorm|runif)\b|\b(?:sample|set\.seed|default_rng)\(/i;
const CHANCE_TOPIC =
  /random|shuffl|(?:sub|down|re)-?sampl|bootstrap|permut|stochastic|monte.carlo|mcmc|rarefa|\bsimulat|nmds|t-?sne|k-?means/i;
/** Matched against the label of a number or switch that the job has set. */
const CHANCE_LABEL = /\brandom|permutation|bootstrap|(?:sub|down|re)-?sampl/i;
const LITERAL_SEED = /(?:seed|srand|random[_-]state|default_rng)[\s(='"]{1,4}[1-9]/i;
/** Leaves out the seeds of aligners, as in `seed_length`. */
const SEED_NAME = /^(?:\w*_|rand(?:om)?|rng)?seed(?:_?val(?:ue)?)?$|random_state/i;
const SEED_LABEL = /(?:random|RNG)\b.*\bseed|\bseed\b.*\b(?:random|RNG)/i;
/** How a form says that a run without a seed of its own gets a new one. */
const FRESH_SEED =
  /\b(?:clock|time|different|auto\w*|generated?|chosen?|picked|no seed|unseeded)\b|\b0\b[^.]{0,40}\b(?:random|none|disabl)/i;

export interface InspectedJob {
  tool: Pick<Tool, 'id' | 'name' | 'description' | 'requirements' | 'inputs' | 'bundled'>;
  state: JsonValue;
  /** The rendered command and files and, for an installed tool, its scripts. */
  code: string;
  programs: readonly string[];
  /** Whether the wrapper's template draws a seed where one is needed, so that its command shows any use of chance. */
  drawsSeeds?: boolean | undefined;
}

/** Removes the links in a script that it cannot fetch, because they are in docstrings or meant for a reader. */
export function withoutShownLinks(script: string): string {
  const isDocstring = (start: number) => BEFORE_DOCSTRING.test(script.slice(Math.max(0, start - 200), start));
  return withoutMarkupLinks(script)
    .replace(TRIPLE_QUOTED, (text, _, start) => (isDocstring(start) ? text.replaceAll('://', ' ') : text))
    .replace(CITED_LINK, '');
}

export function withoutMarkupLinks(text: string): string {
  return text.replace(MARKUP_LINK, '');
}

export function mayUseNetwork({ tool, code, programs }: InspectedJob): boolean {
  if (NETWORK.test(code) || programs.some((one) => NETWORK_PROGRAM.test(one))) return true;
  return NETWORK_TOPIC.test(getTopic(tool)) || ARCHIVE_TOPIC.test(getTopic(tool));
}

export function mayVaryBetweenRuns({ tool, state, code, programs, drawsSeeds }: InspectedJob): boolean {
  const untimed = code.replace(STOPWATCH, '');
  if (ENTROPY.some((sign) => sign.test(untimed)) || programs.some((one) => VARYING_PROGRAM.test(one))) return true;
  const fields = listFields(tool.inputs, state);
  // The bundled tools hide their seed only together with the random step.
  const seeds = fields.filter((field) => isSeed(field) && (field.isUsed || !(tool.bundled || hasFixedDefault(field))));
  // Many programs take 0 or -1 as the request to choose a seed. Those of the bundled tools do not.
  if (seeds.length > 0 && drawsSeeds)
    return CHANCE.test(code) || seeds.some(({ value }) => value !== '' && Number(value) <= 0);
  const isSet = ({ value: seed }: FormField) =>
    tool.bundled ? seed !== '' : Number(seed) > 0 && new RegExp(`(?<![\\w.])(?:-\\w)?${Number(seed)}\\b`).test(code);
  if (seeds.length > 0) return !seeds.every(isSet);
  // In a bundled tool's command, such a text could only be a user's.
  if (tool.bundled) return CHANCE.test(code);
  const hasSign = CHANCE.test(code) || CHANCE_TOPIC.test(getTopic(tool)) || fields.some(asksForChance);
  return hasSign && !LITERAL_SEED.test(code);
}

/** The signs of `ENTROPY` that a command shows if it only writes down when or where it ran. */
const STAMP =
  /\bdate\s+['"]?\+%|\$\{?(?:SECONDS|EPOCH\w+|HOSTNAME|USER)\b|(?<=[`(;&|]\s*|^\s*)(?:date|hostname|uname)\b/gm;

/**
 * Whether a finished job may have used chance, and not merely the clock. `code` is its command. `wasVarying` is the
 * verdict on its run, which also saw the tool's scripts.
 */
export function mayDrawRandomNumbers(job: Omit<InspectedJob, 'programs'>, wasVarying: boolean): boolean {
  const code = job.code.replace(STAMP, '');
  return (wasVarying && code === job.code) || mayVaryBetweenRuns({ ...job, code, programs: [] });
}

function getTopic({ id, name, description, requirements, bundled }: InspectedJob['tool']): string {
  return bundled ? '' : [id, name, description, ...requirements.map((one) => one.name)].join(' ');
}

interface FormField {
  parameter: ToolParameter;
  /** Whether it is in a part of the form that the job uses. */
  isUsed: boolean;
  value: string;
  /** The names and labels of the choices under which it appears. */
  choices: string;
}

function listFields(parameters: readonly ToolParameter[], state: JsonValue | undefined, choices = ''): FormField[] {
  const values = state !== undefined && isObject(state) ? state : {};
  return parameters.flatMap((parameter) => {
    const { name, test, inputs, cases } = parameter;
    const value = values[name];
    const inner = cases?.flatMap((one) => one.inputs) ?? inputs;
    if (inner === undefined)
      return { parameter, isUsed: value !== undefined, value: String(value ?? '').trim(), choices };
    const within = test ? `${choices} ${name} ${test.name} ${test.label}` : choices;
    return [value].flat().flatMap((group) => listFields(inner, group, within));
  });
}

function isSeed({ parameter: { name, type, label } }: FormField): boolean {
  return ['integer', 'float', 'text'].includes(type) && (SEED_NAME.test(name) || SEED_LABEL.test(label));
}

/**
 * Whether a seed among unused advanced options shows the program's own default, as in Bowtie2. A choice about seeds
 * or chance means that the user has asked for none.
 */
function hasFixedDefault({ parameter: { value, label, help }, choices }: FormField): boolean {
  return /^\d+$/.test(String(value)) && !FRESH_SEED.test(`${label} ${help}`) && !/seed|random|reproduc/i.test(choices);
}

function asksForChance({ parameter: { type, label }, value }: FormField): boolean {
  return (type === 'boolean' ? value === 'true' : type !== 'data' && Number(value) > 0) && CHANCE_LABEL.test(label);
}
