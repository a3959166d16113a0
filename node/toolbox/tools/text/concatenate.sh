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

wanted=$(packing "$1")
for file in "$@"; do
  found=$(packing "$file")
  if [ "$found" = "$wanted" ] || [ ! -s "$file" ]; then
    cat -- "$file"
    continue
  fi
  # Use a temporary file instead of a pipe, so that every shell reports both programs' exit codes.
  plain=$file
  if [ "$found" != none ]; then
    "$found" -dc < "$file" > unpacked.tmp
    plain=unpacked.tmp
  fi
  if [ "$wanted" = none ]; then cat -- "$plain"; else "$wanted" -c < "$plain"; fi
  rm -f unpacked.tmp
done
