# Implements Cut and, with casing=up or casing=lo, Change Case. "columns" is a list such as c1,c3-c5.
# As in Galaxy, empty cells at the end of a line count as missing, and column 0 is the last one.
BEGIN {
  FS = separator
  gsub(/[ \t]/, "", columns)
  parts = split(tolower(columns), part, ",")
  for (i = 1; i <= parts; i++) {
    if (part[i] !~ /^c[0-9]+(-c[0-9]+)?$/) {
      if (part[i] != "") print "Ignored \"" part[i] "\", which names no column." > "/dev/stderr"
      continue
    }
    gsub(/c/, "", part[i])
    last = split(part[i], ends, "-")
    if (ends[last] - ends[1] + count > 5000000) fail("Too many columns are named.")
    for (column = ends[1] + 0; column <= ends[last] + 0; column++) {
      wanted[++count] = column
      is_wanted[column] = 1
      if (column > highest) highest = column
    }
  }
  if (count == 0) fail("No columns were specified: write them as c1,c3 or c2-c4.")
  is_plain_cut = !casing && !(0 in is_wanted)
  first = wanted[1]
}
function fail(message) {
  print message > "/dev/stderr"
  exit 1
}
# Most lines have all the columns, and need no check of each cell.
is_plain_cut && NF >= highest && $highest != "" && !/^#/ {
  line = $first
  for (i = 2; i <= count; i++) line = line "\t" $wanted[i]
  print line
  next
}
{
  width = NF
  while (width > 0 && $width == "") width--
  line = ""
}
casing {
  for (i = 1; i <= width; i++) {
    cell = !(i in is_wanted) ? $i : casing == "up" ? toupper($i) : tolower($i)
    line = i > 1 ? line "\t" cell : cell
  }
  print line
  next
}
!/^#/ {
  for (i = 1; i <= count; i++) {
    column = wanted[i]
    if (column == 0) column = width
    cell = column > 0 && column <= width ? $column : "."
    line = i > 1 ? line "\t" cell : cell
  }
  print line
}
