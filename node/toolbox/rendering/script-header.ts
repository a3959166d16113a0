/**
 * The first lines of a wrapper's script. They execute it again under bash if available, since wrappers rely on it
 * (`set -o pipefail`, `<(…)`). A script can thus be started with `sh`, which always exists and suffices for the bundled
 * tools.
 */
export const WRAPPER_SCRIPT_HEADER = `#!/bin/sh
if [ -z "\${BASH_VERSION:-}" ] && [ -f "$0" ] && command -v bash >/dev/null 2>&1; then exec bash "$0"; fi
`;
