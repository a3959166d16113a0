# Implements Cut and, with casing=up or casing=lo, Change Case, after fields.awk. "columns" is a list such as c1,c3-c5.
# As in Galaxy, Cut counts empty cells at the end of a line as missing, and column 0 is the last one.
BEGIN {
  gsub(/[ \t]/, "", columns)
  parts = split(tolower(columns), part, ",")
  for (i = 1; i <= parts; i++) {
    if (part[i] == "") continue
    numbers = part[i]
    gsub(/c/, "", numbers)
    last = split(numbers, ends, "-")
    if (part[i] !~ /^c[0-9]+(-c[0-9]+)?$/ || ends[last] + 0 < ends[1] + 0) {
      if (unknown == "") unknown = part[i]
      continue
    }
    if (ends[last] - ends[1] + count > 5000000) fail("Too many columns are named.")
    for (column = ends[1] + 0; column <= ends[last] + 0; column++) {
      wanted[++count] = column
      is_wanted[column] = 1
      if (column > highest) highest = column
      if (count == 1 || column < needed) needed = column
    }
  }
  if (count == 0) fail("No columns were specified: write them as c1,c3 or c2-c4.")
  if (unknown != "") fail("\"" unknown "\" names no column: write columns as c1,c3 or c2-c4.")
  # A column that no line has is a way to add dots. If no line is split at all, the delimiter is wrong.
  if (!casing && highest > 1 && needed < 2) needed = 2
  is_plain_cut = !casing && !(0 in is_wanted)
  first = wanted[1]
}
# Most lines have all the columns, and need no check of each cell.
is_plain_cut && NF >= highest && $highest != "" && !/^#/ {
  line = $first
  for (i = 2; i <= count; i++) line = line "\t" $wanted[i]
  print line
  next
}
{
  count_short_line()
  width = NF
  while (width > 0 && $width == "" && (!casing || separator_name == "white space")) width--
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
