<tool id="seqtk_comp" name="seqtk_comp" version="1.3" profile="24.2">
  <description>get the nucleotide composition of FASTA/Q</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="seqtk_facts">
    <edam_operations>
      <edam_operation>operation_0236</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
printf '\#chr\tlength\t\#A\t\#C\t\#G\t\#T\t\#2\t\#3\t\#4\t\#CpG\t\#tv\t\#ts\t\#CpG-ts\n' > '$default' &&
#if $in_bed
@BED_RECORDS@
bed_records '$in_bed' regions.bed &&
#end if
@PROVIDE_SEQUENCES@
seqtk comp $u
#if $in_bed
-r regions.bed
#end if
$sequences >> '$default'
  ]]></command>
  <inputs>
    <param name="in_file" type="data" format="fasta,fasta.gz,fastq,fastq.gz" label="Input FASTA/Q file" help="Compressed or not."/>
    <param name="in_bed" argument="-r" type="data" format="bed" optional="true" label="Only in these regions" help="A BED file."/>
    <param argument="-u" type="boolean" truevalue="-u" falsevalue="" label="Count uppercase bases only"/>
  </inputs>
  <outputs>
    <data name="default" format="tabular" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="in_file" value="lambda.fa" ftype="fasta"/>
      <output name="default" ftype="tabular">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line_matching expression="^lambda\t6000\t.*$"/>
          <has_n_columns n="13"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="lambda.fa.gz" ftype="fasta.gz"/>
      <param name="in_bed" value="genes.bed" ftype="bed"/>
      <output name="default">
        <assert_contents>
          <has_n_lines n="7"/>
          <has_line_matching expression="^lambda\t190\t736\t.*$"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Counts the bases of every sequence. The columns are name, length, the number of A, C, G and T, of codes that stand for two,
three and four bases, of CpG, and of transversions, transitions and CpG transitions among ambiguous codes. With regions,
name, start and end take the place of the first two columns.
  ]]></help>
  <expand macro="seqtk_citations"/>
</tool>
