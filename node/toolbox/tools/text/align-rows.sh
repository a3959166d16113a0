# Usage: align-rows.sh FILE FILE. Removes the empty rows of the longer file, if it then has as many as the other. The
# other tools leave out a spreadsheet's empty rows, so their result would otherwise be shifted against its source.
set -e
export LC_ALL=C
filled='[^[:blank:]]'

count() { grep -a -c -e "$1" -- "$2" || [ $? -eq 1 ]; }

longer=$1 rows=$(count '' "$2") longer_rows=$(count '' "$1")
[ "$rows" -ne "$longer_rows" ] || exit 0
if [ "$rows" -gt "$longer_rows" ]; then longer=$2 rows=$longer_rows; fi
if [ "$rows" -gt 0 ] && [ "$(count "$filled" "$longer")" -eq "$rows" ]; then
  grep -a -e "$filled" -- "$longer" > filled.tmp
  mv filled.tmp "$longer"
fi
