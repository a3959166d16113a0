<tool id="trimmer" name="Trim" version="0.0.2" profile="24.2">
  <description>leading or trailing characters</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ trim '$input1' '$out_file1' '$parameters'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
  </configfiles>
  <inputs>
    <param name="input1" type="data" format="tabular,txt" label="this dataset"/>
    <param name="col" type="integer" value="0" min="0" label="Trim this column only" help="0 = process entire line"/>
    <param name="start" type="integer" value="1" min="1" label="Trim from the beginning up to this position" help="The first character that is kept; 1 = do not trim the beginning"/>
    <param name="end" type="integer" value="0" label="Remove everything from this position to the end" help="The last character that is kept; 0 = do not trim the end; a negative number counts from the end: -2 removes two characters"/>
    <param name="fastq" type="select" label="Is input dataset in fastq format?" help="If yes, only the lines of bases and of qualities are trimmed.">
      <option value="" selected="true">No</option>
      <option value="-q">Yes</option>
    </param>
    <param name="ignore" type="select" display="checkboxes" multiple="true" optional="true" label="Ignore lines beginning with these characters" help="These lines are kept unchanged.">
      <option value="62">&gt;</option>
      <option value="64">@</option>
      <option value="43">+</option>
      <option value="60">&lt;</option>
      <option value="42">*</option>
      <option value="45">-</option>
      <option value="61">=</option>
      <option value="124">|</option>
      <option value="63">?</option>
      <option value="36">$</option>
      <option value="46">.</option>
      <option value="58">:</option>
      <option value="38">&amp;</option>
      <option value="37">%</option>
      <option value="94">^</option>
      <option value="35">#</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input1" metadata_source="input1" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="table.tabular" ftype="tabular"/>
      <param name="col" value="3"/>
      <param name="start" value="2"/>
      <param name="end" value="4"/>
      <param name="ignore" value="35"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="chr1&#9;10&#9;lph&#9;1.5"/>
          <has_line line="#chrom&#9;start&#9;gene&#9;score"/>
          <has_line line="# a remark"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="few_1.fastq" ftype="fastqsanger"/>
      <param name="start" value="1"/>
      <param name="end" value="20"/>
      <param name="fastq" value="-q"/>
      <output name="out_file1" ftype="fastqsanger">
        <assert_contents>
          <has_n_lines n="80"/>
          <has_line_matching expression="^[ACGTN]{20}$" n="20"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="names.txt" ftype="txt"/>
      <param name="end" value="-1"/>
      <output name="out_file1" ftype="txt">
        <assert_contents>
          <has_line line="r"/>
          <has_line line="r3"/>
          <has_line line="r5"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Cuts characters off the beginning or the end of every line, or of one column of it. Positions are counted from 1. Blank
lines are omitted.

| beginning | end | abcdefg becomes |
|---|---|---|
| 3 | 0 | cdefg |
| 1 | 4 | abcd |
| 2 | -2 | bcde |
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
