<macros>
  <token name="@INTERVALS@">bed,bedgraph,encodepeak,customtrack,gff,vcf,vcf.gz,vcf_bgzip</token>
  <!-- Provides the datasets in $datasets as the files in $files. bedtools rejects the sequences at the end of GFF3. -->
  <token name="@PROVIDE_INTERVALS@"><![CDATA[
@BED_RECORDS@
#set $files = []
#for $number, $dataset in enumerate($datasets)
  #set $file = 'input_%d' % ($number + 1)
  #silent $files.append($file)
## A BED file with a row of titles is detected as a plain table.
  #set $is_table = $dataset.ext in ('tabular', 'tsv') and str($dataset.metadata.column_types).split(',')[1:3] == ['int', 'int']
  #if $is_table or $dataset.is_of_type('interval', 'customtrack')
## grep is several times faster than awk, and most files need no copy. bedtools itself rejects a start after its end.
if LC_ALL=C grep -qvE "\$(printf '^([^\t"\# \357]+\t[0-9]+\t[0-9]+(\t[^"]*[^" \t\r])?|\#.*)\$')" '$dataset';
then bed_records '$dataset' $file -header; else ln -s '$dataset' $file; fi &&
  #elif $dataset.is_of_type('gff')
LC_ALL=C awk '/^(\#\#FASTA|>)/ { exit } NF' '$dataset' > $file &&
  #else
ln -s '$dataset' $file &&
  #end if
#end for
  ]]></token>
  <!-- After @PROVIDE_INTERVALS@, for a job that goes by strand. bedtools silently leaves out an interval without one.
       Fails if a dataset has only such intervals or, with $needs_all_strands, any. -->
  <token name="@REQUIRE_STRANDS@"><![CDATA[
#for $dataset, $file in zip($datasets, $files)
  #if $dataset.is_of_type('txt')
LC_ALL=C awk -v needs_all=${1 if $needs_all_strands else 0} -f '$__tool_directory__/strands.awk' $file &&
  #end if
#end for
  ]]></token>
  <!-- bedtools writes plain text, also for a compressed input. -->
  <xml name="plain_vcf" tokens="input">
    <when input_dataset="@INPUT@" attribute="ext" value="vcf.gz" format="vcf"/>
    <when input_dataset="@INPUT@" attribute="ext" value="vcf_bgzip" format="vcf"/>
  </xml>
  <xml name="strand" token_label="Strand">
    <param name="strand" type="select" label="@LABEL@">
      <option value="" selected="true">Overlaps on either strand count</option>
      <option value="-s">Overlaps on the same strand only (-s)</option>
      <option value="-S">Overlaps on the opposite strand only (-S)</option>
    </param>
  </xml>
  <xml name="fractions">
    <section name="fractions" title="Required overlap">
      <param name="f" argument="-f" type="float" optional="true" min="0" max="1" label="Minimum overlap as a fraction of A" help="Empty: one base."/>
      <param name="F" argument="-F" type="float" optional="true" min="0" max="1" label="Minimum overlap as a fraction of B" help="Empty: one base."/>
      <param name="r" argument="-r" type="boolean" truevalue="-r" falsevalue="" label="Require the same fraction of B (reciprocal overlap)"/>
      <param name="e" argument="-e" type="boolean" truevalue="-e" falsevalue="" label="One of the two fractions is enough"/>
    </section>
  </xml>
  <token name="@FRACTIONS@"><![CDATA[
#if str($fractions.f) != ''
-f $fractions.f
#end if
#if str($fractions.F) != ''
-F $fractions.F
#end if
${fractions.r} ${fractions.e}
  ]]></token>
  <xml name="split">
    <param argument="-split" type="boolean" truevalue="-split" falsevalue="" label="Treat spliced BAM or BED12 entries as distinct intervals"/>
  </xml>
  <!-- Writes the chromosome lengths to genome.txt. -->
  <xml name="genome">
    <conditional name="genome">
      <param name="genome_select" type="select" label="Lengths of the chromosomes">
        <option value="table" selected="true">From a table</option>
        <option value="fasta">From the sequences</option>
      </param>
      <when value="table">
        <param name="file" type="data" format="tabular" label="Genome file" help="Two columns: name and length."/>
      </when>
      <when value="fasta">
        <param name="file" type="data" format="fasta,fasta.gz" label="Genome in FASTA format"/>
      </when>
    </conditional>
  </xml>
  <token name="@GENOME@"><![CDATA[
#if str($genome.genome_select) == 'fasta'
#set $fasta = $genome.file
@LINK_FASTA@
awk '/^>/ { if (name != "") printf "%s\t%.0f\n", name, size; name = substr(\$1, 2); size = 0; next } { size += length(\$0) } END { if (name != "") printf "%s\t%.0f\n", name, size }' reference.fa > genome.txt &&
#else
ln -s '$genome.file' genome.txt &&
#end if
  ]]></token>
  <xml name="scale">
    <param argument="-scale" type="float" value="1.0" min="0" label="Scale the coverage by a constant factor"/>
  </xml>
  <xml name="score">
    <param name="score" type="select" label="Score">
      <option value="mapq" selected="true">Mapping quality</option>
      <option value="ed">Edit distance (the tag NM)</option>
      <option value="tag">Another tag that holds a number</option>
    </param>
    <param name="tag" argument="-tag" type="text" value="AS" label="This tag" help="Applies when another tag is used as the score.">
      <sanitizer invalid_char="">
        <valid initial="string.letters,string.digits"/>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="A letter, and a letter or digit.">^[A-Za-z][A-Za-z0-9]$</validator>
    </param>
  </xml>
</macros>
