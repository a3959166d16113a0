<tool id="seqtk_seq" name="seqtk_seq" version="1.3" profile="24.2">
  <description>common transformation of FASTA/Q</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="seqtk_facts">
    <edam_operations>
      <edam_operation>operation_2121</edam_operation>
      <edam_operation>operation_3359</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
#if $subset.M and $subset.M.is_of_type('interval')
@BED_RECORDS@
bed_records '${subset.M}' regions &&
#elif $subset.M
ln -s '${subset.M}' regions &&
#end if
@PROVIDE_SEQUENCES@
seqtk seq -q $quality.q -X $quality.X
#if str($quality.n) != ''
-n '${quality.n}'
#end if
-Q $quality.Q $quality.V
-l $line_length $conversion
#if str($conversion) == '-F'
'$fake_quality'
#end if
#if str($subset.sample.selector) == 'yes'
-f $subset.sample.f -s $subset.sample.s
#end if
#if $subset.M
-M regions $subset.c
#end if
-L $subset.L $subset.N $subset.which $r $C $U $S $sequences
#if str($conversion) == ''
@GZIP_LIKE_INPUT@
#end if
> '$default'
  ]]></command>
  <inputs>
    <param name="in_file" type="data" format="fasta,fasta.gz,fastq,fastq.gz" label="Input FASTA/Q file" help="Compressed or not."/>
    <param name="conversion" type="select" label="Write as">
      <option value="" selected="true">The input's format</option>
      <option value="-A">FASTA: leave out the qualities (-A)</option>
      <option value="-F">FASTQ with a placeholder quality (-F)</option>
    </param>
    <param name="fake_quality" argument="-F" type="text" value="I" label="Placeholder quality" help="The quality character given to every base when converting FASTA to FASTQ.">
      <sanitizer invalid_char="">
        <valid initial="string.letters,string.digits">
          <add value="!#%&amp;()*+,-./:;&lt;=&gt;?@[]^_"/>
        </valid>
        <mapping initial="none"/>
      </sanitizer>
      <validator type="regex" message="One letter, digit or punctuation mark.">^[A-Za-z0-9!#%&amp;()*+,./:;&lt;=&gt;?@\[\]^_-]$</validator>
    </param>
    <param name="line_length" argument="-l" type="integer" value="0" min="0" label="Number of residues per line" help="0 writes each sequence on one line."/>
    <param argument="-r" type="boolean" truevalue="-r" falsevalue="" label="Reverse complement"/>
    <param argument="-C" type="boolean" truevalue="-C" falsevalue="" label="Drop comments at the header lines"/>
    <param argument="-U" type="boolean" truevalue="-U" falsevalue="" label="Convert all bases to uppercase"/>
    <param argument="-S" type="boolean" truevalue="-S" falsevalue="" label="Strip white space in sequences"/>
    <section name="quality" title="Qualities">
      <param argument="-q" type="integer" value="0" min="0" max="255" label="Mask bases with quality lower than this"/>
      <param argument="-X" type="integer" value="255" min="0" max="255" label="Mask bases with quality higher than this"/>
      <param argument="-n" type="select" label="Masked bases become">
        <option value="" selected="true">Lowercase letters</option>
        <option value="N">N</option>
        <option value="n">n</option>
        <option value="X">X</option>
      </param>
      <param argument="-Q" type="integer" value="33" min="0" max="64" label="Quality shift" help="33: Sanger; 64: old Illumina."/>
      <param argument="-V" type="boolean" truevalue="-V" falsevalue="" label="Shift qualities by the quality shift minus 33" help="Converts old Illumina qualities to Sanger qualities."/>
    </section>
    <section name="subset" title="Which sequences">
      <param argument="-L" type="integer" value="0" min="0" label="Drop sequences shorter than this"/>
      <param argument="-N" type="boolean" truevalue="-N" falsevalue="" label="Drop sequences with ambiguous bases"/>
      <param name="which" type="select" label="Of interleaved pairs">
        <option value="" selected="true">Keep all reads</option>
        <option value="-1">Keep the first of each pair (-1)</option>
        <option value="-2">Keep the second of each pair (-2)</option>
      </param>
      <conditional name="sample">
        <param name="selector" type="select" label="Keep a random part of the sequences">
          <option value="no" selected="true">No</option>
          <option value="yes">Yes</option>
        </param>
        <when value="no"/>
        <when value="yes">
          <param argument="-f" type="float" value="0.5" min="0" max="1" label="Fraction to keep"/>
          <param argument="-s" type="integer" value="11" min="0" label="Random seed"/>
        </when>
      </conditional>
      <param argument="-M" type="data" format="bed,txt" optional="true" label="Mask regions" help="A BED file, or a list of names."/>
      <param argument="-c" type="boolean" truevalue="-c" falsevalue="" label="Mask everything but these regions"/>
    </section>
  </inputs>
  <outputs>
    <data name="default" format_source="in_file" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="conversion" value="-A" format="fasta"/>
        <when input="conversion" value="-F" format="fastqsanger"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="in_file" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
      <param name="conversion" value="-A"/>
      <param name="r" value="true"/>
      <section name="subset">
        <param name="L" value="100"/>
      </section>
      <output name="default" ftype="fasta">
        <assert_contents>
          <has_line_matching expression="^>r[0-9]+$" min="150" max="364"/>
          <has_text text="@" negate="true"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="lambda.fa" ftype="fasta"/>
      <param name="line_length" value="60"/>
      <param name="C" value="true"/>
      <section name="subset">
        <param name="M" value="genes.bed" ftype="bed"/>
      </section>
      <section name="quality">
        <param name="n" value="N"/>
      </section>
      <output name="default" ftype="fasta">
        <assert_contents>
          <has_n_lines n="101"/>
          <has_line line=">lambda"/>
          <has_line_matching expression="^N{60}$" min="80"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="reads_2.fastq.gz" ftype="fastqsanger.gz"/>
      <section name="subset">
        <conditional name="sample">
          <param name="selector" value="yes"/>
          <param name="f" value="0.2"/>
        </conditional>
      </section>
      <output name="default" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_line_matching expression="^@r[0-9]+$" min="40" max="110"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Applies common transformations to FASTA or FASTQ: format conversion, line wrapping, reverse complement, masking by
quality or by region, dropping short or ambiguous sequences, keeping one read of interleaved pairs.

Regions are masked before sequences are reversed. The output is compressed when the input is, except when the format
changes.
  ]]></help>
  <expand macro="seqtk_citations"/>
</tool>
