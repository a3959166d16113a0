<tool id="seqtk_trimfq" name="seqtk_trimfq" version="1.3" profile="24.2">
  <description>trim FASTQ using the Phred algorithm</description>
  <macros>
    <import>../shared/macros.xml</import>
  </macros>
  <expand macro="seqtk_facts">
    <edam_operations>
      <edam_operation>operation_3192</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@PIPEFAIL@
seqtk trimfq
#if str($mode.mode_select) == 'quality'
-q $mode.q -l $mode.l
#else
-b $mode.b -e $mode.e
  #if int(str($mode.L)) > 0
-L $mode.L
  #end if
#end if
'$in_file'
@GZIP_LIKE_INPUT@
> '$default'
  ]]></command>
  <inputs>
    <param name="in_file" type="data" format="fastq,fastq.gz" label="Input FASTQ file" help="Compressed or not."/>
    <conditional name="mode">
      <param name="mode_select" type="select" label="Mode for trimming FASTQ file">
        <option value="quality" selected="true">Quality</option>
        <option value="base">Positions</option>
      </param>
      <when value="quality">
        <param argument="-q" type="float" value="0.05" min="0" max="1" label="Error rate threshold"/>
        <param argument="-l" type="integer" value="30" min="1" label="Maximally trim down to this many bases"/>
      </when>
      <when value="base">
        <param argument="-b" type="integer" value="0" min="0" label="Trim bases from the left"/>
        <param argument="-e" type="integer" value="0" min="0" label="Trim bases from the right"/>
        <param argument="-L" type="integer" value="0" min="0" label="Keep at most this many bases from the left" help="0: no limit."/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="default" format_source="in_file" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="in_file" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
      <conditional name="mode">
        <param name="mode_select" value="quality"/>
      </conditional>
      <output name="default" ftype="fastqsanger.gz" decompress="true">
        <assert_contents>
          <has_n_lines n="1460"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="in_file" value="few_1.fastq" ftype="fastqsanger"/>
      <conditional name="mode">
        <param name="mode_select" value="base"/>
        <param name="b" value="5"/>
        <param name="e" value="0"/>
        <param name="L" value="30"/>
      </conditional>
      <output name="default" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines n="80"/>
          <has_line_matching expression="^[ACGTN]{31,}$" n="0"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Trims reads on both sides: by quality with the Phred algorithm (the part that is kept has the highest score for the given
error rate), or by positions. The output is compressed when the input is.
  ]]></help>
  <expand macro="seqtk_citations"/>
</tool>
