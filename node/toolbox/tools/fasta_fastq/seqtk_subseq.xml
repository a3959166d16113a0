<tool id="seqtk_subseq" name="seqtk_subseq" version="1.3" profile="24.2">
  <description>extract subsequences from FASTA/Q files</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="seqtk_facts">
    <edam_operations>
      <edam_operation>operation_3695</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
#if str($source.type) == 'bed'
@BED_RECORDS@
bed_records '$source.in_bed' regions.bed &&
#end if
@PROVIDE_SEQUENCES@
seqtk subseq $t -l $l $sequences
#if str($source.type) == 'bed'
regions.bed
#elif str($source.type) == 'name'
'$source.name_list'
#else
'$names'
#end if
#if str($t) == ''
@GZIP_LIKE_INPUT@
#end if
> '$default'
  ]]></command>
  <configfiles>
    <configfile name="names"><![CDATA[#if str($source.type) == 'text'
${str($source.text).replace(' ', chr(10))}
#end if
]]></configfile>
  </configfiles>
  <inputs>
    <param name="in_file" type="data" format="fasta,fasta.gz,fastq,fastq.gz" label="Input FASTA/Q file" help="Compressed or not."/>
    <conditional name="source">
      <param name="type" type="select" label="Select source of sequence choices">
        <option value="bed" selected="true">FASTA/Q ID regions as BED file</option>
        <option value="name">FASTA/Q ID list</option>
        <option value="text">FASTA/Q IDs, entered manually</option>
      </param>
      <when value="bed">
        <param name="in_bed" type="data" format="bed" label="BED file of regions"/>
      </when>
      <when value="name">
        <param name="name_list" type="data" format="txt" label="List of names" help="One on each line."/>
      </when>
      <when value="text">
        <param name="text" type="text" area="true" label="Names" help="Separated by spaces or line breaks.">
          <sanitizer invalid_char="_">
            <valid initial="string.letters,string.digits">
              <add value=" ._:|,+=/*#@%-&#10;"/>
            </valid>
            <mapping initial="none">
              <add source="&#13;" target=""/>
            </mapping>
          </sanitizer>
          <validator type="empty_field" message="At least one name is needed."/>
        </param>
      </when>
    </conditional>
    <param argument="-t" type="boolean" truevalue="-t" falsevalue="" label="Tab delimited output"/>
    <param argument="-l" type="integer" value="0" min="0" label="Number of residues per line" help="0 writes each sequence on one line."/>
  </inputs>
  <outputs>
    <data name="default" format_source="in_file" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="t" value="-t" format="tabular"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="in_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      <conditional name="source">
        <param name="type" value="bed"/>
        <param name="in_bed" value="genes.bed" ftype="bed"/>
      </conditional>
      <output name="default" ftype="fasta.gz" decompress="true">
        <assert_contents>
          <has_n_lines n="12"/>
          <has_text text=">lambda:191-736"/>
          <has_line_matching expression="^ATGG[ACGT]{538}TGA$|^ATG[ACGT]+$" min="1"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
      <conditional name="source">
        <param name="type" value="name"/>
        <param name="name_list" value="names.txt" ftype="txt"/>
      </conditional>
      <param name="t" value="true"/>
      <output name="default" ftype="tabular">
        <assert_contents>
          <has_n_lines n="3"/>
          <has_line_matching expression="^r38\t[01]\t[ACGTN]+.*$"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="few_1.fastq" ftype="fastqsanger"/>
      <conditional name="source">
        <param name="type" value="text"/>
        <param name="text" value="r7 r51 none;$(id)"/>
      </conditional>
      <output name="default" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines n="8"/>
          <has_line line="@r51"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Extracts sequences by name, or parts of them by regions in BED format. Names are compared as a whole, up to the first
space. Sequences come in the order of the input. The output is compressed when the input is.
  ]]></help>
  <expand macro="seqtk_citations"/>
</tool>
