# Prints the lines of the table "first" whose key is (mode N) or is not (mode V) in the table "second". Both are sorted by
# their keys. Short lines are padded to the width of the first line that is not blank. If "source" is "keyed", the
# first column holds the key, and is not printed.
BEGIN {
  FS = "\t"
  is_keyed = source == "keyed"
  while (width == 0 && (getline line < first) > 0) {
    if (is_keyed) line = substr(line, index(line, "\t") + 1)
    gsub(/^[ \t\r]+|[ \t\r]+$/, "", line)
    width = split(line, cells)
  }
  advance()
}
function advance() {
  more = (getline line < second) > 0
  split(line, cells)
  # Appending "" makes awk compare the keys as text, even if they look like numbers.
  other = cells[field2] ""
}
{
  key = $field1 ""
  while (more && other < key) advance()
  if ((more && other == key) != (mode == "N")) next
  if (is_keyed) $0 = substr($0, length(key) + 2)
  padding = ""
  for (count = NF > 0 ? NF : 1; count < width; count++) padding = padding "\t"
  print $0 padding
}
