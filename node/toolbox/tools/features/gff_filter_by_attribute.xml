<tool id="gff_filter_by_attribute" name="Filter GFF data by attribute" version="0.2" profile="24.2">
  <description>using simple expressions</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ gff-by-condition '$input' '$out_file1' '$parameters'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
  </configfiles>
  <inputs>
    <param name="input" type="data" format="gff" label="Filter"/>
    <param name="cond" type="text" value="gene_id=='uc002loc.1'" label="With following condition" help="Name attributes of the ninth column. Put text in quotes, and use == to test equality.">
      <sanitizer sanitize="false"/>
      <validator type="empty_field" message="A condition is needed."/>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="transcripts.gtf" ftype="gtf"/>
      <param name="cond" value="transcript_id=='t1'"/>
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

Keeps the lines of a GFF, GFF3 or GTF dataset whose attributes meet a condition. Comments are omitted.

The condition is written as in the tool **Filter**, with the names of attributes in place of columns. An attribute is a
number if all its values in the first 200 lines are numbers, and text otherwise. Those that GFF3 defines, such as `ID` and
`Name`, are always text. On a line without the attribute, its value is `None`. Lines on which the condition cannot be
computed are omitted, and the tool counts them.

**Examples**

- `gene_biotype=='protein_coding'` keeps the lines of genes that code for proteins
- `FPKM>=10 and cov>2.5` keeps the lines with both values high enough
- `Name in ('cro', 'cI')` keeps the lines with one of two names
- `Parent is None` keeps the features that are not part of another
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
