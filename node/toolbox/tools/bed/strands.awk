# Fails if no interval of a BED or GFF file has a strand or, with "needs_all", if one has none.
BEGIN { FS = "\t" }
{ column = /^#/ ? 0 : ($2 $3) ~ /^[0-9]+$/ ? 6 : ($4 $5) ~ /^[0-9]+$/ ? 7 : 0 }
!column { next }
$column == "+" || $column == "-" {
  if (needs_all) next
  unstranded = ""
  exit
}
unstranded == "" {
  unstranded = "in column " column ": \"" substr($0, 1, 200) "\""
  if (needs_all) exit
}
END {
  if (unstranded == "") exit
  problem = needs_all ? "An interval has no strand" : "No interval has a strand"
  print problem " (+ or -) " unstranded ". Let the tool ignore strands, or use intervals that have one." > "/dev/stderr"
  exit 1
}
