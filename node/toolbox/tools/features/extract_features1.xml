<tool id="Extract_features1" name="Extract features" version="1.0.0" profile="24.2">
  <description>from GFF data</description>
  <macros>
    <import>../shared/citations.xml</import>
    <xml name="values_of_column" tokens="index">
      <when value="@INDEX@">
        <param name="feature" type="select" multiple="true" optional="false" label="Extract features" help="The list shows the values in the first megabyte of the dataset.">
          <options from_dataset="input1">
            <column name="name" index="@INDEX@"/>
            <column name="value" index="@INDEX@"/>
            <filter type="unique_value" column="@INDEX@"/>
          </options>
          <sanitizer sanitize="false"/>
        </param>
      </when>
    </xml>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ gff-by-column '$input1' '$out_file1' '$parameters'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
  </configfiles>
  <inputs>
    <param name="input1" type="data" format="gff" label="Select GFF data"/>
    <conditional name="column_choice">
      <param name="col" type="select" label="From">
        <option value="0" selected="true">Column 1 / Sequence name</option>
        <option value="1">Column 2 / Source</option>
        <option value="2">Column 3 / Feature</option>
        <option value="6">Column 7 / Strand</option>
        <option value="7">Column 8 / Frame</option>
      </param>
      <expand macro="values_of_column" index="0"/>
      <expand macro="values_of_column" index="1"/>
      <expand macro="values_of_column" index="2"/>
      <expand macro="values_of_column" index="6"/>
      <expand macro="values_of_column" index="7"/>
    </conditional>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input1" metadata_source="input1"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="genes.gff3" ftype="gff3"/>
      <conditional name="column_choice">
        <param name="col" value="2"/>
        <param name="feature" value="CDS"/>
      </conditional>
      <output name="out_file1" ftype="gff3">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="##gff-version 3"/>
          <has_text text="ID=A"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Keeps the lines of a GFF, GFF3 or GTF dataset that have one of the selected values in a column, and all comments. To get
the exons, for example, choose **Column 3 / Feature** and then **exon**.

For a value that first occurs later in a large dataset, use the tool **Filter** with a condition such as `c1=='chrX'`.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
