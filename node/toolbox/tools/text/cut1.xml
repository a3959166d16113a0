<tool id="Cut1" name="Cut" version="1.0.2" profile="21.05">
  <description>columns from a table</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/text.xml</import>
    <!-- The result is still an interval file if its chromosome, start and end are among the columns named one by one. -->
    <token name="@COLUMNS@"><![CDATA[#import re
#set $named = [$part for $part in str($columnList).lower().replace(' ', '').split(',') if re.match(r'c\d+(-c\d+)?\Z', $part)]
#set $position = {}
#set $next = 1
#for $part in $named
#set $ends = [int($one[1:]) for $one in $part.split('-')]
#if len($ends) == 1 and $ends[0] > 0
#silent $position.setdefault(str($ends[0]), $next)
#end if
#set $next += max(0, $ends[-1] - $ends[0] + 1)
#end for
#set $required = [$input.metadata.chromCol, $input.metadata.startCol, $input.metadata.endCol]
#set $is_interval = all([str($one) in $position for $one in $required])
]]></token>
    <xml name="moved_column" tokens="name">
      <action type="metadata" name="@NAME@" default="@COLUMNS@${position.get(str($input.metadata.@NAME@), 0) if $is_interval else ''}"/>
    </xml>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <required_files>
    <include path="columns.awk"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
#set $delimiter_code = str($delimiter)
@AWK_WITH_FIELDS@ -v columns='$columnList' -f '$__tool_directory__/columns.awk' lines.txt > '$out_file1'
  ]]></command>
  <inputs>
    <param name="columnList" type="text" value="c1,c2" label="Cut columns"/>
    <param name="delimiter" type="select" label="Delimited by">
      <option value="T">Tab</option>
      <option value="Sp">Whitespace</option>
      <option value="Dt">Dot</option>
      <option value="C">Comma</option>
      <option value="D">Dash</option>
      <option value="U">Underscore</option>
      <option value="P">Pipe</option>
    </param>
    <param name="input" type="data" format="txt" label="From"/>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular">
      <actions>
        <conditional name="delimiter">
          <when value="T">
            <conditional name="input">
              <when datatype_isinstance="interval">
                <action type="format" default="@COLUMNS@${str('interval' if $is_interval else 'tabular')}"/>
                <expand macro="moved_column" name="chromCol"/>
                <expand macro="moved_column" name="startCol"/>
                <expand macro="moved_column" name="endCol"/>
                <expand macro="moved_column" name="nameCol"/>
                <expand macro="moved_column" name="strandCol"/>
              </when>
            </conditional>
          </when>
        </conditional>
      </actions>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="columnList" value="c3,c1"/>
      <param name="delimiter" value="T"/>
      <param name="input" value="table.tabular" ftype="tabular"/>
      <output name="out_file1" file="expected/cut.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="57"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="columnList" value="c1 - c2, C4,c1"/>
      <param name="delimiter" value="T"/>
      <param name="input" value="left.tabular" ftype="tabular"/>
      <output name="out_file1" file="expected/cut_range.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="48"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="columnList" value="c2"/>
      <param name="delimiter" value="Sp"/>
      <param name="input" value="odd.txt" ftype="txt"/>
      <output name="out_file1" file="expected/cut_blanks.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="23"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="columnList" value="c2,c1"/>
      <param name="delimiter" value="D"/>
      <param name="input" value="odd.txt" ftype="txt"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="5"/>
          <has_line line=".&#9;chr1&#9;it's"/>
          <has_line line="&#9;"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true" expect_exit_code="1">
      <param name="columnList" value="gene,score"/>
      <param name="delimiter" value="T"/>
      <param name="input" value="table.tabular" ftype="tabular"/>
      <assert_stderr>
        <has_text text="No columns were specified"/>
      </assert_stderr>
    </test>
    <test expect_num_outputs="1">
      <param name="columnList" value="c6,c2,c3,c1"/>
      <param name="input" value="genes.bed" ftype="bed"/>
      <output name="out_file1" ftype="interval">
        <metadata name="chromCol" value="4"/>
        <metadata name="strandCol" value="1"/>
        <assert_contents>
          <has_line line="+&#9;190&#9;736&#9;lambda"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Writes the chosen columns, in the order given, separated by tabs. Lines that begin with # are omitted.

- Columns are named **c1**, **c2** and so on, ranges **c2-c5**
- A column that a line does not have becomes a dot, and so does an empty cell at the end of a line
- The job fails if no line has any of the columns, or the delimiter
- With the delimiter *Comma*, a field in double quotes may contain commas, and loses its quotes
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
