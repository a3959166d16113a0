<macros>
  <import>macros.xml</import>
  <token name="@INTERVAL_COLUMNS@">'$input1.metadata.get_stored("chromCol")' '$input1.metadata.get_stored("startCol")' '$input1.metadata.get_stored("endCol")' '$input1.metadata.get_stored("strandCol")' '$input1.metadata.get_stored("nameCol")'</token>
  <token name="@SORT_ITEMS@">LC_ALL=C sort -S 128M -T . -k1,1 -k2,2n -o items items</token>
  <!-- The bgzip and tabix converters share this step, so that the index fits the compressed file. -->
  <token name="@SORT_RECORDS@"><![CDATA[
#if $input1.is_of_type('interval')
#set $known = [str($input1.metadata.chromCol), str($input1.metadata.startCol), str($input1.metadata.endCol)]
#set $columns = [$column if $column.isdigit() else str($index + 1) for $index, $column in enumerate($known)]
#set $keys = '-k{0},{0} -k{1},{1}n -k{2},{2}n'.format($columns[0], $columns[1], $columns[2])
#else
#set $keys = '-s -k1,1 -k4,4n' if $input1.is_of_type('gff') else '-k1,1 -k2,2n'
#end if
#if $input1.is_of_type('interval') and $columns == ['1', '2', '3']
@BED_RECORDS@
bed_records '$input1' records &&
#else
LC_ALL=C awk '/^\#\#FASTA/ { exit } NF && !/^(\#|(track|browser) )/' '$input1' > records &&
#end if
LC_ALL=C sort -T . -t "\$(printf '\t')" $keys -o records records
#if $input1.is_of_type('vcf')
## The header names the samples, and no program reads VCF without it.
&& LC_ALL=C awk '!/^\#/ { exit } { print }' '$input1' > header && cat header records > whole && mv whole records
#end if
]]></token>
  <!-- Rules for awk that drop what is no title and no sequence of FASTA, and fail on a sequence without a title. -->
  <token name="@FASTA_LINES@"><![CDATA[
{ sub(/^\357\273\277/, ""); sub(/^[ \t]+/, ""); sub(/\r\$/, "") }
NF == 0 || /^[\#;]/ { next }
!inside && !/^>/ { print "The file is not FASTA: line " NR " precedes the first title." > "/dev/stderr"; exit 1 }]]></token>
  <!-- Rules for awk that check a MAF file's rows, and set their species, chromosome and position on the forward strand. -->
  <token name="@MAF_ROWS@"><![CDATA[
function fail(reason) { print reason > "/dev/stderr"; failed = 1; exit 1 }
{ sub(/\r\$/, "") }
NF && !/^(\#\#maf|track )/ { if (/^\#/) comments++; else records++ }
/^\#\#maf/ { headers++ }
\$1 == "a" { blocks++ }
\$1 == "s" {
  if (!blocks || NF != 7 || \$3 \$4 \$6 !~ /^[0-9]+\$/ || \$5 !~ /^[+-]\$/) fail("Line " NR " is not a valid row of a MAF block.");
  dot = index(\$2, ".");
  species = dot ? substr(\$2, 1, dot - 1) : \$2;
  chromosome = substr(\$2, dot + 1);
  start = \$5 == "-" ? \$6 - \$3 - \$4 : \$3;
  aligned++
}
END {
  if (!failed && !aligned && (records || (comments && !headers))) fail("The dataset is not a multiple alignment. If it is a table of mutations, change its datatype to tabular.")
}]]></token>
  <xml name="cite_bigwig">
    <citations>
      <citation type="doi">10.1093/bioinformatics/btq351</citation>
    </citations>
  </xml>
  <xml name="cite_bed">
    <citations>
      <citation type="bibtex">@misc{bed, title = {The Browser Extensible Data (BED) format}, url = {https://samtools.github.io/hts-specs/}}</citation>
    </citations>
  </xml>
</macros>
