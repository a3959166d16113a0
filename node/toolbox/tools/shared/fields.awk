# Splits lines for Cut, Change Case and Count, whose own rules follow. The pattern "separator" is what the form calls
# "separator_name". The job fails if no data line has the number of columns in "needed"; see count_short_line().
BEGIN { FS = separator; is_csv = separator == "," }
is_csv && /"/ { split_quoted() }
END {
  if (failed) exit 1
  if (short_lines && short_lines + other_lines == NR)
    fail("No line has " needed " columns that are delimited by " separator_name ". Correct the columns or the delimiter.")
}
function fail(message) {
  print message > "/dev/stderr"
  failed = 1
  exit 1
}
# Call this at least for each line with fewer columns than are needed, and for each comment.
function count_short_line() {
  if ($0 == "" || /^#/) other_lines++
  else if (NF < needed) short_lines++
}
# Splits a line of CSV, in which a quoted field may contain commas and doubled quotes.
function split_quoted(   rest, count, size, i) {
  rest = $0 ","
  if (rest ~ /^#/) return
  for (count = 0; rest != ""; rest = substr(rest, size + 1)) {
    if (match(rest, /^"([^"]|"")*",/)) {
      size = RLENGTH
      fields[++count] = substr(rest, 2, size - 3)
      gsub(/""/, "\"", fields[count])
      gsub(/\t/, " ", fields[count])
    } else if (rest ~ /^"([^"]|"")*$/) {
      fail("A quoted field in line " NR " does not end there. Convert the dataset to tabular, and choose the delimiter Tab.")
    } else {
      size = index(rest, ",")
      fields[++count] = substr(rest, 1, size - 1)
    }
  }
  $0 = ""
  for (i = 1; i <= count; i++) $i = fields[i]
}
