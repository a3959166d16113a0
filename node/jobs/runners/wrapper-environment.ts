/**
 * What wrappers expect of Galaxy's jobs: a UTF-8 locale, no Python warnings, and a `python` command. The locale and the
 * command are chosen by shell code, because a container or a cluster's machine has others than the node.
 */
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';

/** The empty values replace those of an image or a cluster, and leave the choice to `buildWrapperPrelude`. */
export const WRAPPER_JOB_VARIABLES = { LC_ALL: '', LANG: '', PYTHONWARNINGS: 'ignore' };

/** A script, because Python would not find its virtual environment through a link. */
export function buildAliasScript(program: string): string {
  return `#!/bin/sh\nexec ${quoteForShell(program)} "$@"\n`;
}

/** Defines a shell function that tests whether the locale `$1` exists and uses UTF-8. It starts a program. */
export const UTF8_TEST_FUNCTION = `galaxy_is_utf8() {
  if command -v bash; then LC_ALL=$1 bash --norc -c '[ "\${#0}" = 1 ]' é
  else [ "$(printf é | LC_ALL=$1 wc -m)" -eq 1 ]; fi
} >/dev/null 2>&1`;

/**
 * Never names a missing locale, of which Perl and R warn on standard error. LC_ALL stays unset, so that a command's own
 * LANG or LC_CTYPE has an effect. A language's locale only gives the encoding, as it may have a decimal comma.
 */
const CHOOSE_LOCALE = `[ -n "\${LC_ALL:-}" ] || unset LC_ALL
[ -n "\${LANG:-}" ] || unset LANG
if [ -z "\${LC_ALL:-}\${LANG:-}" ]; then
  export LC_COLLATE="\${LC_COLLATE:-C}"
  if galaxy_is_utf8 C.UTF-8; then export LANG=C.UTF-8
  elif [ -z "\${LC_CTYPE:-}" ]; then
    for galaxy_locale in en_US.UTF-8 $(locale -a 2>/dev/null | grep -i 'utf-*8' 2>/dev/null); do
      if galaxy_is_utf8 "$galaxy_locale"; then export LC_CTYPE="$galaxy_locale"; break; fi
    done
  fi
fi`;

/**
 * Builds the shell code that runs after all set-up code, and supplies only what is still missing. With `hasUtf8Locale`
 * (machine-probe.ts), it starts no program.
 */
export function buildWrapperPrelude(
  commandsFolder: string,
  hasRenamedPrograms: boolean,
  hasUtf8Locale = false,
): string {
  const isNeeded = hasRenamedPrograms ? 'true' : '! command -v python && command -v python3';
  const folder = quoteForShell(commandsFolder);
  const writeAlias = `printf %s ${quoteForShell(buildAliasScript('python3'))} >${folder}/python`;
  // The folder is missing if the machine had a `python` that has since been removed, or that is hidden from the job.
  return `${hasUtf8Locale ? 'galaxy_is_utf8() { :; }' : UTF8_TEST_FUNCTION}
${CHOOSE_LOCALE}
if ${isNeeded}; then
  [ -d ${folder} ] || { command -p mkdir ${folder} && ${writeAlias} && command -p chmod 700 ${folder}/python; }
  export PATH="$PATH":${folder}
fi >/dev/null 2>&1`;
}

/** Builds the shell code that chooses the C locale if `marker` exists. The start of a run is prepared before that is known. */
export function buildByteLocaleChoice(marker: string): string {
  return `[ ! -e ${quoteForShell(marker)} ] || export LC_ALL=C`;
}
