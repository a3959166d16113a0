# Implements Count, after fields.awk. "columns" is a list such as 3,1. Values are joined by "joint" in the order of the
# file, without the spaces at their end.
BEGIN {
  parts = split(columns, part, ",")
  for (i = 1; i <= parts; i++) {
    is_wanted[part[i] + 0] = 1
    if (part[i] + 0 > highest) highest = part[i] + 0
  }
  for (column = 1; column <= highest; column++) if (column in is_wanted) wanted[++count] = column
  first = wanted[1]
  needed = highest > 1 && first < 2 ? 2 : first
}
{
  value = $first
  for (i = 2; i <= count && wanted[i] <= NF; i++) value = value joint $wanted[i]
}
NF < highest || /^#/ {
  count_short_line()
  # Among the empty values, a comment without columns would not be recognised.
  if (NF == 1 && /^#/) value = $0
}
index(value, " ") { sub(/ *\t/, "\t", value); sub(/ +$/, "", value) }
{ counts[value]++ }
END { for (value in counts) print counts[value] "\t" value }
