<tool id="ChangeCase" name="Change Case" version="1.0.0" profile="24.2">
  <description>of selected columns</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/text.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <required_files>
    <include path="columns.awk"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
#set $delimiter_code = {'TAB': 'T', 'SPACE': 'Sp', 'DOT': 'Dt', 'COMMA': 'C', 'DASH': 'D', 'UNDERSCORE': 'U', 'PIPE': 'P'}[str($delimiter)]
@AWK_WITH_FIELDS@ -v columns='$cols' -v casing='$casing' -f '$__tool_directory__/columns.awk' lines.txt > '$out_file1'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="txt" label="From"/>
    <param name="cols" type="text" value="c1,c2" label="Change case of columns" help="Written as c1,c3 or c2-c5."/>
    <param name="delimiter" type="select" label="Delimited by">
      <option value="TAB">Tab</option>
      <option value="SPACE">Whitespace</option>
      <option value="DOT">Dot</option>
      <option value="COMMA">Comma</option>
      <option value="DASH">Dash</option>
      <option value="UNDERSCORE">Underscore</option>
      <option value="PIPE">Pipe</option>
    </param>
    <param name="casing" type="select" label="To">
      <option value="up">Upper case</option>
      <option value="lo">Lower case</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cols" value="c1,c3-c4"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="7"/>
          <has_line line="CHR10&#9;7&#9;DELTA&#9;NONE"/>
          <has_line line="CHR2&#9;30&#9;GAMMA&#9;-3E1"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="names.txt" ftype="txt"/>
      <param name="delimiter" value="COMMA"/>
      <param name="casing" value="lo"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="r38"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cols" value="c1'; id"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes the letters of the chosen columns in upper or lower case and separates all columns by tabs. Only the letters
A to Z are changed.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
