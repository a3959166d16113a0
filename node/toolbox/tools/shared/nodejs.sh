# Usage: nodejs.sh NODEJS SCRIPT ARGUMENT...
# A cluster's machine may lack the Node.js that runs the node, so the one on its PATH is the fallback.
preferred=$1
shift
# These tools use no network, and Node.js would take longer to parse the certificates than to start.
unset NODE_EXTRA_CA_CERTS
if [ -x "$preferred" ]; then exec "$preferred" "$@"; fi
if command -v node >/dev/null 2>&1; then exec node "$@"; fi
echo "This tool needs Node.js, which is neither at $preferred nor on the PATH of the machine that ran the job." \
  "Ask the administrator to install it there, or to route this tool to the node's own machine." >&2
exit 127
