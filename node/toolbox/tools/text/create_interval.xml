<tool id="createInterval" name="Create single interval" version="1.0.0" profile="24.2">
  <description>as a new dataset</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3429</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
#import re
#set $joined_name = re.sub(' +', '_', str($name))
#set $sign = '-' if $strand == 'minus' else '+'
printf '%s\t%s\t%s\t%s\t0\t%s\n' '$chrom' $start $end '$joined_name' $sign > '$out_file1'
  ]]></command>
  <inputs>
    <param name="chrom" type="text" value="chr7" label="Chromosome"/>
    <param name="start" type="integer" value="100" label="Start position" help="The first base of a chromosome is 0."/>
    <param name="end" type="integer" value="1000" label="End position" help="The position after the last base."/>
    <param name="name" type="text" value="myInterval" label="Name" help="Spaces become underscores."/>
    <param name="strand" type="select" label="Strand" help="Choose plus if the strand does not matter.">
      <option value="plus">plus</option>
      <option value="minus">minus</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format="bed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="chrom" value="lambda"/>
      <param name="start" value="190"/>
      <param name="end" value="736"/>
      <param name="name" value="gene nu1"/>
      <param name="strand" value="minus"/>
      <output name="out_file1" ftype="bed">
        <assert_contents>
          <has_n_lines n="1"/>
          <has_line line="lambda&#9;190&#9;736&#9;gene_nu1&#9;0&#9;-"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Creates a BED dataset with one interval, whose score is 0. The dataset has no genome build; if a later tool needs one, set
it with the pencil.
  ]]></help>
  <expand macro="cite_bed"/>
</tool>
