<tool id="gtf_filter_by_attribute_values_list" name="Filter GTF data by attribute values_list" version="0.2" profile="24.2">
  <description>from another dataset</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ gff-by-attribute '$input' '$output' $attribute_name '$ids'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="gtf" label="Filter"/>
    <param name="attribute_name" type="select" label="Using attribute name">
      <option value="gene_id">gene_id</option>
      <option value="transcript_id">transcript_id</option>
      <option value="p_id">p_id</option>
      <option value="tss_id">tss_id</option>
    </param>
    <param name="ids" type="data" format="tabular,txt" label="And attribute values" help="One value on each line, in the first column and without quotes."/>
  </inputs>
  <outputs>
    <data name="output" format="gtf"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="transcripts.gtf" ftype="gtf"/>
      <param name="attribute_name" value="transcript_id"/>
      <param name="ids" value="transcript_ids.txt" ftype="txt"/>
      <output name="output" ftype="gtf">
        <assert_contents>
          <has_n_lines n="1"/>
          <has_text text="t2"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Keeps the lines of a GTF dataset whose gene, transcript, protein or start site is in a list, and all comments. The list can
be a table with the ids in its first column, such as the result of a test for differential expression. An id must match
as a whole, including a version such as `.2`.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
