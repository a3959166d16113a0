<tool id="bedtools_getfastabed" name="bedtools GetFastaBed" version="2.30.0" profile="24.2">
  <description>use intervals to extract sequences from a FASTA file</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bedtools_macros.xml</import>
  </macros>
  <expand macro="bedtools_facts">
    <edam_operations>
      <edam_operation>operation_3695</edam_operation>
    </edam_operations>
  </expand>
  <expand macro="bedtools_requirements"/>
  <command detect_errors="exit_code"><![CDATA[
@LINK_REFERENCE@
#set $datasets = [$input]
@PROVIDE_INTERVALS@
bedtools getfasta -fi reference.fa -bed $files[0] $name $tab $strand $split $full_header $rna > '$output'
  ]]></command>
  <inputs>
    <param name="input" argument="-bed" type="data" format="@INTERVALS@" label="BED/bedGraph/VCF/GFF file"/>
    <expand macro="reference_source" label="FASTA file"/>
    <param name="name" type="select" label="Names of the sequences">
      <option value="" selected="true">The coordinates</option>
      <option value="-name">The name column and the coordinates (-name)</option>
      <option value="-nameOnly">The name column (-nameOnly)</option>
    </param>
    <param name="tab" type="select" label="Output format">
      <option value="" selected="true">FASTA</option>
      <option value="-tab">Tabular: name and sequence (-tab)</option>
      <option value="-bedOut">BED with the sequence as last column (-bedOut)</option>
    </param>
    <param name="strand" argument="-s" type="boolean" truevalue="-s" falsevalue="" label="Force strandedness" help="The sequence of intervals on the reverse strand is reverse complemented."/>
    <param name="split" argument="-split" type="boolean" truevalue="-split" falsevalue="" label="Only the blocks of BED12 entries, joined"/>
    <param name="full_header" argument="-fullHeader" type="boolean" truevalue="-fullHeader" falsevalue="" label="Chromosomes are named by the whole header of the FASTA file"/>
    <param name="rna" argument="-rna" type="boolean" truevalue="-rna" falsevalue="" label="The sequences are RNA"/>
  </inputs>
  <outputs>
    <data name="output" format="fasta" label="${tool.name} on ${on_string}">
      <change_format>
        <when input="tab" value="-tab" format="tabular"/>
        <when input="tab" value="-bedOut" format="bed"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="genes.bed" ftype="bed"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa" ftype="fasta"/>
      </conditional>
      <param name="name" value="-nameOnly"/>
      <param name="strand" value="true"/>
      <output name="output" ftype="fasta">
        <assert_contents>
          <has_n_lines n="12"/>
          <has_text text=">nu1(+)"/>
          <has_line_matching expression="ATGGAAGTCAACAAAAAGCAG[ACGT]+"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="marks.bed" ftype="bed"/>
      <conditional name="reference_source">
        <param name="reference_source_selector" value="history"/>
        <param name="ref_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      </conditional>
      <param name="tab" value="-tab"/>
      <output name="output" ftype="tabular">
        <assert_contents>
          <has_n_lines n="4"/>
          <has_line_matching expression="lambda:700-720\t[ACGT]{20}"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Extracts the sequences of intervals from a genome. Intervals whose chromosome is not in the genome are omitted, with a
warning in the job's log.
  ]]></help>
  <expand macro="bedtools_citations"/>
</tool>
