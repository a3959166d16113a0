/**
 * Recognises jobs that probably need a network, which a volunteer's sandbox lacks. Wrappers do not declare that, so
 * these are guesses. A wrong guess only keeps a job at a node, and a missed job that fails runs again at one.
 */
import type { JobRecord } from '../../../protocol/account/records.js';
import { listSelectedTexts } from '../../../protocol/account/url-secrets.js';
import type { Tool } from '../../toolbox/tool.js';

const URL_START = /\b(?:https?|s?ftps?|s3|gs|rsync|drs):\/\/(?!www\.w3\.org\/)/i;
const COMMENT_LINE = /^[ \t]*#.*$/gm;
/** How much text on each side of a URL's start shows what the URL is for. */
const URL_CONTEXT_CHARS = 200;
/** Limits the time that one command takes. A job with more URLs stays at a node. */
const CITED_URLS_MAX = 200;
/** The DOIs of Zenodo, figshare and Dryad are left out, because they name data. */
const PUBLICATION_URL =
  /^https?:\/\/(?:www\.|dx\.)?(?:doi\.org\/(?!10\.(?:5281|6084|5061)\/)|(?:arxiv|biorxiv|medrxiv|orcid|creativecommons)\.org\/|pubmed\.ncbi\.|ncbi\.nlm\.nih\.gov\/(?:pubmed|pmc)\/)/i;
/** What precedes a URL that is meant for a reader. */
const BEFORE_CITED_URL = [
  // A comment. After a quote or an operator, its sign was probably a part of an argument.
  /\s(?:#+|\/\/)\s[^\n'"&|;]*$/,
  /\n[ \t]*(?:\/\/|[%;*]\s)[^\n]*$/,
  /<!--[^>]*$|\s\/\*+\s[^*]*$/,
  // A link or a namespace.
  /(?:\b(?:href|xmlns(?::\w+)?)=\\?["']?|\]\(|\\(?:url|href)\{)$/,
  // A sentence, or the value of a key.
  /(?<![\w./-])(?:cite|citations?|see|homepage|documentation|licen[cs]e)(?:_url)?["']?[\s:=]+["']?[^\n'"&|;]*$/i,
];

const DOWNLOAD_PROGRAMS = [
  ...['curl', 'wget', 'aria2c', 'axel', 'lftp', 'sftp', 'scp', 'ssh', 'ascp', 'rclone', 'gsutil', 's3cmd', 'iget'],
  ...['prefetch', 'fastq-dump', 'fasterq-dump', 'sam-dump', 'esearch', 'efetch', 'elink', 'esummary', 'pyega3'],
  ...['ncbi-genome-download', 'ncbi-acc-download', 'enaDataGet', 'enaGroupGet', 'gdc-client', 'update_blastdb.pl'],
  ...[
    'datasets download',
    'datasets summary',
    'git clone',
    'aws s3',
    'pip install',
    'conda install',
    'snpEff download',
  ],
];
const DOWNLOAD_COMMAND = new RegExp(
  String.raw`(?<![\w.-])(?:${DOWNLOAD_PROGRAMS.join('|').replaceAll('.', '\\.')})(?=['"]?\s)`,
);
/** Calls in embedded Python, R and Perl, and BLAST's option for searching at NCBI. */
const DOWNLOAD_CALL =
  /\b(?:urlopen|urlretrieve|requests\.(?:get|post)|Entrez\.e[a-z]+|download\.file|install\.packages|useMart|useEnsembl|getGEO|AnnotationHub)(?=\()|\bLWP::[A-Z]\w{0,20}|(?<=\s)-remote(?=\s|$)/;

/** Packages whose purpose is to download. They reveal what a wrapper's own scripts do, which the command does not. */
const DOWNLOAD_PACKAGES = new Set([
  ...['curl', 'wget', 'aria2', 'requests', 'boto3', 'awscli', 'rclone', 'bioblend', 'omero-py', 'pyega3', 'pysradb'],
  ...['sra-tools', 'entrez-direct', 'ncbi-datasets-cli', 'ncbi-genome-download', 'ncbi-acc-download'],
  ...['bioconductor-biomart', 'bioconductor-geoquery', 'bioconductor-annotationhub'],
]);

/**
 * Returns why a job must stay at a node because it probably needs a network, as a lower-case clause. `commandLine` may
 * include the rendered config files.
 */
export function checkJobFitsVolunteer(tool: Tool, job: JobRecord, commandLine: string): string | undefined {
  const sign = findSignOfNetworkUse(tool, job, commandLine.replace(COMMENT_LINE, ''));
  return sign && `${sign}, and jobs on volunteers have no network`;
}

function findSignOfNetworkUse(tool: Tool, job: JobRecord, command: string): string | undefined {
  if (tool.action === 'source' || tool.action === 'export' || tool.credentials || tool.entryPoints)
    return 'the tool connects to other services';
  if (listSelectedTexts(job.params, true, (text) => URL_START.test(text)).length > 0) return 'a parameter has a URL';
  const program =
    (DOWNLOAD_COMMAND.exec(command) ?? DOWNLOAD_CALL.exec(command))?.[0] ??
    tool.requirements.find(({ name }) => DOWNLOAD_PACKAGES.has(name.toLowerCase()))?.name;
  if (program !== undefined) return `the tool uses ${program}`;
  return hasDownloadUrl(command) ? 'the command has a URL' : undefined;
}

function hasDownloadUrl(command: string): boolean {
  let count = 0;
  for (const { index } of command.matchAll(new RegExp(URL_START, 'gi'))) {
    if (++count > CITED_URLS_MAX) return true;
    if (PUBLICATION_URL.test(command.slice(index, index + URL_CONTEXT_CHARS))) continue;
    const before = command.slice(Math.max(0, index - URL_CONTEXT_CHARS), index);
    if (!BEFORE_CITED_URL.some((pattern) => pattern.test(before))) return true;
  }
  return false;
}
