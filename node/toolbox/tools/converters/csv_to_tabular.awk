# Converts CSV to tab-separated columns. Quoted fields may contain commas, doubled quotes and line breaks. Tabs and line
# breaks in a field become spaces. If the first line has semicolons and no comma, the separator is a semicolon.
BEGIN { quote = "\""; comma = ","; begins = 1 }
NR == 1 {
  sub(/^\357\273\277/, "")
  if (index($0, ",") == 0 && index($0, ";") > 0) comma = ";"
}
{ sub(/\r$/, "") }
!open && index($0, quote) == 0 {
  gsub(/\t/, " ")
  gsub(comma, "\t")
  print
  next
}
{
  text = $0
  # A quoted field continues from the previous line.
  if (open) line = line " "
  while (text != "") {
    if (open) {
      at = index(text, quote)
      if (at == 0) { line = line plain(text); text = ""; break }
      line = line plain(substr(text, 1, at - 1))
      text = substr(text, at + 1)
      if (substr(text, 1, 1) == quote) { line = line quote; text = substr(text, 2) } else open = 0
    } else if (begins && substr(text, 1, 1) == quote) {
      open = 1
      text = substr(text, 2)
    } else {
      at = index(text, comma)
      if (at == 0) { line = line plain(text); text = ""; break }
      line = line plain(substr(text, 1, at - 1)) "\t"
      text = substr(text, at + 1)
      begins = 1
      continue
    }
    begins = 0
  }
  if (!open) { print line; line = "" }
  begins = !open
}
END { if (open) { print "A quoted field that begins in the last lines has no end." > "/dev/stderr"; exit 1 } }
function plain(part) { gsub(/\t/, " ", part); return part }
