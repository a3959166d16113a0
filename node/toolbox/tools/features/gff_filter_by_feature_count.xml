<tool id="gff_filter_by_feature_count" name="Filter GFF data by feature count" version="0.1.1" profile="24.2">
  <description>using simple expressions</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ gff-by-count '$input_file1' '$out_file1' '$parameters'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
  </configfiles>
  <inputs>
    <param name="input_file1" type="data" format="gff" label="Filter"/>
    <param name="feature_name" type="select" label="Using feature name" help="The list shows the features in the first megabyte of the dataset.">
      <options from_dataset="input_file1">
        <column name="name" index="2"/>
        <column name="value" index="2"/>
        <filter type="unique_value" column="2"/>
      </options>
      <sanitizer sanitize="false"/>
    </param>
    <param name="cond" type="text" value="&gt;0" label="With following condition" help="A comparison and a number, such as &gt;=2.">
      <sanitizer sanitize="false"/>
      <validator type="empty_field" message="A condition is needed."/>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input_file1" metadata_source="input_file1"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_file1" value="transcripts.gtf" ftype="gtf"/>
      <param name="feature_name" value="exon"/>
      <param name="cond" value="&gt;1"/>
      <output name="out_file1" ftype="gtf">
        <assert_contents>
          <has_n_lines n="2"/>
          <not_has_text text="t2"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Keeps the groups of lines, such as transcripts, that have a certain number of one feature. With the feature **exon** and the
condition `>1`, for example, it keeps the spliced transcripts. The comparisons are `<`, `<=`, `==`, `!=`, `>=` and `>`.
Comments are omitted.

A group consists of

- in GTF, the lines with the same `transcript_id`;
- in GFF3, a feature and those that name it as their `Parent`. A gene is kept if one of its transcripts is;
- in older GFF, neighbouring lines with the same ninth column.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
