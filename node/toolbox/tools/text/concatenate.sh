# Usage: concatenate.sh KIND FILE [KIND FILE]..., where KIND is "check" if the file may end within a line.
# Concatenates files, converting each to the compression of the first. Files that already match are appended unchanged,
# because gzip and bzip2 read concatenated streams as one.
set -e

packing() {
  case "$(od -An -tx1 -N10 -- "$1" | tr -d ' \n')" in
    1f8b*) echo gzip ;;
    425a683?314159265359 | 425a683?177245385090) echo bzip2 ;;
    *) echo none ;;
  esac
}

pack() {
  if [ "$wanted" = none ]; then cat; else "$wanted" -c; fi
}

# Writes the last bytes of a file's content to end.tmp.
read_end() {
  if [ "$2" = none ]; then
    tail -c 512 -- "$1" > end.tmp
    return
  fi
  # Not every shell reports a failure within a pipeline.
  { "$2" -dc < "$1" || : > failed.tmp; } | tail -c 512 > end.tmp
  [ ! -e failed.tmp ]
}

# Whether end.tmp is text, and ends within a line.
ends_within_line() {
  [ "$(tr -cd '\000' < end.tmp | wc -c)" -eq 0 ] && [ "$(tail -c 1 end.tmp | tr -d '\n' | wc -c)" -eq 1 ]
}

wanted=$(packing "$2")
is_line_open=
while [ $# -gt 0 ]; do
  kind=$1 file=$2
  shift 2
  [ -s "$file" ] || continue
  # Otherwise the next file's first line would continue the last one, and both records would be damaged.
  if [ -n "$is_line_open" ]; then echo | pack; fi
  is_line_open=
  found=$(packing "$file")
  if [ "$found" != "$wanted" ] && [ "$found" != none ]; then
    "$found" -dc < "$file" > unpacked.tmp
    file=unpacked.tmp found=none
  fi
  if [ "$found" = "$wanted" ]; then cat -- "$file"; else pack < "$file"; fi
  if [ $# -gt 0 ] && [ "$kind" = check ]; then
    read_end "$file" "$found"
    if ends_within_line; then is_line_open=yes; fi
  fi
  rm -f unpacked.tmp
done
