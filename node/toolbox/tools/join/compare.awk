# Prints the lines of the table "first" whose key is (mode N) or is not (mode V) in the table "second". Both are sorted by
# their keys. Short lines are padded to the width of the first line that is not blank.
BEGIN {
  FS = "\t"
  while (width == 0 && (getline line < first) > 0) {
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
  padding = ""
  for (count = NF > 0 ? NF : 1; count < width; count++) padding = padding "\t"
  print $0 padding
}
