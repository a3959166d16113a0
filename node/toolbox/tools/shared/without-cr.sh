# Usage: without-cr.sh INPUT RESULT. Gives RESULT the lines of INPUT without the CR of Windows line endings. If there is
# none, RESULT is a link.
set -e
export LC_ALL=C
if grep -a -q -F "$(printf '\r')" -- "$1"; then awk '{ sub(/\r$/, ""); print }' < "$1" > "$2"; else ln -s -- "$1" "$2"; fi
