<macros>
  <import>reference.xml</import>

  <!-- Test assertion: the output contains no path of the job or its inputs. -->
  <xml name="no_paths_of_the_node">
    <not_has_text text="/jobs/"/>
    <not_has_text text="/outputs/"/>
    <not_has_text text="/blobs/"/>
  </xml>

  <!-- Thread count minus the main thread, for programs that take a number of additional threads. -->
  <token name="@ADDTHREADS@"><![CDATA[addthreads=\$(( \${GALAXY_SLOTS:-1} - 1 )) &&]]></token>

  <!-- Memory per sorting thread. Sorting gets three quarters of the job's memory, or a quarter alongside a mapper. -->
  <token name="@SORT_MEMORY@"><![CDATA[sort_memory=\$(( \${GALAXY_MEMORY_MB:-1024} * 3 / 4 / \${GALAXY_SLOTS:-1} )) && if [ \$sort_memory -lt 64 ]; then sort_memory=64; fi &&]]></token>
  <token name="@SORT_MEMORY_BESIDE@"><![CDATA[sort_memory=\$(( \${GALAXY_MEMORY_MB:-3072} / 4 / \${GALAXY_SLOTS:-1} )) && if [ \$sort_memory -lt 64 ]; then sort_memory=64; fi &&]]></token>

  <!-- Enables pipefail if the shell supports it. -->
  <token name="@PIPEFAIL@"><![CDATA[if (set -o pipefail) 2>/dev/null; then set -o pipefail; fi &&]]></token>

  <!-- Defines `bed_records BED COPY [-header]`, which copies the intervals in the one form that all programs read, and
       fails on a line that is no interval. Programs skip such lines silently, or reject track lines and blank rows.
       Empty last cells stay if other rows fill them, because bedtools needs rows of one width.
       table-program/interval-lines.ts has the same rules. -->
  <token name="@BED_RECORDS@"><![CDATA[
bed_records() { LC_ALL=C awk -v header="\$3" '
function fail(problem) { print "Line " NR ", \"" substr(line, 1, 200) "\": " problem > "/dev/stderr"; exit 1 }
function is_position(cell) { return cell ~ /^ *[-+]?[0-9]+(\.[0-9]+)?(e\+[0-9]+)? *\$/ && cell + 0 == int(cell) }
function find_widest(  row, cells, count) {
  while ((getline row < FILENAME) > 0) {
    sub(/[ \t\r]+\$/, "", row); count = split(row, cells, "\t");
    if (count > widest && is_position(cells[2])) widest = count
  }
  is_measured = 1
}
BEGIN { FS = OFS = "\t" }
rows && /^[^\t\#" ]+\t[0-9]+\t[0-9]+(\t[^"]*[^" \t\r])?\$/ && \$2 + 0 <= \$3 + 0 { print; next }
{ given = NF; sub(/^\357\273\277/, ""); sub(/[ \t\r]+\$/, ""); line = \$0 }
NF == 0 { next }
/^\#/ || /^(track|browser)( |\$|\t[^0-9])/ { if (header && !rows) print; next }
given > NF && !is_measured { find_widest() }
given > NF { for (at = NF; at < given && at < widest; at++) \$0 = \$0 "\t" }
NF == 1 { sub(/^ +/, ""); gsub(/ +/, "\t") }
{
  for (at = 1; at <= NF; at++) if (\$at ~ /^".*"\$/ && (line ~ /^"/ || \$at ~ /,/)) {
    \$at = substr(\$at, 2, length(\$at) - 2); gsub(/""/, "\"", \$at)
  }
}
!rows++ && \$2 ~ /^[A-Za-z]/ && \$3 ~ /^[A-Za-z]/ && \$2 != "NA" { if (header) print "\#" \$0; next }
\$1 == "" || !is_position(\$2) || !is_position(\$3) {
  fail("An interval needs a chromosome in column 1, and whole numbers in columns 2 and 3. Correct or remove the line.")
}
\$2 + 0 > \$3 + 0 { fail("The start is after the end. Correct or remove the line.") }
{ gsub(/^ +| +\$/, "", \$1); \$2 = sprintf("%.0f", \$2); \$3 = sprintf("%.0f", \$3); print }
' "\$1" > "\$2"; } &&
  ]]></token>

  <!-- Characters allowed in reference, region and sample names. All are safe within single quotes. -->
  <xml name="region_sanitizer">
    <sanitizer invalid_char="">
      <valid initial="string.letters,string.digits">
        <add value="._:|,+=/*# @%-"/>
      </valid>
      <mapping initial="none"/>
    </sanitizer>
  </xml>
  <xml name="region_validator">
    <validator type="regex" message="Write regions as name, name:from or name:from-to, several with commas.">^([A-Za-z0-9._|+=/*#@%][A-Za-z0-9._:|+=/*#@%, -]*)?$</validator>
  </xml>

  <!-- A bcftools or samtools expression, quoted for the shell. Expressions that read a file or run a script are
       rejected. -->
  <xml name="expression_checks">
    <sanitizer>
      <valid initial="string.printable">
        <remove value="'"/>
      </valid>
      <mapping initial="none">
        <add source="'" target="'&quot;'&quot;'"/>
      </mapping>
    </sanitizer>
    <validator type="length" max="4000" message="The expression is longer than 4000 characters."/>
    <validator type="regex" negate="true" message="Expressions that read files (@) or run scripts (perl) are not allowed here.">[\s\S]*(@|[Pp][Ee][Rr][Ll])</validator>
    <validator type="regex" negate="true" message="The expression must be on one line.">[\s\S]*[\r\n]</validator>
  </xml>

  <!-- Reads: one file, two files, or a pair from a collection. -->
  <xml name="reads" token_formats="fastqsanger,fastqsanger.gz,fasta,fasta.gz" token_paired="true">
    <conditional name="fastq_input">
      <param name="fastq_input_selector" type="select" label="Single or paired-end reads">
        <option value="paired" selected="true">Paired</option>
        <option value="single">Single</option>
        <option value="paired_collection">Paired collection</option>
      </param>
      <when value="paired">
        <param name="fastq_input1" type="data" format="@FORMATS@" label="Forward reads" help="The first read of each pair."/>
        <param name="fastq_input2" type="data" format="@FORMATS@" label="Reverse reads" help="The second read of each pair, in the same order."/>
      </when>
      <when value="single">
        <param name="fastq_input1" type="data" format="@FORMATS@" label="Reads"/>
      </when>
      <when value="paired_collection">
        <param name="fastq_input1" type="data_collection" format="@FORMATS@" collection_type="paired" label="Paired collection"/>
      </when>
    </conditional>
  </xml>

  <!-- $read_files: links in the working folder, with names that show their format. $sample: the sanitised name of the
       reads. If that has lost letters, it ends with the name's checksum, because samples with one read group are
       pooled when their alignments are merged. -->
  <token name="@LINK_READS@"><![CDATA[
#import binascii
#set $layout = str($fastq_input.fastq_input_selector)
#if $layout == 'paired_collection'
  #set $read_sets = [$fastq_input.fastq_input1.forward, $fastq_input.fastq_input1.reverse]
  #set $given_name = $fastq_input.fastq_input1.name
#elif $layout == 'paired'
  #set $read_sets = [$fastq_input.fastq_input1, $fastq_input.fastq_input2]
  #set $given_name = $fastq_input.fastq_input1.element_identifier
#else
  #set $read_sets = [$fastq_input.fastq_input1]
  #set $given_name = $fastq_input.fastq_input1.element_identifier
#end if
#set $sample = ''.join([letter if letter.isalnum() or letter in '._-' else '_' for letter in str($given_name)]).lstrip('.-')[:80] or 'sample'
#set $written_name = str(getattr($given_name, 'unsanitized', $given_name))
#if len($written_name) > 80 or any([ord(letter) > 127 for letter in $written_name])
  #set $sample = '%s_%08x' % ($sample, binascii.crc32($written_name.encode()))
#end if
#set $read_files = []
#for $number, $read_set in enumerate($read_sets)
  #set $read_file = 'reads_%d' % ($number + 1)
  #if $read_set.is_of_type('fasta', 'fasta.gz')
    #set $read_file = $read_file + '.fasta'
  #else
    #set $read_file = $read_file + '.fastq'
  #end if
  #if $read_set.is_of_type('fastq.gz', 'fastqsanger.gz', 'fasta.gz')
    #set $read_file = $read_file + '.gz'
  #end if
  #silent $read_files.append($read_file)
ln -s '$read_set' $read_file &&
#end for
  ]]></token>

  <!-- Read groups. $group_header and $group_fields are ready for programs that understand \t. -->
  <xml name="read_group_text" tokens="name,label,help" token_default="" token_needed="0">
    <param name="@NAME@" type="text" value="@DEFAULT@" label="@LABEL@" help="@HELP@">
      <sanitizer invalid_char="_">
        <valid initial="string.letters,string.digits">
          <add value="._:+=/ -"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="length" min="@NEEDED@" max="200" message="The text must have at least @NEEDED@ and at most 200 characters."/>
      <validator type="regex" message="Letters, digits, spaces and . _ : + = / - may be used. Do not start with a dash or a space.">^([A-Za-z0-9._:+=/][A-Za-z0-9._:+=/ -]*)?$</validator>
    </param>
  </xml>
  <xml name="read_groups">
    <conditional name="rg">
      <param name="rg_selector" type="select" label="Set read group information?" help="Variant callers use read groups to distinguish samples.">
        <option value="do_not_set" selected="true">Do not set</option>
        <option value="set_id_auto">Set, with the name of the reads as identifier and sample</option>
        <option value="set">Set all fields manually</option>
      </param>
      <when value="do_not_set"/>
      <when value="set_id_auto">
        <expand macro="read_group_platform"/>
      </when>
      <when value="set">
        <expand macro="read_group_text" name="ID" label="Read group identifier (ID)" help="Different for every read group of a study." needed="1"/>
        <expand macro="read_group_text" name="SM" label="Sample name (SM)" help="The same for all read groups of one sample." needed="1"/>
        <expand macro="read_group_platform"/>
        <expand macro="read_group_text" name="LB" label="Library name (LB)" help="Optional."/>
        <expand macro="read_group_text" name="PU" label="Platform unit (PU)" help="Optional: flow cell and lane, for instance."/>
        <expand macro="read_group_text" name="CN" label="Sequencing center (CN)" help="Optional."/>
        <expand macro="read_group_text" name="DS" label="Description (DS)" help="Optional."/>
      </when>
    </conditional>
  </xml>
  <xml name="read_group_platform">
    <param name="PL" type="select" label="Platform (PL)">
      <option value="ILLUMINA" selected="true">ILLUMINA</option>
      <option value="ONT">ONT</option>
      <option value="PACBIO">PACBIO</option>
      <option value="IONTORRENT">IONTORRENT</option>
      <option value="DNBSEQ">DNBSEQ</option>
      <option value="ELEMENT">ELEMENT</option>
      <option value="ULTIMA">ULTIMA</option>
      <option value="LS454">LS454</option>
      <option value="SOLID">SOLID</option>
      <option value="CAPILLARY">CAPILLARY</option>
    </param>
  </xml>
  <token name="@READ_GROUP@"><![CDATA[
#set $group_fields = []
#if str($rg.rg_selector) == 'set_id_auto'
  #set $group_fields = ['ID:' + $sample, 'SM:' + $sample, 'PL:' + str($rg.PL)]
#elif str($rg.rg_selector) == 'set'
  #set $group_fields = ['ID:' + str($rg.ID), 'SM:' + str($rg.SM), 'PL:' + str($rg.PL)]
  #for $field, $text in [('LB', str($rg.LB)), ('PU', str($rg.PU)), ('CN', str($rg.CN)), ('DS', str($rg.DS))]
    #if $text and $text != 'None'
      #silent $group_fields.append($field + ':' + $text)
    #end if
  #end for
#end if
  ]]></token>

  <!-- Links alignments into the working folder, with the dataset's index or a newly created one. -->
  <token name="@INDEX_BAM@"><![CDATA[
ln -s '$alignments' alignments.bam &&
#if hasattr($alignments.metadata, 'bam_index')
if [ -s '${alignments.metadata.bam_index}' ]; then ln -s '${alignments.metadata.bam_index}' alignments.bam.bai; else { samtools index -@ \$addthreads alignments.bam 2>/dev/null || samtools index -c -@ \$addthreads alignments.bam; }; fi &&
#else
{ samtools index -@ \$addthreads alignments.bam 2>/dev/null || samtools index -c -@ \$addthreads alignments.bam; } &&
#end if
  ]]></token>

  <xml name="samtools_facts">
    <edam_topics>
      <edam_topic>topic_3168</edam_topic>
      <edam_topic>topic_0091</edam_topic>
    </edam_topics>
    <yield/>
    <xrefs>
      <xref type="bio.tools">samtools</xref>
    </xrefs>
    <requirements>
      <requirement type="package" version="1.16.1">samtools</requirement>
    </requirements>
    <version_command>samtools --version | head -n 1</version_command>
  </xml>
  <xml name="samtools_citations">
    <citations>
      <citation type="doi">10.1093/gigascience/giab008</citation>
      <citation type="doi">10.1093/bioinformatics/btp352</citation>
    </citations>
  </xml>

  <xml name="bcftools_facts">
    <edam_topics>
      <edam_topic>topic_0199</edam_topic>
      <edam_topic>topic_3168</edam_topic>
    </edam_topics>
    <yield/>
    <xrefs>
      <xref type="bio.tools">bcftools</xref>
    </xrefs>
    <requirements>
      <requirement type="package" version="1.16">bcftools</requirement>
      <requirement type="package" version="1.16.1">samtools</requirement>
    </requirements>
    <version_command>bcftools --version | head -n 1</version_command>
  </xml>
  <xml name="bcftools_citations">
    <citations>
      <citation type="doi">10.1093/gigascience/giab008</citation>
      <citation type="doi">10.1093/bioinformatics/btr509</citation>
    </citations>
  </xml>

  <xml name="bedtools_facts">
    <edam_topics>
      <edam_topic>topic_0622</edam_topic>
    </edam_topics>
    <yield/>
    <xrefs>
      <xref type="bio.tools">bedtools</xref>
    </xrefs>
    <version_command>bedtools --version</version_command>
  </xml>
  <xml name="bedtools_requirements">
    <requirements>
      <requirement type="package" version="2.30.0">bedtools</requirement>
      <yield/>
    </requirements>
  </xml>
  <xml name="bedtools_citations">
    <citations>
      <citation type="doi">10.1093/bioinformatics/btq033</citation>
    </citations>
  </xml>

  <xml name="seqtk_facts">
    <edam_topics>
      <edam_topic>topic_0080</edam_topic>
    </edam_topics>
    <yield/>
    <xrefs>
      <xref type="bio.tools">seqtk</xref>
    </xrefs>
    <requirements>
      <requirement type="package" version="1.3">seqtk</requirement>
    </requirements>
    <version_command>seqtk 2&gt;&amp;1 | sed -n 's/^Version: *//p'</version_command>
  </xml>
  <!-- Sets $sequences to the file that seqtk reads for $in_file. -->
  <token name="@PROVIDE_SEQUENCES@"><![CDATA[
#if $in_file.is_of_type('fasta', 'fasta.gz')
#set $fasta = $in_file
#set $sequences = 'reference.fa'
@LINK_FASTA@
#else
#set $sequences = 'reads'
ln -s '$in_file' reads &&
#end if
  ]]></token>
  <!-- Compresses seqtk's output if its input is compressed. -->
  <token name="@GZIP_LIKE_INPUT@"><![CDATA[
#if $in_file.is_of_type('fastq.gz', 'fastqsanger.gz', 'fasta.gz')
| gzip -n
#end if
  ]]></token>
  <xml name="seqtk_citations">
    <citations>
      <citation type="bibtex">@misc{seqtk, title = {seqtk: toolkit for processing sequences in FASTA/Q formats}, author = {Li, Heng}, url = {https://github.com/lh3/seqtk}}</citation>
    </citations>
  </xml>
</macros>
