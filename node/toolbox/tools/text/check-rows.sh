# Usage: check-rows.sh FILE FILE. Fails if one table is longer than the other by just its empty rows. The other tools leave
# out a spreadsheet's empty rows, so the shorter table may be their result, which would be shifted against its source.
set -e
export LC_ALL=C

count() { grep -a -c -e "$1" -- "$2" || [ $? -eq 1 ]; }

longer=$1 place=first rows=$(count '' "$2") longer_rows=$(count '' "$1")
[ "$rows" -ne "$longer_rows" ] || exit 0
if [ "$rows" -gt "$longer_rows" ]; then longer=$2 place=second rows=$longer_rows; fi
[ "$(count '[^[:blank:]]' "$longer")" -eq "$rows" ] || exit 0
# In a single column, an empty row is a missing value, which no tool leaves out.
awk -v place="$place" '
  /\t/ { has_columns = 1 }
  !/[^ \t]/ { if (!empty) empty = NR; next }
  empty && has_columns {
    print "The " place " dataset has empty rows, such as line " empty ", and the other is shorter by as many. It is not clear which rows belong together. Remove the empty rows with Select, or give both datasets the same rows." > "/dev/stderr"
    exit 1
  }' "$longer"
