<tool id="seqtk_sample" name="seqtk_sample" version="1.3" profile="24.2">
  <description>random subsample of fasta or fastq sequences</description>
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
@PROVIDE_SEQUENCES@
seqtk sample -s $s
#if str($size.selector) == 'number'
  $size.two_pass $sequences $size.number
#else
$sequences ${'%.9f' % float(str($size.fraction))}
#end if
@GZIP_LIKE_INPUT@
> '$default'
  ]]></command>
  <inputs>
    <param name="in_file" type="data" format="fasta,fasta.gz,fastq,fastq.gz" label="Input FASTA/Q file" help="Compressed or not."/>
    <param argument="-s" type="integer" value="4" min="0" label="Random seed" help="Use the same seed for both files of a pair to select matching reads."/>
    <conditional name="size">
      <param name="selector" type="select" label="Subsample">
        <option value="number" selected="true">A number of sequences</option>
        <option value="fraction">A fraction of the sequences</option>
      </param>
      <when value="number">
        <param name="number" type="integer" value="10000" min="1" label="Number of sequences"/>
        <param name="two_pass" argument="-2" type="boolean" truevalue="-2" falsevalue="" label="Read the input twice" help="Takes twice as long and much less memory."/>
      </when>
      <when value="fraction">
        <param name="fraction" type="float" value="0.1" min="0" max="0.999999" label="Fraction of the sequences"/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="default" format_source="in_file" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="in_file" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
      <conditional name="size">
        <param name="selector" value="number"/>
        <param name="number" value="25"/>
      </conditional>
      <output name="default" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_n_lines n="100"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="few_1.fastq" ftype="fastqsanger"/>
      <conditional name="size">
        <param name="selector" value="fraction"/>
        <param name="fraction" value="0.5"/>
      </conditional>
      <output name="default" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines min="8" max="64"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Chooses sequences at random, a number or a fraction of them. Use the same seed for the two files of paired reads, and the
pairs stay together. The output is compressed when the input is.
  ]]></help>
  <expand macro="seqtk_citations"/>
</tool>
