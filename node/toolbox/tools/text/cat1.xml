<tool id="cat1" name="Concatenate datasets" version="1.0.0" profile="21.05">
  <description>tail-to-head</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <required_files>
    <include path="concatenate.sh"/>
  </required_files>
  <command><![CDATA[
sh '$__tool_directory__/concatenate.sh'
#for $one in [$input1] + [$query.input2 for $query in $queries]
  #set $is_text = $one.is_of_type('txt') or $one.ext.endswith(('.gz', '.bz2'))
  ${str('check' if $is_text and not $one.metadata.ends_with_newline else 'copy')} '$one'
#end for
> '$out_file1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="data" label="Concatenate Dataset"/>
    <repeat name="queries" title="Dataset">
      <param name="input2" type="data" format="data" label="Select"/>
    </repeat>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input1" metadata_source="input1"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="names.txt" ftype="txt"/>
      <param name="queries_0|input2" value="left.tabular" ftype="tabular"/>
      <param name="queries_1|input2" value="names.txt" ftype="txt"/>
      <output name="out_file1" file="expected/concatenated.txt" ftype="txt">
        <assert_contents>
          <has_size size="67"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="rows.tabular" ftype="tabular"/>
      <output name="out_file1" file="rows.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="50"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="rows.tabular" ftype="tabular"/>
      <param name="queries_0|input2" value="names.txt" ftype="txt"/>
      <output name="out_file1" file="expected/concatenated_rows.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="61"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="reads_1.fastq.gz" ftype="fastqsanger.gz"/>
      <param name="queries_0|input2" value="reads_2.fastq.gz" ftype="fastqsanger.gz"/>
      <output name="out_file1" ftype="fastqsanger.gz" md5="e40774eacf239f4703e8239664874ce8">
        <assert_contents>
          <has_size size="81193"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="few_1.fastq" ftype="fastqsanger"/>
      <param name="queries_0|input2" value="few_1.fastq.bz2" ftype="fastqsanger.bz2"/>
      <param name="queries_1|input2" value="few_2.fastq" ftype="fastqsanger"/>
      <output name="out_file1" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines n="240"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="lambda.fa.gz" ftype="fasta.gz"/>
      <param name="queries_0|input2" value="lambda.fa" ftype="fasta"/>
      <output name="out_file1" ftype="fasta.gz" decompress="true">
        <assert_contents>
          <has_n_lines n="174"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Concatenates datasets in the order given, and ends a text's last line before the next dataset begins. Formats are not
checked, so use datasets of the same format. If their compression differs, the output uses that of the first
dataset.
  ]]></help>
  <expand macro="cite_coreutils"/>
</tool>
